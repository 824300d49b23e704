#include "tools/cli/isolation/landlock.h"

#include <fcntl.h>
#include <linux/landlock.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <cstdint>

#include "sim/base/file_pieces.h"
#include "tools/cli/isolation/system_call.h"

namespace stepcast::cli {
namespace {

/// The ABI version (Linux 6.2) that can deny truncation.
constexpr int kLandlockWithTruncation = 3;

/// The values of LANDLOCK_ACCESS_FS_REFER and LANDLOCK_ACCESS_FS_TRUNCATE. They are defined here
/// because Debian 12's headers lack LANDLOCK_ACCESS_FS_TRUNCATE.
constexpr std::uint64_t kMove = 1U << 13, kTruncate = 1U << 14;
constexpr std::uint64_t kFirstWrites =
    LANDLOCK_ACCESS_FS_WRITE_FILE | LANDLOCK_ACCESS_FS_REMOVE_DIR | LANDLOCK_ACCESS_FS_REMOVE_FILE |
    LANDLOCK_ACCESS_FS_MAKE_CHAR | LANDLOCK_ACCESS_FS_MAKE_DIR | LANDLOCK_ACCESS_FS_MAKE_REG |
    LANDLOCK_ACCESS_FS_MAKE_SOCK | LANDLOCK_ACCESS_FS_MAKE_FIFO | LANDLOCK_ACCESS_FS_MAKE_BLOCK |
    LANDLOCK_ACCESS_FS_MAKE_SYM;

}  // namespace

int landlock_version() {
  return static_cast<int>(std::max(
      syscall(SYS_landlock_create_ruleset, nullptr, 0, LANDLOCK_CREATE_RULESET_VERSION), 0L));
}

void allow_writes_only_in(const std::vector<std::filesystem::path>& folders) {
  const int version = landlock_version();
  const std::uint64_t writes = kFirstWrites | (version >= kLandlockWithMoves ? kMove : 0) |
                               (version >= kLandlockWithTruncation ? kTruncate : 0);
  const Descriptor rules(checked(syscall(SYS_landlock_create_ruleset, &writes, sizeof writes, 0),
                                 "cannot use Landlock"));
  for (const std::filesystem::path& folder : folders) {
    const Descriptor opened(checked(open(folder.c_str(), O_PATH | O_CLOEXEC), folder));
    const landlock_path_beneath_attr rule{.allowed_access = writes, .parent_fd = opened.number()};
    checked(syscall(SYS_landlock_add_rule, rules.number(), LANDLOCK_RULE_PATH_BENEATH, &rule, 0),
            "Landlock cannot allow " + folder.string());
  }
  checked(syscall(SYS_landlock_restrict_self, rules.number(), 0), "cannot use Landlock");
}

}  // namespace stepcast::cli

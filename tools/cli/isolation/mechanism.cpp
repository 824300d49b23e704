#include "tools/cli/isolation/mechanism.h"

#include <fcntl.h>
#include <linux/landlock.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>
#include <cstdint>
#include <cstdlib>
#include <filesystem>
#include <vector>

#include "sim/base/error.h"
#include "sim/base/file_pieces.h"
#include "sim/base/program_part.h"
#include "tools/cli/isolation/namespaces.h"
#include "tools/cli/isolation/system_call.h"
#include "tools/preload/protocol.h"

namespace stepcast::cli {
namespace {

// Denies writes with Landlock, which needs no privileges and no namespace.

/// The Landlock ABI version (Linux 5.19) that can allow moving files between folders, which earlier
/// versions always deny.
constexpr int kLandlockWithMoves = 2;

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

/// Returns the kernel's version of Landlock, or 0 if it has none.
int landlock_version() {
  return static_cast<int>(std::max(
      syscall(SYS_landlock_create_ruleset, nullptr, 0, LANDLOCK_CREATE_RULESET_VERSION), 0L));
}

/// Keeps this process and its children from writing, creating, removing or renaming any file
/// outside `folders`. Permissions and times can still be changed. Needs PR_SET_NO_NEW_PRIVS.
/// Throws std::system_error.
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

constexpr std::string_view kNames[] = {"overlay", "read-only", "landlock", "library"};

/// Returns a path to the preload library that is valid in LD_PRELOAD, where spaces and colons are
/// separators. If the real path contains either, returns a symbolic link created in `scratch`.
std::string preloadable_library(const Scratch& scratch) {
  const auto can_hold = [](const std::string& path) {
    return path.find_first_of(" :") == std::string::npos;
  };
  std::string library = program_part(preload::kLibraryFile);
  if (!std::filesystem::exists(library))
    throw Error(ErrorKind::kIo, library + " is missing; install stepcast again");
  if (can_hold(library)) return library;
  std::string link = scratch.folder() / "preload.so";
  if (!can_hold(link))
    throw Error(ErrorKind::kIo, library +
                                    " and TMPDIR both have a space or a colon, so the library "
                                    "cannot be preloaded; set TMPDIR to another folder");
  std::filesystem::create_symlink(library, link);
  return link;
}

bool has_mounts(Mechanism mechanism) {
  return mechanism == Mechanism::kOverlay || mechanism == Mechanism::kReadOnly;
}

/// Returns the value of preload::kGroupsVariable.
std::string unmapped_groups(Mechanism mechanism) {
  if (!has_mounts(mechanism) || geteuid() == 0) return "";
  std::vector<gid_t> groups(checked(getgroups(0, nullptr), "getgroups"));
  checked(getgroups(static_cast<int>(groups.size()), groups.data()), "getgroups");
  std::string list;
  for (const gid_t group : groups)
    if (group != getegid()) list += "," + std::to_string(group);
  return list.empty() ? "" : list + ",";
}

}  // namespace

std::optional<Mechanism> requested_mechanism() {
  const char* const name = std::getenv("STEPCAST_ISOLATION");
  if (name == nullptr || *name == 0) return {};
  for (std::size_t i = 0; i < std::size(kNames); ++i)
    if (kNames[i] == name) return static_cast<Mechanism>(i);
  throw Error(ErrorKind::kUsage, "STEPCAST_ISOLATION = " + std::string(name) +
                                     " must be overlay, read-only, landlock or library");
}

std::string protection_text(Mechanism mechanism) {
  return "Its writes are discarded (isolation: " +
         std::string(kNames[static_cast<int>(mechanism)]) +
         (mechanism == Mechanism::kLibrary
              ? "), but this protection is weaker: the kernel does not enforce it, so a program "
                "that bypasses the C library can change your files."
              : "), and the kernel protects your files.");
}

void enter(Mechanism mechanism, const Scratch& scratch, bool hides_network) {
  // Forbid new privileges: sudo would run a program without the preloaded library. Landlock also
  // requires this setting.
  checked(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), "cannot give up privileges");
  // If possible, use Landlock in addition to read-only mounts. Landlock also protects file systems
  // that are mounted later, and files reached through other processes' entries in /proc.
  const bool has_landlock = mechanism == Mechanism::kLandlock ||
                            (has_mounts(mechanism) && landlock_version() >= kLandlockWithMoves);
  std::vector<std::filesystem::path> writable;
  if (has_mounts(mechanism))
    writable = enter_read_only_mounts(scratch, mechanism == Mechanism::kOverlay, has_landlock);
  if (hides_network && has_mounts(mechanism)) close_network();
  writable.insert(writable.end(), {scratch.folder(), scratch.cache(), "/dev", "/proc"});
  if (has_landlock) allow_writes_only_in(writable);
}

std::vector<std::string> prepare_library(Mechanism mechanism, const Scratch& scratch,
                                         const std::string& other_preloads) {
  using namespace preload;
  for (const char* const name : {kReadsFile, kRefusalsFile, kLockFile})
    close(checked(creat((scratch.folder() / name).c_str(), S_IRUSR | S_IWUSR), name));
  const bool redirects = mechanism != Mechanism::kOverlay;
  const std::filesystem::path changes = scratch.folder() / "changes";
  if (redirects) std::filesystem::create_directory(changes);
  const auto variable = [](const std::string& name, const std::string& value) {
    return name + "=" + value;
  };
  return {variable("LD_PRELOAD", preloadable_library(scratch) +
                                     (other_preloads.empty() ? "" : ":" + other_preloads)),
          variable(kScratchVariable, scratch.folder()),
          variable(kCacheVariable, scratch.cache()),
          variable(kChangesVariable, redirects ? changes : ""),
          variable(kSharedMemoryVariable, redirects ? scratch.shared_memory() : ""),
          variable(kGroupsVariable, unmapped_groups(mechanism))};
}

}  // namespace stepcast::cli

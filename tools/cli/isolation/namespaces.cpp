#include "tools/cli/isolation/namespaces.h"

#include <fcntl.h>
#include <net/if.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <map>
#include <set>

#include "sim/base/file_pieces.h"
#include "sim/base/plain_text.h"
#include "tools/cli/isolation/system_call.h"
#include "tools/preload/path.h"
#include "tools/preload/protocol.h"

namespace stepcast::cli {
namespace {

namespace fs = std::filesystem;

/// Maps each mount point to the flags that a remount in a user namespace must preserve.
using Mounts = std::map<fs::path, unsigned long>;

bool is_inside(const fs::path& path, const fs::path& folder) {
  return preload::below(path.c_str(), folder.c_str()) != nullptr;
}

bool belongs_to_the_kernel(const fs::path& path) {
  return is_inside(path, "/dev") || is_inside(path, "/proc") || is_inside(path, "/sys");
}

void write_to_proc(const char* file, const std::string& text) {
  const Descriptor opened(checked(open(file, O_WRONLY | O_CLOEXEC), file));
  checked(write(opened.number(), text.data(), text.size()), file);
}

void enter_mount_namespace() {
  const uid_t user = geteuid();
  const gid_t group = getegid();
  // Do not create a user namespace for root, because inside it root could not read other users'
  // files.
  checked(unshare(CLONE_NEWNS | (user == 0 ? 0 : CLONE_NEWUSER)), "cannot create a namespace");
  if (user == 0) return;
  const auto to_itself = [](unsigned id) {
    return std::to_string(id) + " " + std::to_string(id) + " 1";
  };
  write_to_proc("/proc/self/setgroups", "deny");
  write_to_proc("/proc/self/uid_map", to_itself(user));
  write_to_proc("/proc/self/gid_map", to_itself(group));
}

/// Decodes the octal escapes with which the kernel lists mount points, such as \040 for a space.
std::string unescaped(const std::string& text) {
  std::string plain;
  for (std::size_t i = 0; i < text.size(); ++i) {
    const bool is_escape = text[i] == '\\';
    plain += is_escape ? static_cast<char>(std::stoi(text.substr(i + 1, 3), nullptr, 8)) : text[i];
    i += is_escape ? 3 : 0;
  }
  return plain;
}

Mounts read_mounts() {
  Mounts mounts;
  std::ifstream file("/proc/self/mountinfo");
  for (std::string line; std::getline(file, line);) {
    const std::vector<std::string> fields = split_at(line, " ");
    unsigned long& flags = mounts[unescaped(fields.at(4))] = 0;
    for (const std::string& option : split_at(fields.at(5), ","))
      flags |= option == "nosuid"   ? MS_NOSUID
               : option == "nodev"  ? MS_NODEV
               : option == "noexec" ? MS_NOEXEC
                                    : 0;
  }
  if (!mounts.contains("/")) throw std::system_error(ENOENT, std::generic_category(), "no mount /");
  return mounts;
}

void make_read_only(const Mounts& mounts, const std::vector<fs::path>& writable) {
  std::map<fs::path, int> failures;
  for (const auto& [point, flags] : mounts)
    if (!belongs_to_the_kernel(point) && std::ranges::count(writable, point) == 0 &&
        mount(nullptr, point.c_str(), nullptr, MS_REMOUNT | MS_BIND | MS_RDONLY | flags, nullptr) !=
            0)
      failures[point] = errno;
  // Report a failed remount only if the path is still writable. The failure is harmless if the
  // mount is hidden by another mount or is inaccessible to the user.
  for (const auto& [point, number] : failures)
    if (struct statvfs facts{};
        statvfs(point.c_str(), &facts) == 0 && (facts.f_flag & ST_RDONLY) == 0)
      throw std::system_error(number, std::generic_category(),
                              "cannot make " + point.string() + " read-only");
}

/// Returns the mount point for an overlay that covers `folder`, or an empty path if no overlay is
/// possible. Starts at `folder` and moves up as long as the parent meets two conditions:
/// - It has no mounts below it, because an overlay would hide them.
/// - The user owns it, because in a user namespace overlayfs copies up only the user's folders.
fs::path overlay_top(const fs::path& folder, const Mounts& mounts) {
  const auto has_mounts_below = [&](const fs::path& top) {
    const auto next = mounts.upper_bound(top);
    return top == "/" || (next != mounts.end() && is_inside(next->first, top));
  };
  const auto is_own = [](const fs::path& top) {
    struct stat facts {};
    return geteuid() == 0 || (stat(top.c_str(), &facts) == 0 && facts.st_uid == geteuid());
  };
  std::error_code failed;
  fs::path top = fs::canonical(folder, failed);
  if (failed || !fs::is_directory(top, failed) || has_mounts_below(top)) return {};
  while (!has_mounts_below(top.parent_path()) && is_own(top.parent_path())) top = top.parent_path();
  return top;
}

/// Returns the mount points of all overlays in the order of mounting, outer folders first.
std::set<fs::path> overlay_tops(const Scratch& scratch, const Mounts& mounts) {
  if (overlay_top(".", mounts).empty())
    throw std::system_error(EBUSY, std::generic_category(), "a mount is below the working folder");
  std::vector<fs::path> folders = {".", scratch.folder().parent_path(), "/tmp", "/var/tmp",
                                   scratch.shared_memory().parent_path()};
  if (const char* const home = std::getenv("HOME")) folders.emplace_back(home);
  // For root, also overlay the top-level folders. Skip /run, because servers keep their Unix
  // sockets there and sockets cannot be reached through an overlay.
  if (geteuid() == 0)
    for (const fs::path& folder : fs::directory_iterator("/"))
      if (!belongs_to_the_kernel(folder) && folder != "/run") folders.push_back(folder);
  std::set<fs::path> tops;
  for (const fs::path& folder : folders) tops.insert(overlay_top(folder, mounts));
  tops.erase(fs::path());
  return tops;
}

/// Keeps a folder open and refers to it as /proc/self/fd/N. This path stays valid when a later
/// mount hides the folder, and it contains no comma or colon, which are separators in overlayfs
/// mount options.
class HeldFolder {
 public:
  explicit HeldFolder(const fs::path& path)
      : file_(checked(open(path.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC), path)) {}
  std::string path() const { return "/proc/self/fd/" + std::to_string(file_.number()); }

 private:
  Descriptor file_;
};

struct Overlay {
  fs::path top;
  HeldFolder lower, upper, work;
};

Overlay prepare_overlay(const fs::path& top, const fs::path& folder) {
  fs::create_directories(folder / "upper");
  fs::create_directories(folder / "work");
  // Copy the owner and mode of `top` to the upper folder, because the root of an overlay takes both
  // from that folder.
  struct stat facts {};
  checked(stat(top.c_str(), &facts), top);
  std::ignore = chown((folder / "upper").c_str(), facts.st_uid, facts.st_gid);
  checked(chmod((folder / "upper").c_str(), facts.st_mode), folder);
  return {top, HeldFolder(top), HeldFolder(folder / "upper"), HeldFolder(folder / "work")};
}

void mount_overlay(const Overlay& overlay) {
  const std::string layers = "lowerdir=" + overlay.lower.path() +
                             ",upperdir=" + overlay.upper.path() +
                             ",workdir=" + overlay.work.path();
  const auto mount_with = [&](const char* options) {
    return mount("stepcast", overlay.top.c_str(), "overlay", 0, (layers + options).c_str());
  };
  // As root, try redirect_dir and metacopy first, which let a rename avoid copying data. `volatile`
  // skips all syncs to disk.
  if (geteuid() != 0 || mount_with(",volatile,redirect_dir=on,metacopy=on") != 0)
    checked(mount_with(",volatile,userxattr"),
            "cannot mount an overlay on " + overlay.top.string());
}

void bind_folder(const std::string& from, const fs::path& to) {
  checked(mount(from.c_str(), to.c_str(), nullptr, MS_BIND, nullptr),
          "cannot mount " + to.string());
}

}  // namespace

std::vector<fs::path> enter_read_only_mounts(const Scratch& scratch, bool has_overlays,
                                             bool follows_new_mounts) {
  const fs::path working_folder = fs::current_path();
  // Choose the overlay mount points before entering the user namespace. The choice depends on
  // folder ownership, and inside the namespace other users' folders appear to belong to "nobody".
  const std::set<fs::path> wanted =
      has_overlays ? overlay_tops(scratch, read_mounts()) : std::set<fs::path>();
  enter_mount_namespace();
  checked(
      mount(nullptr, "/", nullptr, MS_REC | (follows_new_mounts ? MS_SLAVE : MS_PRIVATE), nullptr),
      "cannot separate the mounts");
  const Mounts mounts = read_mounts();
  const std::vector<fs::path> writable = {scratch.folder(), scratch.cache()};
  std::vector<HeldFolder> held;
  for (const fs::path& folder : writable) {
    bind_folder(folder, folder);
    held.emplace_back(folder);
  }
  make_read_only(mounts, writable);
  std::vector<Overlay> overlays;
  std::vector<fs::path> tops;
  for (const fs::path& top : wanted) {
    const bool is_in_memory = is_inside(top, preload::kSharedMemoryFolder);
    overlays.push_back(
        prepare_overlay(top, (is_in_memory ? scratch.shared_memory() : scratch.folder()) /
                                 ("overlay-" + std::to_string(tops.size()))));
    tops.push_back(top);
  }
  for (const Overlay& overlay : overlays) mount_overlay(overlay);
  for (std::size_t i = 0; has_overlays && i < writable.size(); ++i)
    bind_folder(held[i].path(), writable[i]);
  fs::current_path(working_folder);
  return tops;
}

void close_network() {
  checked(unshare(CLONE_NEWNET), "cannot create a network namespace");
  const Descriptor control(checked(socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0), "socket"));
  ifreq loopback{};
  std::ranges::copy("lo", loopback.ifr_name);
  loopback.ifr_flags = IFF_UP | IFF_LOOPBACK | IFF_RUNNING;
  checked(ioctl(control.number(), SIOCSIFFLAGS, &loopback), "cannot start the loopback device");
}

}  // namespace stepcast::cli

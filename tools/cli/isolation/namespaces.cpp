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
#include <optional>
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
               : option == "ro"     ? MS_RDONLY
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

/// Returns the mount points strictly below `folder`, outer ones first.
std::vector<fs::path> mounts_below(const fs::path& folder, const Mounts& mounts) {
  std::vector<fs::path> points;
  for (auto next = mounts.upper_bound(folder);
       next != mounts.end() && (folder == "/" || is_inside(next->first, folder)); ++next)
    points.push_back(next->first);
  return points;
}

/// Returns the mount point for an overlay that covers `top`, which has no mounts below it. Moves up
/// as long as the parent meets two conditions:
/// - It has no mounts below it, because an overlay would hide them.
/// - The user owns it, because in a user namespace overlayfs copies up only the user's folders.
fs::path overlay_top(fs::path top, const Mounts& mounts) {
  const auto is_own = [](const fs::path& folder) {
    struct stat facts {};
    return geteuid() == 0 || (stat(folder.c_str(), &facts) == 0 && facts.st_uid == geteuid());
  };
  while (mounts_below(top.parent_path(), mounts).empty() && is_own(top.parent_path()))
    top = top.parent_path();
  return top;
}

/// Returns `folder` without symbolic links, or an empty path if it is not a folder.
fs::path existing_folder(const fs::path& folder) {
  std::error_code failed;
  const fs::path real = fs::canonical(folder, failed);
  return !failed && fs::is_directory(real, failed) ? real : fs::path();
}

/// Chooses the folders that get an overlay.
class OverlayPlan {
 public:
  OverlayPlan(const Scratch& scratch, Mounts mounts) : mounts_(std::move(mounts)) {
    cover(fs::current_path());
    std::vector<fs::path> folders = {scratch.folder().parent_path(), "/tmp", "/var/tmp",
                                     scratch.shared_memory().parent_path()};
    if (const char* const home = std::getenv("HOME")) folders.emplace_back(home);
    for (const fs::path& folder : folders)
      if (const fs::path real = existing_folder(folder);
          !real.empty() && real != "/" &&
          (mounts_below(real, mounts_).empty() || access(real.c_str(), W_OK) == 0))
        cover(real);
    if (geteuid() != 0) return;
    // For root, also overlay the top-level folders. Skip /run, because servers keep their Unix
    // sockets there, and a static program cannot reach a socket through an overlay.
    for (const fs::path& folder : fs::directory_iterator("/"))
      if (const fs::path real = existing_folder(folder);
          !real.empty() && !belongs_to_the_kernel(folder) && folder != "/run" &&
          mounts_below(real, mounts_).empty())
        cover(real);
    drop_nested_tops();
  }

  /// Returns the mount points of all overlays in the order of mounting, outer folders first.
  const std::set<fs::path>& tops() const { return tops_; }

  /// Throws MountInTheWay if a folder that needs an overlay cannot get one.
  void check() const {
    if (obstacle_) throw MountInTheWay(*obstacle_);
  }

  /// Throws MountInTheWay if a mount may be the reason why the overlay on `top` has failed.
  void blame_mount(const fs::path& top) const {
    if (const auto below = mounts_below(top, mounts_); !below.empty())
      throw MountInTheWay(below.front(), top);
    for (const fs::path& outer : tops_)
      if (outer != top && is_inside(top, outer) && mounts_.contains(top))
        throw MountInTheWay(top, outer);
  }

 private:
  /// Plans overlays for `folder` and for the writable mounts below it. Only root can do so if there
  /// are such mounts: in a user namespace, an overlay must not reveal the files that they hide.
  void cover(const fs::path& folder) {
    const std::vector<fs::path> below = mounts_below(folder, mounts_);
    if (!below.empty() && (geteuid() != 0 || folder == "/")) {
      if (!obstacle_) obstacle_.emplace(below.front(), folder);
      return;
    }
    tops_.insert(below.empty() ? overlay_top(folder, mounts_) : folder);
    for (const fs::path& point : below) {
      if ((mounts_.at(point) & MS_RDONLY) != 0) continue;
      std::error_code failed;
      const fs::file_status status = fs::status(point, failed);
      if (fs::is_directory(status)) tops_.insert(point);
      if (fs::is_regular_file(status) && !obstacle_) obstacle_.emplace(point, folder);
    }
  }

  /// Removes each overlay that an outer one covers, since files cannot be renamed between overlays.
  void drop_nested_tops() {
    const std::set<fs::path> all = tops_;
    std::erase_if(tops_, [&](fs::path top) {
      while (!mounts_.contains(top))
        if (all.contains(top = top.parent_path())) return true;
      return false;
    });
  }

  const Mounts mounts_;
  std::set<fs::path> tops_;
  std::optional<MountInTheWay> obstacle_;
};

/// Keeps a file or folder open and refers to it as /proc/self/fd/N. This path stays valid when a
/// later mount hides the file, and it contains no comma or colon, which are separators in overlayfs
/// mount options.
class HeldPath {
 public:
  explicit HeldPath(const fs::path& path, int flags = O_DIRECTORY)
      : file_(checked(open(path.c_str(), O_PATH | O_CLOEXEC | flags), path)) {}
  std::string path() const { return "/proc/self/fd/" + std::to_string(file_.number()); }

 private:
  Descriptor file_;
};

struct Overlay {
  fs::path top;
  HeldPath lower, upper, work;
  /// The outermost mounts that the overlay hides, by their mount points.
  std::map<fs::path, HeldPath> hidden;
};

std::map<fs::path, HeldPath> hold_mounts_below(const fs::path& top, const Mounts& mounts) {
  std::map<fs::path, HeldPath> held;
  for (const fs::path& point : mounts_below(top, mounts))
    // A mount point may be missing, because a later mount hides it.
    if ((held.empty() || !is_inside(point, held.rbegin()->first)) &&
        access(point.c_str(), F_OK) == 0)
      held.emplace(point, HeldPath(point, O_NOFOLLOW));
  return held;
}

Overlay prepare_overlay(const fs::path& top, const fs::path& folder, const Mounts& mounts) {
  fs::create_directories(folder / "upper");
  fs::create_directories(folder / "work");
  // Copy the owner and mode of `top` to the upper folder, because the root of an overlay takes both
  // from that folder.
  struct stat facts {};
  checked(stat(top.c_str(), &facts), top);
  std::ignore = chown((folder / "upper").c_str(), facts.st_uid, facts.st_gid);
  checked(chmod((folder / "upper").c_str(), facts.st_mode), folder);
  return {top, HeldPath(top), HeldPath(folder / "upper"), HeldPath(folder / "work"),
          hold_mounts_below(top, mounts)};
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
  // Restore the hidden mounts, which are read-only by now. They must not receive later mounts,
  // since those would be writable and Landlock allows writes below an overlay.
  for (const auto& [point, held] : overlay.hidden) {
    const std::string action = "cannot mount " + point.string();
    checked(mount(held.path().c_str(), point.c_str(), nullptr, MS_BIND | MS_REC, nullptr), action);
    checked(mount(nullptr, point.c_str(), nullptr, MS_PRIVATE | MS_REC, nullptr), action);
  }
}

void mount_overlays(const OverlayPlan& plan, const Scratch& scratch, const Mounts& mounts) {
  std::vector<Overlay> overlays;
  for (const fs::path& top : plan.tops()) {
    const bool is_in_memory = is_inside(top, preload::kSharedMemoryFolder);
    overlays.push_back(prepare_overlay(top,
                                       (is_in_memory ? scratch.shared_memory() : scratch.folder()) /
                                           ("overlay-" + std::to_string(overlays.size())),
                                       mounts));
  }
  for (const Overlay& overlay : overlays) {
    try {
      mount_overlay(overlay);
    } catch (const std::system_error&) {
      plan.blame_mount(overlay.top);
      throw;
    }
  }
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
  std::optional<OverlayPlan> plan;
  if (has_overlays) plan.emplace(scratch, read_mounts());
  enter_mount_namespace();
  if (plan) plan->check();
  checked(
      mount(nullptr, "/", nullptr, MS_REC | (follows_new_mounts ? MS_SLAVE : MS_PRIVATE), nullptr),
      "cannot separate the mounts");
  const Mounts mounts = read_mounts();
  const std::vector<fs::path> writable = {scratch.folder(), scratch.cache()};
  std::vector<HeldPath> held;
  for (const fs::path& folder : writable) {
    bind_folder(folder, folder);
    held.emplace_back(folder);
  }
  make_read_only(mounts, writable);
  if (plan) {
    mount_overlays(*plan, scratch, mounts);
    for (std::size_t i = 0; i < writable.size(); ++i) bind_folder(held[i].path(), writable[i]);
  }
  fs::current_path(working_folder);
  return plan ? std::vector(plan->tops().begin(), plan->tops().end()) : std::vector<fs::path>();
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

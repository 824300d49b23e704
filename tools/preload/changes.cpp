#include "tools/preload/changes.h"

#include <cstdio>

#include "tools/preload/copies.h"
#include "tools/preload/endpoints.h"
#include "tools/preload/readers.h"
#include "tools/preload/settings.h"

namespace stepcast::preload {
namespace {

using Entry = Place::Entry;

/// Returns whether the parent folder of `place` is writable, which is required to create or remove
/// `place`.
bool may_change_parent(const Place& place) {
  Place parent;
  return locate(AT_FDCWD, Path(place.name).to_parent().append("/").text(), true, parent) &&
         may_write(parent.real.text());
}

/// Resolves a path whose last component is to be removed or renamed. Unlike locate(), it follows
/// no link there even before a slash, and it rejects "." and "..".
bool locate_name(int folder, const char* path, Place& place) {
  Path name(path);
  while (name.size() > 1 && needs_folder(name.text())) name.resize(name.size() - 1);
  if (!locate(folder, name.text(), false, place)) return false;
  if (is_dot_or_dots(file_name(name.text()))) return failure(EINVAL) == 0;
  return !needs_folder(path) || !place.exists() || place.is_folder() || failure(ENOTDIR) == 0;
}

bool is_descriptor_link(const char* path) {
  const Path folder = Path(path).to_parent();
  return folder == "/dev/fd" || folder == "/proc/self/fd";
}

bool are_links_of_one_file(const Place& first, const Place& second) {
  struct stat one {};
  struct stat other {};
  return !first.is_folder() && kernel::lstat(first.real.text(), one) == 0 &&
         kernel::lstat(second.real.text(), other) == 0 && one.st_dev == other.st_dev &&
         one.st_ino == other.st_ino;
}

bool is_empty_folder(const Place& place) {
  const Path entry = entry_of(place.name);
  const bool has_entry = place.entry == Entry::kOwn;
  const auto is_deleted = [&](int folder, const char* name) {
    Path target;
    return is_hidden(name) || (kernel::read_link(name, target, folder) && target == kDeleted);
  };
  const auto is_replaced = [&](int, const char* name) {
    struct stat facts {};
    return has_entry && kernel::lstat(Path(entry.text(), name).text(), facts) == 0;
  };
  return (!has_entry || for_all_names(entry.text(), is_deleted)) &&
         (place.original.empty() || for_all_names(place.original.text(), is_replaced));
}

/// Checks that `place` can be removed by rmdir() if `as_folder` is set, or else by unlink().
int check_removal(const Place& place, bool as_folder) {
  if (place.is_folder() != as_folder) return failure(as_folder ? ENOTDIR : EISDIR);
  return as_folder && !is_empty_folder(place) ? failure(ENOTEMPTY) : 0;
}

/// Installs the file or folder at `built` as the command's version of `place`. It is moved into the
/// overlay folder that holds the command's changes (view.h), and replaces any earlier entry for
/// `place` there.
int replace_entry(const Place& place, const Path& built) {
  const Path entry = entry_of(place.name);
  if (kernel::rename(built.text(), entry.text()) == 0) return 0;
  if (errno != EISDIR && errno != ENOTDIR && errno != ENOTEMPTY && errno != EEXIST) return -1;
  return remove_tree(entry) ? kernel::rename(built.text(), entry.text()) : -1;
}

int delete_entry(const Place& place) {
  if (!place.hides_original) return remove_tree(entry_of(place.name)) || errno == ENOENT ? 0 : -1;
  const Path mark = unfinished_entry_of(place.name);
  return kernel::symlink(kDeleted, mark.text()) == 0 ? replace_entry(place, mark) : -1;
}

int move_entry(const Place& from, const Place& to) {
  const Path entry = entry_of(from.name);
  if (replace_entry(to, entry) == 0) return 0;
  if (errno != EXDEV) return -1;
  // Fall back to copying, because before Linux 5.19 Landlock forbids moves between folders.
  const Path copy = unfinished_entry_of(to.name);
  if (copy_tree(entry, copy) && replace_entry(to, copy) == 0) return 0;
  const KeepErrno kept;
  remove_tree(copy);
  return -1;
}

int create_file(const Place& place, int flags, mode_t mode) {
  const Path built = begin_creating(place);
  if (built.empty()) return -1;
  const int file = kernel::call(SYS_openat, AT_FDCWD, built.text(), flags, mode);
  if (file < 0 || finish_creating(place, built) == 0) return file;
  const KeepErrno kept;
  kernel::call(SYS_close, file);
  return -1;
}

/// Returns whether the original of `place` is in the scratch folder, so that it needs no copy.
bool has_own_original(const Place& place) {
  return !place.is_folder() && below(place.original.text(), settings().scratch) != nullptr;
}

/// Lets the other hard links and the earlier readers of a user's file see its new copy.
void share_copy(const Path& original, const Path& copy) {
  const KeepErrno kept;
  struct stat facts {};
  if (kernel::lstat(original.text(), facts) != 0 || !S_ISREG(facts.st_mode)) return;
  if (facts.st_nlink > 1)
    kernel::call(SYS_linkat, kernel::own(AT_FDCWD), copy.text(), AT_FDCWD,
                 shared_copy_of(facts).text(), 0);
  move_descriptors(facts, copy);
  if (facts.st_size > 0) move_mappings(original, copy);
}

}  // namespace

bool is_users_endpoint(const Place& place) {
  return is_endpoint(place.type) && !place.is_direct && place.entry != Entry::kOwn &&
         !has_own_original(place);
}

bool may_write(const char* path) { return kernel::access(path, W_OK) == 0 || errno == EROFS; }

bool make_own(Place& place, bool keeps_data) {
  if (place.is_direct || has_own_original(place)) return true;
  if (!prepare_parents(place.name)) return false;
  if (place.is_folder()) {
    if (!prepare_entry(place)) return false;
  } else if (place.entry != Entry::kOwn) {
    const Path copy = unfinished_entry_of(place.name);
    if (!copy_file(place.original, copy, keeps_data) || replace_entry(place, copy) != 0)
      return false;
    share_copy(place.original, entry_of(place.name));
  }
  place.real = entry_of(place.name);
  place.entry = Entry::kOwn;
  return true;
}

Path begin_creating(const Place& place) {
  if (place.is_direct) return place.real;
  if (!may_change_parent(place) || !prepare_parents(place.name)) return {};
  return place.entry == Entry::kDeleted ? unfinished_entry_of(place.name) : place.real;
}

int finish_creating(const Place& place, const Path& built) {
  return place.entry == Entry::kDeleted ? replace_entry(place, built) : 0;
}

int open_to_write(int folder, const char* path, int flags, mode_t mode) {
  const bool is_exclusive = (flags & O_CREAT) != 0 && (flags & O_EXCL) != 0;
  const bool is_unnamed = (flags & O_TMPFILE) == O_TMPFILE;
  const bool writes = (flags & O_ACCMODE) != O_RDONLY || (flags & O_TRUNC) != 0;
  Place place;
  const auto open = [&] {
    return kernel::call(SYS_openat, AT_FDCWD, place.real.text(), flags & ~O_CREAT, mode);
  };
  {
    const ChangeLock lock;
    if (!locate(folder, path, !is_exclusive && (flags & O_NOFOLLOW) == 0, place)) return -1;
    if ((flags & O_CREAT) != 0 && needs_folder(path)) return failure(EISDIR);
    // The link of a descriptor still has the old name of a file that was renamed or removed.
    if (place.entry == Entry::kDeleted && is_descriptor_link(path)) return failure(ESTALE);
    if (!place.exists())
      return (flags & O_CREAT) != 0 ? create_file(place, flags, mode) : failure(ENOENT);
    if (is_exclusive) return failure(EEXIST);
    if (place.type == S_IFLNK) return failure(ELOOP);
    if ((is_unnamed || (writes && place.type == S_IFREG)) &&
        !(may_write(place.real.text()) && make_own(place, (flags & O_TRUNC) == 0)))
      return -1;
    if (place.is_folder() && !is_unnamed) return failure(EISDIR);
    if (place.is_folder() || place.type == S_IFREG) return open();
  }
  // Opening a pipe waits for its reader, so the lock is released first.
  return is_users_endpoint(place) ? open_endpoint(place.real, flags) : open();
}

int unlink_at(int folder, const char* path, int flags) {
  const ChangeLock lock;
  Place place;
  if (!locate_name(folder, path, place)) return -1;
  if (place.is_direct) return kernel::unlink(place.real.text(), flags);
  if (!place.exists()) return failure(ENOENT);
  if (place.name.empty() || place.name == kSharedMemoryFolder) return failure(EBUSY);
  if (!may_change_parent(place) || check_removal(place, (flags & AT_REMOVEDIR) != 0) != 0)
    return -1;
  return prepare_parents(place.name) ? delete_entry(place) : -1;
}

int rename_at(int from_folder, const char* from_path, int to_folder, const char* to_path,
              unsigned flags) {
  const ChangeLock lock;
  Place from, to;
  if (!locate_name(from_folder, from_path, from) || !locate(to_folder, to_path, false, to))
    return -1;
  if (!from.exists()) return failure(ENOENT);
  if (from.is_direct != to.is_direct) return failure(EXDEV);
  if (from.is_direct)
    return kernel::call(SYS_renameat2, kernel::own(AT_FDCWD), from.real.text(), AT_FDCWD,
                        to.real.text(), flags);
  // Only RENAME_NOREPLACE is supported. Other flags fail with EINVAL, which programs take to mean
  // that the file system does not support the flag.
  if ((flags & ~RENAME_NOREPLACE) != 0) return failure(EINVAL);
  if (to.exists() && flags != 0) return failure(EEXIST);
  if (needs_folder(to_path) && !from.is_folder()) return failure(ENOTDIR);
  if (from.name.empty() || from.name == kSharedMemoryFolder) return failure(EBUSY);
  if (from.name == to.name.text() || (to.exists() && are_links_of_one_file(from, to))) return 0;
  if (below(to.name.text(), from.name.text())) return failure(EINVAL);
  if (below(from.name.text(), to.name.text())) return failure(ENOTEMPTY);
  if (!may_change_parent(from) || !may_change_parent(to)) return -1;
  if (to.exists() && check_removal(to, from.is_folder()) != 0) return -1;
  if (!prepare_parents(from.name) || !prepare_parents(to.name) || !prepare_entry(from) ||
      move_entry(from, to) != 0 || (from.is_folder() && record_rename(from, to) != 0))
    return -1;
  return delete_entry(from);
}

int link_at(int from_folder, const char* from_path, int to_folder, const char* to_path, int flags) {
  const ChangeLock lock;
  Place from, to;
  if (!locate(from_folder, from_path, (flags & AT_SYMLINK_FOLLOW) != 0, from) ||
      !locate(to_folder, to_path, false, to))
    return -1;
  if (!from.exists()) return failure(ENOENT);
  if (to.exists()) return failure(EEXIST);
  if (needs_folder(to_path)) return failure(ENOENT);
  if (from.is_folder()) return failure(EPERM);
  // Reject the hard link if writes to the file are redirected but writes to the link would not be.
  // The command could otherwise modify the user's original file through the link.
  if (to.is_direct && !from.is_direct) return failure(EXDEV);
  // A copy of a FIFO or socket would have no peer, so the new name refers to the original.
  const bool refers = is_users_endpoint(from);
  if (!refers && !make_own(from, true)) return -1;
  const Path built = begin_creating(to);
  if (built.empty()) return -1;
  const int result =
      refers ? kernel::symlink(Path(kMoved).append(from.real.text()).text(), built.text())
             : kernel::call(SYS_linkat, kernel::own(AT_FDCWD), from.real.text(), AT_FDCWD,
                            built.text(), from.is_direct ? flags : 0);
  return result == 0 ? finish_creating(to, built) : -1;
}

}  // namespace stepcast::preload

// Lists, copies and removes files and folders at their actual paths, without the sandbox's
// redirection. The functions set errno if they return false.
#pragma once

#include <dirent.h>

#include "tools/preload/kernel.h"
#include "tools/preload/protocol.h"

namespace stepcast::preload {

inline bool is_hidden(const char* name) { return starts_with(name, kHiddenPrefix); }

inline bool is_dot_or_dots(const char* name) {
  return std::strcmp(name, ".") == 0 || std::strcmp(name, "..") == 0;
}

/// Calls holds(descriptor of `folder`, name) for each entry of the folder, until a call returns
/// false. Returns whether all calls returned true.
template <class Holds>
bool for_all_names(const char* folder, const Holds& holds) {
  const kernel::File file(folder, O_RDONLY | O_DIRECTORY | O_NOFOLLOW);
  alignas(dirent64) char entries[2048];
  int size = 0;
  while (file.is_open() &&
         (size = kernel::call(SYS_getdents64, file.number(), entries, sizeof entries)) > 0)
    for (int at = 0; at < size;) {
      const auto& entry = *reinterpret_cast<const dirent64*>(entries + at);
      if (!is_dot_or_dots(entry.d_name) && !holds(file.number(), entry.d_name)) return false;
      at += entry.d_reclen;
    }
  return file.is_open() && size == 0;
}

/// Copies anything but a folder, with its permissions and timestamps. Sparse files stay sparse.
bool copy_file(const Path& from, const Path& to, bool keeps_data);

bool copy_tree(const Path& from, const Path& to);

/// Removes a file, or a folder and all its contents. Symbolic links are not followed.
bool remove_tree(const Path& path);

}  // namespace stepcast::preload

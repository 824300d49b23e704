// Helps the dynamic loader find the shared libraries that the command has built. The loader opens
// files without the C library, so it does not see redirected writes.
#pragma once

#include "tools/preload/view.h"

namespace stepcast::preload {

/// The direct and indirect dependencies of an ELF file that the loader would not find by itself, or
/// would find in their old version. All members are empty if there is none.
struct Dependencies {
  Path names;  ///< the names in the DT_NEEDED entries, separated by colons
  Path links;  ///< a new folder, with a symbolic link to each of them that is redirected
  /// The folders that the loader must search first, separated by colons. They begin with `links`.
  Path folders;
};

/// Finds such dependencies of the program or library `file`. `library_path` is the value of
/// LD_LIBRARY_PATH.
void find_dependencies(const Place& file, const char* library_path, Dependencies& found);

/// Searches `folders`, a list separated by colons, for the library `name` as the command sees it.
/// Returns the path at which it was found, or an empty path.
Path find_library(const char* name, const char* folders, Place& library);

/// Writes a shared library without code, which depends on `library` and on `dependencies`, and
/// names their folders. Loading it loads them all, and dlsym() finds their symbols through its
/// handle. Returns its path, or the real path of `library` on failure.
Path write_loader_stub(const Place& library, const Dependencies& dependencies);

}  // namespace stepcast::preload

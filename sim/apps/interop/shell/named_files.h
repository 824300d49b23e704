// Finds the files that a script or a configuration names, as the run would see them.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "sim/base/messages/note.h"

namespace stepcast {

/// Resolves `path`, which appears in the file `named_in`, to an existing file or folder. Returns ""
/// if none is found. Tries the current directory, then the folder of `named_in` and each of its
/// parents, because frameworks resolve paths from their working directory, which is often the
/// project root.
std::string find_named_path(const std::string& path, const std::string& named_in);

struct NamedFile {
  std::string path = {};
  std::string text = {};
  std::string why_unknown = {};  ///< why the run may read other text; empty if `text` is known
  bool is_substitute = false;    ///< whether the name may mean another file than `path`
};

/// The files as one command of a script sees them. By default, they are the files on the disk.
struct NamedFiles {
  std::string folder = {};  ///< the folder that `cd` has selected, or else that of the script
  bool follows_cd = false;
  /// The files that the script has written or may have changed, by absolute path. A path shows its
  /// unknown parts as the script writes them, or as `*` if any matching file may have changed.
  std::map<std::string, NamedFile> written = {};

  /// Calls find_named_path(), unless `name` is in the folder that `cd` has selected. It serves for
  /// models and data sets, which have no substitutes.
  std::string locate(const std::string& name, const std::string& named_in) const;
  /// Returns whether the script may have changed the file that locate() finds.
  bool is_stale(const std::string& name, const std::string& named_in) const;
  /// Returns what the script has made of the file `name`, or nothing if it has not touched it.
  std::optional<NamedFile> changed(const std::string& name) const;
  /// Returns the file `name`, which appears in the file `named_in`, or nothing if it is not found.
  /// Retries without the leading folders of `name`, one at a time: they may
  /// exist only on another machine, or contain an unexpanded variable.
  std::optional<NamedFile> find(const std::string& name, const std::string& named_in) const;
  /// Calls find(), and names a substitute in `assumed`. Throws Error(kUsage) if the text is
  /// unknown. `remedy` is the option with which the user gives the right file.
  std::optional<NamedFile> read(const std::string& name, const std::string& named_in,
                                std::vector<Note>& assumed,
                                const std::string& remedy = "--with FILE") const;
};

}  // namespace stepcast

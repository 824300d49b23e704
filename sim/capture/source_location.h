// A source location in a captured script, parsed from a record (tools/manual/capture-format.md).
#pragma once

#include <string>
#include <string_view>

namespace stepcast {

struct SourceLocation {
  std::string text = {};  ///< as stored: "train.py:43 (in timm/layers.py:7)"; empty if unknown
  std::string file = {}, line = {};  ///< "train.py" and "43"
  /// The library file that the script's line called into, such as "timm/layers.py", or empty if
  /// there was no such call. Unlike the script, the user cannot edit this file.
  std::string library_file = {};

  bool is_in_library() const { return !library_file.empty(); }
  /// Returns the package that `library_file` belongs to, such as "timm".
  std::string library_name() const { return library_file.substr(0, library_file.find('/')); }
  /// Returns whether the path of `file` or `library_file` contains `part`.
  bool has_path(std::string_view part) const;
};

/// Parses "FILE:LINE" or "FILE:LINE (in FILE:LINE)". Text without a line number is stored as the
/// file name.
SourceLocation parse_source_location(const std::string& text);

}  // namespace stepcast

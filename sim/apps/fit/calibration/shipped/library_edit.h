// Edits numbers in the JSON files of a Library, preserving the files' formatting and comments.
//
// A `place` argument locates a value. It consists of the file's path in the library, a space, and
// JSON keys or indices joined by dots:
// "topologies/calibrations/h100.json attention.bf16.0.s0".
#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

class LibraryEdit {
 public:
  explicit LibraryEdit(Library library) : library_(std::move(library)) {}

  /// Returns the value at `place`, with the changes so far. Throws Error(kInput) if there is none.
  JsonValue at(const std::string& place);
  /// Replaces the scalar or list of numbers at `place` with the JSON text `value`.
  void set(const std::string& place, const std::string& value);
  /// Writes the changed files under `folder`, or overwrites the originals if `folder` is "".
  /// Returns the paths written.
  std::vector<std::string> write(const std::string& folder = "") const;

 private:
  struct File {
    std::string path, text;
    bool changed = false;
  };
  File& file_of(const std::string& place);

  Library library_;
  std::map<std::string, File> files_;
};

/// Returns `figure` times `factor` as JSON text, rounded to `digits` significant digits. `figure`
/// may be a number, a quantity such as "40 us", or a list of numbers.
std::string scaled_figure(const JsonValue& figure, double factor, int digits);

}  // namespace stepcast

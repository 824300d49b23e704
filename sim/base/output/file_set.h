// Replaces several files as a whole.
#pragma once

#include <deque>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/file_pieces.h"

namespace stepcast {

/// Stages files on disk, beside their targets, until commit(). An error, a signal or destruction
/// before that leaves every target unchanged. Throws the errors of ReplacingFile.
class FileSet {
 public:
  ~FileSet() { discard(); }

  /// Creates `folder` and its parents. Those that are new and stay empty are removed again.
  void add_folder(const std::string& folder);
  /// `mode` applies to a new file, less the umask. commit() replaces files in the order of adding.
  void add(const std::string& path, std::string_view bytes, unsigned mode = 0666);
  /// Makes commit() delete `path`, a member of the old set that the new one lacks.
  void remove(const std::string& path) { removed_.push_back(path); }
  bool empty() const { return files_.empty(); }

  /// Replaces all files, or none if it throws. The set is then empty.
  void commit();

 private:
  void discard();

  std::deque<ReplacingFile> files_;
  std::vector<std::string> new_folders_, removed_;
};

}  // namespace stepcast

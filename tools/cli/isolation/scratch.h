// Temporary folders that receive all writes of an isolated command.
#pragma once

#include <sys/types.h>

#include <filesystem>
#include <string>

#include "sim/base/file_pieces.h"

namespace stepcast::cli {

class Scratch {
 public:
  /// Creates a hidden folder in $TMPDIR, and one in /dev/shm. Throws Error(kIo).
  Scratch();
  /// Removes the folders. If this process is killed instead, a child process removes them.
  ~Scratch();
  Scratch(const Scratch&) = delete;

  /// Returns the scratch folder in $TMPDIR. All paths that this class returns are absolute and
  /// contain no symbolic links.
  const std::filesystem::path& folder() const { return folder_; }
  /// Returns the folder that receives the command's writes to /dev/shm. It is itself in /dev/shm,
  /// because GPUs can map such files only if they are memory-backed. The path is empty if the user
  /// cannot write to /dev/shm.
  const std::filesystem::path& shared_memory() const { return shared_memory_; }
  /// Returns the folder for files that are downloaded or compiled by the code that stepcast injects
  /// into the command. The folder persists across runs if the user has a cache directory.
  const std::filesystem::path& cache() const { return cache_; }

  /// Removes all that is in the scratch folders.
  void clear() const;

  bool is_disk_full() const;

 private:
  void remove() const;
  void start_cleaner();

  std::filesystem::path folder_, shared_memory_, cache_;
  Descriptor lifeline_{-1};
  pid_t cleaner_ = 0;
};

}  // namespace stepcast::cli

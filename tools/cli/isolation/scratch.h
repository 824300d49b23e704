// The folders that take everything which an isolated command writes.
#pragma once

#include <filesystem>
#include <string>

namespace stepcast::cli {

/// Returns ~/.cache/stepcast or its equivalent, or an empty path if the user has no home.
std::filesystem::path user_cache();

class Scratch {
 public:
  /// Creates a hidden folder in $TMPDIR, and one in /dev/shm. Throws Error(kIo).
  Scratch();
  ~Scratch() { remove(); }
  Scratch(const Scratch&) = delete;

  /// All of these paths are absolute and have no symbolic links.
  const std::filesystem::path& folder() const { return folder_; }
  /// Returns the folder for the command's writes to /dev/shm, which GPUs can map only if they stay
  /// in memory. The path is empty if the user cannot write to /dev/shm.
  const std::filesystem::path& shared_memory() const { return shared_memory_; }
  /// Returns the folder for the files that stepcast's own code in the command downloads or
  /// compiles. If the user has a cache, this folder is kept after the command.
  const std::filesystem::path& cache() const { return cache_; }

  /// Removes all that is in the scratch folders.
  void clear() const;
  void remove() const;

  bool is_disk_full() const;

 private:
  std::filesystem::path folder_, shared_memory_, cache_;
};

}  // namespace stepcast::cli

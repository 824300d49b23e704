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
  /// Takes the changes to /dev/shm, which GPUs can map only if they stay in memory. It is empty if
  /// the user cannot write there.
  const std::filesystem::path& shared_memory() const { return shared_memory_; }
  /// Keeps what stepcast's own code in the command has downloaded or compiled. Unlike the others,
  /// it outlasts the command, if the user has a cache.
  const std::filesystem::path& cache() const { return cache_; }

  /// Removes all that is in the scratch folders.
  void clear() const;
  void remove() const;

  bool is_disk_full() const;

 private:
  std::filesystem::path folder_, shared_memory_, cache_;
};

}  // namespace stepcast::cli

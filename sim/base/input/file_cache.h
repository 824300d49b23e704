// Keeps what was read from each file, so that a process reads and parses a file once.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <string>

#include "sim/base/file_pieces.h"
#include "sim/base/input_guard.h"

namespace stepcast {

/// A thread-safe cache of one `Value` for each FileVersion. A changed, replaced or deleted file
/// has another version or none, so a stale value is never returned.
template <typename Value>
class FileCache {
 public:
  /// The cache is emptied when its values would exceed kMaxBytes. It keeps no value that is larger
  /// than kMaxValueBytes.
  static constexpr std::size_t kMaxBytes = std::size_t{32} << 20, kMaxValueBytes = kMaxBytes / 4;

  /// `size_of` returns the bytes of memory that a value holds.
  explicit FileCache(std::size_t (*size_of)(const Value&)) : size_of_(size_of) {}

  /// Returns the value of the file `path`, which `read` produces unless it is cached. `version` is
  /// the result of version_of(path). The file counts as an input of the running command, even if
  /// it is not read. Errors of `read` are not cached.
  Value get(const std::string& path, const std::optional<FileVersion>& version,
            const std::function<Value()>& read) {
    if (!version) return read();
    note_input(path);
    std::unique_lock lock(mutex_);
    if (const auto known = values_.find(*version); known != values_.end()) return known->second;
    lock.unlock();
    Value value = read();
    constexpr std::size_t kBytesOfEntry = 256;
    const std::size_t size = size_of_(value) + kBytesOfEntry;
    if (size > kMaxValueBytes || version_of(path) != version) return value;
    lock.lock();
    if ((bytes_ += size) > kMaxBytes) {
      values_.clear();
      bytes_ = size;
    }
    values_.emplace(*version, value);
    return value;
  }

 private:
  std::size_t (*size_of_)(const Value&);
  std::mutex mutex_;
  std::map<FileVersion, Value> values_;
  std::size_t bytes_ = 0;
};

}  // namespace stepcast

// Opens an input file that may be plain, compressed with gzip, xz, bzip2 or zstd, or in a tar or
// ZIP archive. The format is detected from the content. All user-supplied files are opened through
// this header, directly or through read_text_file().
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "sim/base/input/containers.h"

namespace stepcast {

/// The default limit on an input's decompressed size. A limit is needed because a small compressed
/// file can expand to terabytes.
inline constexpr std::uint64_t kMaxInputBytes = std::uint64_t{8} << 30;

/// Returns the raw bytes of a regular file, without decompressing them. Throws Error(kIo) if `path`
/// cannot be opened or read, or is a folder, pipe or device. A small file is opened once in a
/// process, unless it changes (file_cache.h).
ByteStream stored_bytes(const std::string& path);

/// An input file that may be compressed or an archive. Its methods and streams throw Error(kInput)
/// once the decompressed data exceeds `max_bytes`. They also propagate the errors of stored_bytes()
/// and of the decoders in containers.h.
class InputFile {
 public:
  explicit InputFile(const std::string& path, std::uint64_t max_bytes = kMaxInputBytes);

  bool is_archive() const { return members_ != nullptr; }
  /// Returns the next file of the archive, decompressed, or nothing after the last. Skips hidden
  /// files, such as the "._name" that macOS adds.
  std::optional<ByteStream> next_member() const;
  /// Returns the decompressed file, or the only file of an archive. Throws Error(kInput) for an
  /// empty archive. If the archive has more than one file, the returned stream throws Error(kInput)
  /// when it reaches the end of the first file.
  ByteStream contents() const;
  /// Returns the fraction of the file that has been read, measured in bytes on disk (before
  /// decompression).
  double share_read() const;

 private:
  struct Counts;

  std::shared_ptr<Counts> counts_;
  ByteStream stream_;
  ArchiveMembers members_;
};

}  // namespace stepcast

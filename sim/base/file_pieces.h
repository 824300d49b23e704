// Streaming I/O for files that are too large for memory: atomic writes in chunks, and reads at any
// offset.
//
//   ReplacingFile file("model.safetensors");
//   file.write(header);
//   file.write(numbers);
//   file.commit();  // the new model.safetensors appears only now
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace stepcast {

/// Owns a file descriptor and closes it on destruction.
class Descriptor {
 public:
  explicit Descriptor(int number) : number_(number) {}
  ~Descriptor() { close(); }
  Descriptor(Descriptor&& other) noexcept : number_(std::exchange(other.number_, -1)) {}
  Descriptor& operator=(Descriptor&& other) noexcept {
    std::swap(number_, other.number_);  // `other` closes the previous descriptor
    return *this;
  }
  Descriptor(const Descriptor&) = delete;
  Descriptor& operator=(const Descriptor&) = delete;

  int number() const { return number_; }
  bool is_open() const { return number_ >= 0; }
  /// Closes the file now. Returns false if the system reports a delayed write error.
  bool close();

 private:
  int number_;
};

/// The writer of all output files. It writes to a temporary file, which commit() renames. Symbolic
/// links are followed, and streams are written in place (output/output_path.h). Throws the errors
/// of writable_target(), and Error(kIo) with the system's reason.
class ReplacingFile {
 public:
  explicit ReplacingFile(const std::string& path, unsigned mode = 0666);
  /// If commit() has not been called, removes the temporary file and leaves `path` unchanged.
  ~ReplacingFile() { release(); }
  ReplacingFile(const ReplacingFile&) = delete;
  ReplacingFile& operator=(const ReplacingFile&) = delete;

  void write(std::string_view bytes);
  /// Syncs the data and renames the file, so that readers see either the old or the new file.
  /// If a new file cannot have the old one's owner, the old one is overwritten in place instead.
  void commit();

 private:
  // These are the steps of commit(). A FileSet takes each for all its files before the next.
  friend class FileSet;
  void sync();
  /// Gives the temporary file a name, and holds back signals until release().
  void close_under_name();
  /// With `keeps_old`, restore() can undo this step, if the file system can exchange two files.
  void replace(bool keeps_old);
  void restore();
  void finish();
  void release();

  std::string path_;       ///< the path as the caller gave it, for messages
  std::string target_;     ///< the file that commit() replaces; empty if it is written in place
  std::string temporary_;  ///< empty unless there is a temporary file with a name
  Descriptor file_;
  std::uint64_t unsynced_ = 0;  ///< bytes that were written since the last sync
  bool is_copied_ = false, is_new_ = false, is_exchanged_ = false;  ///< how `target_` is replaced
  bool holds_signals_ = false;
};

/// If `path` is a pipe, or "-" for standard input, reads it to its end into an unnamed temporary
/// file, which RegularFile opens in its place until the process ends. Returns whether `path` is
/// such an input. Throws Error(kIo).
bool spool_if_piped(const std::string& path);

/// Identifies a file and the state of its contents.
struct FileVersion {
  std::uint64_t device = 0, inode = 0, size = 0;
  std::pair<std::int64_t, std::uint32_t> changed, modified;  ///< seconds and nanoseconds

  auto operator<=>(const FileVersion&) const = default;
};

/// Returns the version of the regular file that RegularFile would open for `path`. Returns nothing
/// if there is no such file, or if it could change without getting another version: a generated
/// file under /proc, or one whose last change is within the resolution of its time stamps.
std::optional<FileVersion> version_of(const std::string& path);

/// A regular file that is open for reading. The constructor throws Error(kIo) if the path cannot be
/// opened or is a folder, pipe or device. Read errors also throw Error(kIo).
class RegularFile {
 public:
  explicit RegularFile(const std::string& path);

  std::uint64_t size() const { return size_; }
  /// Fills `bytes` with the data at `offset`. Reading past the end of the file is an error.
  void read(std::uint64_t offset, std::span<std::byte> bytes) const;
  /// Reads sequentially into `bytes`, continuing from the previous call. Returns the number of
  /// bytes read, or 0 at the end of the file.
  std::size_t read_next(std::span<std::byte> bytes);

 private:
  std::string path_;
  Descriptor file_;
  std::uint64_t size_ = 0;
};

}  // namespace stepcast

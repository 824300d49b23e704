// A tar archive consists of 512-byte blocks, and each entry begins with a header block
// [POSIX.1-2017, pax: "ustar Interchange Format" and "pax Extended Header"].
#include <algorithm>
#include <charconv>
#include <cstdint>
#include <memory>
#include <utility>

#include "sim/base/input/containers.h"

namespace stepcast {
namespace {

constexpr std::size_t kTarBlock = 512;

/// Returns a field of a header block, up to its first zero byte.
std::string_view tar_field(std::string_view header, std::size_t offset, std::size_t size) {
  const std::string_view field = header.substr(offset, size);
  return field.substr(0, field.find('\0'));
}

std::uint64_t tar_number(std::string_view text, int base) {
  text.remove_prefix(std::min(text.find_first_not_of(' '), text.size()));
  std::uint64_t number = 0;
  std::from_chars(text.data(), text.data() + text.size(), number, base);
  return number;
}

/// Returns the value of `key` among the records "LENGTH key=value\n" of a pax header, or "".
std::string pax_value(const std::string& records, const std::string& key) {
  const std::size_t at = records.find(" " + key + "=");
  if (at == std::string::npos) return "";
  const std::size_t begin = at + key.size() + 2;
  return records.substr(begin, records.find('\n', begin) - begin);
}

class TarReader {
 public:
  explicit TarReader(ByteStream archive) : archive_(std::move(archive)) {}

  /// Advances to the next regular file, and returns its path.
  std::optional<std::string> next_file() {
    std::string header, path;
    while (skip_entry(), is_tar(archive_)) {
      archive_.read(kTarBlock, header);
      left_ = tar_number(tar_field(header, 124, 12), 8);
      padding_ = (kTarBlock - left_ % kTarBlock) % kTarBlock;
      const char type = header[156];
      if (type == 'L' || type == 'x') {
        // This entry holds the long path of the next file, in GNU ('L') or pax ('x') format.
        read(path);
        path = type == 'L' ? path.substr(0, path.find('\0')) : pax_value(path, "path");
      } else if (type == '0' || type == '\0') {
        return path.empty() ? path_in(header) : path;
      } else if (type != 'K') {
        path.clear();
      }
    }
    const std::string_view end = archive_.peek(kTarBlock);
    if (end.find_first_not_of('\0') != std::string_view::npos) fail_truncated();
    return std::nullopt;
  }

  /// Reads the next chunk of the current entry into `piece`.
  void read(std::string& piece) {
    if (!archive_.read(std::min<std::uint64_t>(left_, kPieceOfStream), piece)) fail_truncated();
    left_ -= piece.size();
  }

 private:
  static std::string path_in(std::string_view header) {
    // Read the path prefix only from a POSIX ustar header, because GNU tar stores other fields at
    // that offset.
    const std::string prefix(header[262] == '\0' ? tar_field(header, 345, 155) : "");
    return (prefix.empty() ? "" : prefix + "/").append(tar_field(header, 0, 100));
  }

  void skip_entry() {
    left_ += std::exchange(padding_, 0);
    for (std::string skipped; left_ > 0;) read(skipped);
  }

  [[noreturn]] void fail_truncated() const {
    archive_.fail("ends in the middle of a file; copy the archive again");
  }

  ByteStream archive_;
  std::uint64_t left_ = 0, padding_ = 0;  ///< the current entry's unread data and padding, in bytes
};

}  // namespace

bool is_tar(ByteStream& stream) {
  const std::string_view header = stream.peek(kTarBlock);
  if (header.size() < kTarBlock) return false;
  const std::string_view magic = tar_field(header, 257, 8);
  return magic == "ustar" || magic == "ustar  ";
}

ArchiveMembers tar_members(ByteStream archive) {
  const std::string folder = archive.name() + "/";
  const auto reader = std::make_shared<TarReader>(std::move(archive));
  return [reader, folder]() -> std::optional<ByteStream> {
    const std::optional<std::string> path = reader->next_file();
    if (!path) return std::nullopt;
    return ByteStream(folder + *path, [reader](std::string& piece) { reader->read(piece); });
  };
}

}  // namespace stepcast

#include "sim/base/input/input_file.h"

#include <algorithm>
#include <filesystem>
#include <system_error>
#include <utility>

#include "sim/base/error.h"
#include "sim/base/file_pieces.h"
#include "sim/base/input/file_cache.h"
#include "sim/base/plain_text.h"

namespace stepcast {
namespace {

ByteStream decompressed(ByteStream stream) {
  using namespace std::string_view_literals;
  const std::string_view head = stream.peek(10);
  if (head.starts_with("\x1f\x8b")) return gzip_contents(std::move(stream));
  const bool is_bzip2 = head.starts_with("BZh") && head.ends_with("1AY&SY");
  // The second magic number is that of a skippable frame, with which files from pzstd begin.
  const bool is_zstd = head.starts_with("\x28\xb5\x2f\xfd") || head.starts_with("\x50\x2a\x4d\x18");
  if (!is_bzip2 && !is_zstd && !head.starts_with("\xfd\x37zXZ\0"sv)) return stream;
  return members_of(stream, Container::kCompressed)().value_or(ByteStream(stream.name(), nullptr));
}

/// Returns whether `stream` begins with the header of a POSIX or GNU tar archive.
bool is_tar(ByteStream& stream) {
  constexpr std::size_t kHeaderBytes = 512, kMagicOffset = 257;
  const std::string_view header = stream.peek(kHeaderBytes);
  if (header.size() < kHeaderBytes) return false;
  const std::string_view magic =
      header.substr(kMagicOffset, header.find('\0', kMagicOffset) - kMagicOffset);
  return magic == "ustar" || magic == "ustar  ";
}

/// Wraps `stream` in a stream that calls `count` with the size of each chunk that it reads.
ByteStream counted_stream(ByteStream stream, std::function<void(std::size_t)> count) {
  return {stream.name(), [stream, count = std::move(count)](std::string& piece) mutable {
            stream.read(kPieceOfStream, piece);
            count(piece.size());
          }};
}

ByteStream limited_stream(const ByteStream& stream, std::uint64_t max_bytes) {
  return counted_stream(stream, [=, bytes = std::uint64_t{0}](std::size_t more) mutable {
    if ((bytes += more) > max_bytes)
      stream.fail("holds more than the " + std::to_string(max_bytes >> 30) + " GiB allowed here");
  });
}

std::string member_name(const ByteStream& member) {
  return member.name().substr(member.name().rfind('/') + 1);
}

ByteStream opened_file(const std::string& path) {
  const auto file = std::make_shared<RegularFile>(path);
  // Use the file size only to choose the chunk size, and read until EOF: files under /proc report a
  // size of 0, and a log may grow while it is read.
  const auto piece_size = std::clamp<std::uint64_t>(file->size(), 4096, kPieceOfStream);
  return {path, [file, piece_size](std::string& piece) {
            piece.resize(piece_size);
            piece.resize(file->read_next(std::as_writable_bytes(std::span(piece))));
          }};
}

}  // namespace

ByteStream stored_bytes(const std::string& path) {
  using Cache = FileCache<std::string>;
  static auto& cache = *new Cache([](const std::string& bytes) { return bytes.size(); });
  const std::optional<FileVersion> version = version_of(path);
  if (!version || version->size > Cache::kMaxValueBytes) return opened_file(path);
  const auto read = [&] { return std::string(opened_file(path).peek(std::string::npos)); };
  return {path, [bytes = cache.get(path, version, read)](std::string& piece) mutable {
            piece = std::exchange(bytes, "");
          }};
}

struct InputFile::Counts {
  std::string path;
  std::uint64_t max_bytes = 0;
  std::uint64_t read = 0;  ///< the number of bytes read so far, before decompression
};

InputFile::InputFile(const std::string& path, std::uint64_t max_bytes)
    : counts_(std::make_shared<Counts>(Counts{.path = path, .max_bytes = max_bytes})),
      stream_(limited_stream(
          decompressed(counted_stream(
              stored_bytes(path), [counts = counts_](std::size_t more) { counts->read += more; })),
          max_bytes)) {
  if (is_tar(stream_))
    members_ = members_of(stream_, Container::kTar);
  else if (stream_.peek(4) == "PK\3\4")
    members_ = members_of(stream_, Container::kZip);
}

std::optional<ByteStream> InputFile::next_member() const {
  while (std::optional<ByteStream> member = members_()) {
    const std::string name = member_name(*member);
    if (name == "[Content_Types].xml" || name == "mimetype")
      stream_.fail("is a workbook or another office document; save it as CSV or plain text");
    if (!name.starts_with('.') && !has_control_characters(member->name()))
      return limited_stream(decompressed(std::move(*member)), counts_->max_bytes);
  }
  return std::nullopt;
}

ByteStream InputFile::contents() const {
  if (!is_archive()) return stream_;
  const std::optional<ByteStream> only = next_member();
  if (!only) stream_.fail("is an archive without a file");
  return counted_stream(*only, [archive = *this, first = member_name(*only)](std::size_t bytes) {
    if (bytes > 0) return;
    if (const std::optional<ByteStream> second = archive.next_member())
      archive.stream_.fail("is an archive of several files (" + first + ", " +
                           member_name(*second) + "); unpack it, and name one of them");
  });
}

double InputFile::share_read() const {
  std::error_code gone;
  const std::uintmax_t size = std::filesystem::file_size(counts_->path, gone);
  return counts_->read >= size ? 1 : static_cast<double>(counts_->read) / static_cast<double>(size);
}

}  // namespace stepcast

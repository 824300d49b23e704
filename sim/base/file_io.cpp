#include "sim/base/file_io.h"

#include <unistd.h>
#include <zlib.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <limits>
#include <system_error>
#include <utility>

#include "sim/base/error.h"
#include "sim/base/file_pieces.h"
#include "sim/base/input/input_file.h"
#include "sim/base/input_guard.h"
#include "sim/base/output/output_path.h"
#include "sim/base/text_encoding.h"

namespace stepcast {
namespace {

[[noreturn]] void fail(ErrorKind kind, const std::string& path, std::string message) {
  throw Error(kind, {Problem{.file = path, .message = std::move(message)}});
}

std::string read_to_end(ByteStream stream, std::size_t max_bytes) {
  std::string bytes;
  for (std::string_view piece; !(piece = stream.peek(kPieceOfStream)).empty();
       stream.consume(piece.size())) {
    if (piece.size() > max_bytes - bytes.size())
      stream.fail("the file is larger than the " + std::to_string(max_bytes) +
                  " bytes allowed here");
    bytes += piece;
  }
  return bytes;
}

}  // namespace

std::string gzipped(std::string_view text) {
  z_stream stream{};
  // 15 + 16: the largest window, with a gzip header; zlib leaves its time stamp zero.
  const int ready =
      deflateInit2(&stream, Z_DEFAULT_COMPRESSION, Z_DEFLATED, 15 + 16, 8, Z_DEFAULT_STRATEGY);
  STEPCAST_CHECK(ready == Z_OK, "zlib does not start");
  std::string result;
  std::string block(1 << 18, '\0');
  int status = Z_OK;
  do {
    // zlib counts in unsigned int; larger text goes in by pieces.
    const std::size_t piece = std::min<std::size_t>(text.size(), std::size_t{1} << 30);
    stream.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(text.data()));
    stream.avail_in = static_cast<uInt>(piece);
    stream.next_out = reinterpret_cast<Bytef*>(block.data());
    stream.avail_out = static_cast<uInt>(block.size());
    status = deflate(&stream, piece == text.size() ? Z_FINISH : Z_NO_FLUSH);
    text.remove_prefix(piece - stream.avail_in);
    result.append(block.data(), block.size() - stream.avail_out);
  } while (status == Z_OK);
  deflateEnd(&stream);
  STEPCAST_CHECK(status == Z_STREAM_END, "zlib stopped before the end of the text");
  return result;
}

std::string read_file_bytes(const std::string& path, std::size_t max_bytes) {
  return read_to_end(stored_bytes(path), max_bytes);
}

std::string read_text_file(const std::string& path, std::size_t max_bytes) {
  return with_line_feeds(utf8_text(read_to_end(InputFile(path).contents(), max_bytes), path));
}

void check_can_write(const std::string& path) {
  if (path != "-") announce_output(path);
  writable_target(path);
}

void check_can_write_into(const std::string& folder) {
  if (folder == "-")
    fail(ErrorKind::kUsage, folder, "standard output cannot hold several files; name a folder");
  std::error_code ignored;
  std::filesystem::path existing(folder);
  while (existing.has_relative_path() && !std::filesystem::exists(existing, ignored))
    existing = existing.parent_path();
  if (::access((existing / ".").c_str(), W_OK | X_OK) != 0)
    fail(ErrorKind::kIo, folder, "cannot create: " + std::generic_category().message(errno));
}

void write_text_file_atomically(const std::string& path, std::string_view text) {
  ReplacingFile file(path);
  file.write(text);
  file.commit();
}

}  // namespace stepcast

#include <zlib.h>

#include <memory>
#include <utility>

#include "sim/base/error.h"
#include "sim/base/input/containers.h"

namespace stepcast {
namespace {

class GzipDecoder {
 public:
  explicit GzipDecoder(ByteStream input) : input_(std::move(input)) {
    // 15 + 16 selects the largest window and a gzip header.
    STEPCAST_CHECK(inflateInit2(&zlib_, 15 + 16) == Z_OK, "zlib does not start");
  }
  ~GzipDecoder() { inflateEnd(&zlib_); }
  GzipDecoder(const GzipDecoder&) = delete;
  GzipDecoder& operator=(const GzipDecoder&) = delete;

  void decode(std::string& piece) {
    piece.resize(kPieceOfStream);
    zlib_.next_out = reinterpret_cast<Bytef*>(piece.data());
    zlib_.avail_out = static_cast<uInt>(piece.size());
    while (zlib_.avail_out > 0 && !has_ended_) inflate_some();
    piece.resize(piece.size() - zlib_.avail_out);
  }

 private:
  void inflate_some() {
    const std::string_view bytes = input_.peek(kPieceOfStream / 16);
    zlib_.next_in = reinterpret_cast<Bytef*>(const_cast<char*>(bytes.data()));
    zlib_.avail_in = static_cast<uInt>(bytes.size());
    const int status = inflate(&zlib_, Z_NO_FLUSH);
    input_.consume(bytes.size() - zlib_.avail_in);
    if (status == Z_STREAM_END) {
      // A gzip file may hold several concatenated streams (`gzip >> file`). Continue if another one
      // follows.
      has_ended_ = input_.peek(2) != "\x1f\x8b";
      inflateReset(&zlib_);
    } else if (status == Z_BUF_ERROR) {
      input_.fail("the compressed file ends too early; copy it again");
    } else if (status != Z_OK) {
      input_.fail(std::string("is not valid gzip: ") + (zlib_.msg != nullptr ? zlib_.msg : ""));
    }
  }

  ByteStream input_;
  z_stream zlib_{};
  bool has_ended_ = false;
};

}  // namespace

ByteStream gzip_contents(ByteStream compressed) {
  std::string name = compressed.name();
  const auto decoder = std::make_shared<GzipDecoder>(std::move(compressed));
  return {std::move(name), [decoder](std::string& piece) { decoder->decode(piece); }};
}

}  // namespace stepcast

#include "sim/base/input/byte_stream.h"

#include <utility>

#include "sim/base/error.h"

namespace stepcast {

struct ByteStream::State {
  std::string name;
  Source source;  ///< null once the stream has ended
  std::string buffer = {}, piece = {};
  std::size_t position = 0;  ///< the offset of the next unread byte in `buffer`

  std::string_view unread() const { return std::string_view(buffer).substr(position); }

  /// Appends the next chunk from `source` to the buffer. Returns false at the end of the stream.
  bool refill() {
    piece.clear();
    if (source) source(piece);
    if (piece.empty()) {
      source = nullptr;
      return false;
    }
    buffer.erase(0, std::exchange(position, 0));
    if (buffer.empty())
      buffer.swap(piece);
    else
      buffer += piece;
    return true;
  }
};

ByteStream::ByteStream(std::string name, Source source)
    : state_(std::make_shared<State>(State{.name = std::move(name), .source = std::move(source)})) {
}

const std::string& ByteStream::name() const { return state_->name; }

std::string_view ByteStream::peek(std::size_t count) {
  while (state_->unread().size() < count && state_->refill()) {
  }
  return state_->unread().substr(0, count);
}

void ByteStream::consume(std::size_t count) { state_->position += count; }

bool ByteStream::read(std::size_t count, std::string& bytes) {
  bytes = peek(count);
  consume(bytes.size());
  return bytes.size() == count;
}

bool ByteStream::read_line(std::string& line) {
  std::size_t end = state_->unread().find('\n');
  while (end == std::string_view::npos && state_->unread().size() <= kMaxLineBytes &&
         state_->refill())
    end = state_->unread().find('\n');
  line = state_->unread().substr(0, end);
  if (line.size() > kMaxLineBytes)
    fail("a line is longer than the " + std::to_string(kMaxLineBytes) + " bytes allowed here");
  const bool has_feed = end != std::string_view::npos;
  consume(line.size() + (has_feed ? 1 : 0));
  return has_feed || !line.empty();
}

void ByteStream::fail(std::string message) const {
  throw Error(ErrorKind::kInput, {{.file = state_->name, .message = std::move(message)}});
}

}  // namespace stepcast

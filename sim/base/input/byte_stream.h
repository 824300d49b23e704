// A stream of bytes that is read once, in chunks. A decoder, such as gzip's, wraps one stream in
// another.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

namespace stepcast {

/// The number of bytes that a decoder produces at a time, and the most efficient size of a read.
inline constexpr std::size_t kPieceOfStream = std::size_t{1} << 18;
inline constexpr std::size_t kMaxLineBytes = std::size_t{1} << 20;

/// A handle to a stream of bytes; copies of the handle share one read position. The reading
/// functions propagate the exceptions of the stream's Source.
class ByteStream {
 public:
  /// A callback that fills the empty string `piece` with the next bytes. An empty result means the
  /// end of the stream.
  using Source = std::function<void(std::string& piece)>;

  /// `name` identifies the stream in errors.
  ByteStream(std::string name, Source source);

  const std::string& name() const;
  /// Returns the next `count` bytes, or fewer at the end, without consuming them. The view is valid
  /// until the stream is used again.
  std::string_view peek(std::size_t count);
  /// Advances the read position by `count` bytes, which a preceding peek() must have returned.
  void consume(std::size_t count);
  /// Replaces `bytes` with the next `count` bytes. Returns false if fewer were left.
  bool read(std::size_t count, std::string& bytes);
  /// Replaces `line` with the next line, without its line feed. Returns false after the last line.
  /// Throws Error(kInput) for a line of more than kMaxLineBytes.
  bool read_line(std::string& line);

  /// Throws Error(kInput) with the stream's name and `message`.
  [[noreturn]] void fail(std::string message) const;

 private:
  struct State;
  std::shared_ptr<State> state_;
};

}  // namespace stepcast

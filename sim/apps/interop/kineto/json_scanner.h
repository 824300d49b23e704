// A streaming scanner for JSON text of any size. Unlike parse_json(), it accepts the invalid JSON
// that the PyTorch profiler writes: NaN and inf as numbers, and arbitrary bytes inside strings.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

namespace stepcast {

/// A callback that stores the next chunk of input in `piece`. An empty chunk signals the end of the
/// input.
using TextSource = std::function<void(std::string& piece)>;

/// Reads JSON values from a TextSource. On malformed JSON, its methods throw Error(kInput) with the
/// byte position.
class JsonScanner {
 public:
  JsonScanner(TextSource source, std::string file)
      : source_(std::move(source)), file_(std::move(file)) {}

  /// Returns the next character that is not white space, without consuming it.
  char peek();

  /// Calls `read(key)` for each member of the next object. `read` must consume the value.
  template <typename Read>
  void members(const Read& read) {
    std::string key;
    for (bool more = open('{', '}'); more; more = next('}')) {
      if (peek() != '"') unexpected("a key in double quotes");
      key.clear();
      string(&key);
      expect(':');
      read(std::string_view(key));
    }
  }
  /// Calls `read()` for each element of the next array. `read` must consume the element.
  template <typename Read>
  void elements(const Read& read) {
    for (bool more = open('[', ']'); more; more = next(']')) read();
  }

  /// Reads the next value into `out`: a string without its quotes, or any other value as JSON
  /// without white space. Escape sequences stay as they are written.
  void value(std::string& out);
  void skip() { scan(nullptr, 0); }

  [[noreturn]] void fail(const std::string& message) const;
  /// Returns "byte N" for the current position.
  std::string place() const;

 private:
  bool refill();
  void expect(char wanted);
  bool open(char bracket, char closing);
  bool next(char closing);
  void keep(std::string* out, std::size_t from) const;
  void string(std::string* out);
  void word(std::string* out);
  void scan(std::string* out, int depth);
  [[noreturn]] void unexpected(const std::string& wanted) const;

  TextSource source_;
  std::string file_, piece_;
  std::size_t at_ = 0;
  std::uint64_t before_ = 0;  ///< total size of the chunks before `piece_`
};

}  // namespace stepcast

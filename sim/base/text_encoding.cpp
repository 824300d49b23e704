#include "sim/base/text_encoding.h"

#include <iconv.h>

#include <algorithm>
#include <boost/locale/utf.hpp>
#include <cerrno>
#include <cstdint>
#include <memory>
#include <utility>

#include "sim/base/error.h"
#include "sim/base/input/byte_stream.h"

namespace stepcast {
namespace {

constexpr std::string_view kUtf8Mark = "\xEF\xBB\xBF";

/// Returns the encoding that the byte order mark at the start of `head` declares, or null for
/// UTF-8.
const char* declared_encoding(std::string_view head, const std::string& file) {
  using namespace std::string_view_literals;
  if (head.starts_with("\xFF\xFE\0\0"sv) || head.starts_with("\0\0\xFE\xFF"sv)) return "UTF-32";
  if (head.starts_with("\xFF\xFE") || head.starts_with("\xFE\xFF")) return "UTF-16";
  const auto is_zero = [&](std::size_t at) { return head[at] == 0; };
  if (head.size() >= 4 && is_zero(0) != is_zero(1) && is_zero(0) == is_zero(2) &&
      is_zero(1) == is_zero(3))
    throw Error(
        ErrorKind::kInput,
        {{.file = file,
          .message =
              "has zero bytes, as UTF-16 without a byte order mark does; save it as UTF-8"}});
  return nullptr;
}

ByteStream decoded_stream(ByteStream bytes, const char* encoding) {
  iconv_t opened = iconv_open("UTF-8", encoding);
  if (reinterpret_cast<std::intptr_t>(opened) == -1)
    bytes.fail(std::string("is ") + encoding +
               ", which this system's iconv lacks; save it as UTF-8");
  const std::shared_ptr<void> decoder(opened, iconv_close);
  return {bytes.name(), [=](std::string& piece) mutable {
            const std::string_view units = bytes.peek(kPieceOfStream);
            if (units.empty()) return;
            piece.resize(2 * units.size());
            char *from = const_cast<char*>(units.data()), *to = piece.data();
            std::size_t unread = units.size(), space = piece.size();
            iconv(decoder.get(), &from, &unread, &to, &space);
            // A character that crosses the end of a full piece is decoded with the next one.
            if (unread > 0 && (errno != EINVAL || units.size() < kPieceOfStream))
              bytes.fail(std::string("is not valid ") + encoding + "; save it as UTF-8");
            bytes.consume(units.size() - unread);
            piece.resize(piece.size() - space);
          }};
}

/// Removes the byte order marks that concatenating files leaves at the starts of lines.
std::string without_inner_marks(std::string text) {
  constexpr std::string_view kMarkedLine = "\n\xEF\xBB\xBF";
  std::size_t kept = text.find(kMarkedLine);
  if (kept == std::string::npos) return text;
  for (std::size_t at = kept; at < text.size();) {
    const bool is_marked = std::string_view(text).substr(at).starts_with(kMarkedLine);
    text[kept++] = text[at];
    at += is_marked ? kMarkedLine.size() : 1;
  }
  text.resize(kept);
  return text;
}

/// Returns the end of the ECMA-48 escape sequence whose ESC precedes `at`. A sequence that is cut
/// off ends with its line.
std::size_t end_of_escape(std::string_view text, std::size_t at) {
  const auto is_in = [&](char first, char last) {
    return at < text.size() && text[at] >= first && text[at] <= last;
  };
  // A title or a link ends with BEL, or with another escape sequence, the string terminator.
  if (text.substr(at).starts_with(']')) {
    at = std::min(text.find_first_of("\a\x1b\n", at), text.size());
    return text.substr(at).starts_with('\a') ? at + 1 : at;
  }
  // Intermediate bytes precede the final byte, as in "ESC ( B". Only "ESC [" has parameters too.
  const bool has_parameters = text.substr(at).starts_with('[');
  if (has_parameters) ++at;
  while (is_in(' ', has_parameters ? '?' : '/')) ++at;
  return is_in('0', '~') ? at + 1 : at;
}

}  // namespace

std::string utf8_text(std::string bytes, const std::string& file) {
  if (const char* const encoding = declared_encoding(bytes, file)) {
    const ByteStream whole(file, [&](std::string& piece) { piece = std::exchange(bytes, ""); });
    bytes = std::string(decoded_stream(whole, encoding).peek(std::string::npos));
  }
  if (bytes.starts_with(kUtf8Mark)) bytes.erase(0, kUtf8Mark.size());
  return without_inner_marks(std::move(bytes));
}

ByteStream utf8_stream(ByteStream bytes) {
  if (const char* const encoding = declared_encoding(bytes.peek(4), bytes.name()))
    return decoded_stream(bytes, encoding);
  if (bytes.peek(kUtf8Mark.size()) == kUtf8Mark) bytes.consume(kUtf8Mark.size());
  return bytes;
}

std::string with_line_feeds(std::string text) {
  if (text.find('\r') == std::string::npos) return text;
  if (text.find('\n') == std::string::npos) std::ranges::replace(text, '\r', '\n');
  std::string plain;
  for (const char letter : text) {
    while (letter == '\n' && plain.ends_with('\r')) plain.pop_back();
    plain += letter;
  }
  return plain;
}

std::size_t utf8_length(std::string_view text) {
  namespace utf = boost::locale::utf;
  auto end = text.begin();
  const utf::code_point character = utf::utf_traits<char>::decode(end, text.end());
  return character == utf::illegal || character == utf::incomplete
             ? 0
             : static_cast<std::size_t>(end - text.begin());
}

bool continues_character(char byte) { return boost::locale::utf::utf_traits<char>::is_trail(byte); }

std::string cut_to_bytes(std::string_view text, std::size_t max_bytes, std::string_view ellipsis) {
  if (text.size() <= max_bytes) return std::string(text);
  while (max_bytes > 0 && continues_character(text[max_bytes])) --max_bytes;
  return std::string(text.substr(0, max_bytes)).append(ellipsis);
}

std::optional<std::size_t> first_invalid_utf8(std::string_view text) {
  for (std::size_t at = 0; at < text.size();) {
    const std::size_t length = (text[at] & 0x80) == 0 ? 1 : utf8_length(text.substr(at));
    if (length == 0) return at;
    at += length;
  }
  return std::nullopt;
}

std::string lower_case(std::string_view text) {
  std::string result(text);
  for (char& c : result)
    if (c >= 'A' && c <= 'Z') c = static_cast<char>(c | 0x20);
  return result;
}

std::string with_plain_spaces(std::string text) {
  constexpr std::string_view kNoBreakSpace = "\xC2\xA0";
  std::size_t kept = std::min(text.find(kNoBreakSpace), text.size());
  for (std::size_t at = kept; at < text.size(); ++at) {
    const bool is_space = text[at] == kNoBreakSpace[0] && text[at + 1] == kNoBreakSpace[1];
    text[kept++] = is_space ? ' ' : text[at];
    if (is_space) ++at;
  }
  text.resize(kept);
  return text;
}

std::string without_terminal_codes(std::string_view text) {
  std::string plain;
  plain.reserve(text.size());
  for (std::size_t at = 0; at < text.size();) {
    if (text[at] == '\x1b')
      at = end_of_escape(text, at + 1);
    else
      plain += text[at++];
  }
  return plain;
}

}  // namespace stepcast

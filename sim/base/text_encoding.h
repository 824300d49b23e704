// Converts text files to UTF-8. Notepad, Excel and PowerShell write byte order marks and UTF-16;
// code after utf8_text() sees only plain UTF-8.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>

namespace stepcast {

class ByteStream;

/// Returns `bytes` as UTF-8 without a byte order mark. UTF-16 and UTF-32 need
/// their mark. `file` names the text in messages. Throws Error(kInput) if it cannot be decoded.
std::string utf8_text(std::string bytes, const std::string& file);

/// Returns a stream that converts `bytes` to UTF-8 as utf8_text() does, and throws the same errors.
ByteStream utf8_stream(ByteStream bytes);

/// Normalizes line endings to LF by removing the CRs before each LF. If `text` has no LF at all,
/// each CR becomes an LF.
std::string with_line_feeds(std::string text);

/// Returns the length of the well-formed UTF-8 sequence at the start of `text`, or 0 if there is
/// none [The Unicode Standard 15, table 3-7].
std::size_t utf8_length(std::string_view text);

/// Returns whether `byte` continues a UTF-8 character instead of starting one.
bool continues_character(char byte);

/// Returns `text` if it has at most `max_bytes`. Otherwise returns the characters that fit into
/// `max_bytes`, followed by `ellipsis`.
std::string cut_to_bytes(std::string_view text, std::size_t max_bytes,
                         std::string_view ellipsis = "...");

/// Returns the offset of the first byte that is not valid UTF-8, as in files saved in a Windows
/// code page.
std::optional<std::size_t> first_invalid_utf8(std::string_view text);

/// Returns `text` with ASCII letters in lower case.
std::string lower_case(std::string_view text);

/// Replaces no-break spaces, which come with text copied from a web page, by plain ones.
std::string with_plain_spaces(std::string text);

/// Returns `text` without terminal escape sequences for color and underlining, such as ESC [4m.
std::string without_terminal_codes(std::string_view text);

}  // namespace stepcast

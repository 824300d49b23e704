// Whole files in and out. Reading never blocks on a pipe or follows an endless device; writing
// never leaves half a file behind under the final name.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace stepcast {

/// The bytes of a regular file. Throws Error: kIo when it can't be opened or read, or is a folder,
/// pipe or device; kInput when it holds more than `max_bytes`.
std::string read_file_bytes(const std::string& path, std::size_t max_bytes);

/// Returns the text of a file, in UTF-8 and with line feeds as line ends, however it is compressed,
/// archived or encoded. Throws as read_file_bytes(), InputFile and utf8_text() do.
std::string read_text_file(const std::string& path, std::size_t max_bytes);

/// Writes `text` with a ReplacingFile (file_pieces.h), so that readers see the old file or the new
/// one. Throws the errors of that class.
void write_text_file_atomically(const std::string& path, std::string_view text);

/// Returns `text` compressed as gzip. Equal text gives equal bytes (no time stamp inside).
std::string gzipped(std::string_view text);

/// Before long work whose result goes to `path`: throws as write_text_file_atomically() will, as
/// far as that can be told without writing. Nothing is created. Announces `path` as an output of
/// the command (input_guard.h).
void check_can_write(const std::string& path);

/// Throws Error(kIo) unless files can be created in `folder`, which may have to be created first.
void check_can_write_into(const std::string& folder);

}  // namespace stepcast

// The decoders of compressed files and archives. input_file.h chooses among them.
//
// gzip and tar need nothing at run time. The other formats are read by libarchive, which is loaded
// only when such a file is opened, because it brings ten more shared libraries.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "sim/base/input/byte_stream.h"

namespace stepcast {

/// Returns the next regular file of an archive, or nothing after the last. The stream's name is
/// "ARCHIVE/PATH", and the previous one must not be read any more.
using ArchiveMembers = std::function<std::optional<ByteStream>()>;

// The streams that the following functions return throw Error(kInput) if the data is truncated or
// corrupt.

ByteStream gzip_contents(ByteStream compressed);

bool is_tar(ByteStream& stream);
/// Reads the ustar, GNU and pax formats.
ArchiveMembers tar_members(ByteStream archive);

/// Returns the decompressed stream. `format` is "xz", "bzip2" or "zstd". Throws Error(kUnsupported)
/// if libarchive is not installed.
ByteStream libarchive_contents(ByteStream compressed, const std::string& format);
/// Reads a ZIP archive. Throws Error(kUnsupported) if libarchive is not installed.
ArchiveMembers zip_members(ByteStream archive);

}  // namespace stepcast

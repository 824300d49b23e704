// The decoders of compressed files and archives. input_file.h chooses among them.
//
// Support for gzip and tar is built in. The other formats are read by libarchive, which is loaded
// only when such a file is opened, because it depends on ten more shared libraries.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "sim/base/input/byte_stream.h"

namespace stepcast {

/// A callback that returns a stream for the next regular file of an archive, or nullopt after the
/// last file. The stream's name is "ARCHIVE/PATH". Each call invalidates the stream from the
/// previous call.
using ArchiveMembers = std::function<std::optional<ByteStream>()>;

// The streams that the following functions return throw Error(kInput) if the data is truncated or
// corrupt.

ByteStream gzip_contents(ByteStream compressed);

bool is_tar(ByteStream& stream);
/// Iterates over the files of a tar archive in ustar, GNU or pax format.
ArchiveMembers tar_members(ByteStream archive);

/// Returns the decompressed stream. `format` is "xz", "bzip2" or "zstd". Throws Error(kUnsupported)
/// if libarchive is not installed.
ByteStream libarchive_contents(ByteStream compressed, const std::string& format);
/// Reads a ZIP archive. Throws Error(kUnsupported) if libarchive is not installed.
ArchiveMembers zip_members(ByteStream archive);

}  // namespace stepcast

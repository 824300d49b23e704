// The decoders of compressed files and archives. input_file.h chooses among them.
#pragma once

#include <cstdint>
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

/// Decodes with zlib, which verifies the checksum that libarchive ignores.
ByteStream gzip_contents(ByteStream compressed);

/// kCompressed is xz, bzip2 or zstd. Its only member has the name of the input, and is absent if it
/// is empty.
enum class Container : std::uint8_t { kTar, kZip, kCompressed };
ArchiveMembers members_of(ByteStream input, Container container);

}  // namespace stepcast

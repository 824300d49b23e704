// Decodes PNG and JPEG files.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace stepcast {

struct RgbImage {
  std::int64_t height = 0, width = 0;
  std::vector<std::uint8_t> pixels = {};  ///< (height, width, 3), row-major
};

/// Reads an image, detecting the format from its first bytes. Throws Error: kIo if the file cannot
/// be read, kInput if it is not PNG or JPEG or has more than 100 million pixels, kUnsupported in a
/// build without the image libraries.
RgbImage read_image_file(const std::string& path);

}  // namespace stepcast

// PNG and JPEG files as pixels.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace stepcast {

struct RgbImage {
  std::int64_t height = 0, width = 0;
  std::vector<std::uint8_t> pixels = {};  ///< (height, width, 3), row-major
};

/// The file's first bytes say which format it has. Throws Error: kIo where it can't be read, kInput
/// where it is no such image or has more than 100 million pixels, kUnsupported in a build without
/// the libraries.
RgbImage read_image_file(const std::string& path);

}  // namespace stepcast

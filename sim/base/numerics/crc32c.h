// The CRC-32C (Castagnoli) checksum, which guards the records of TensorBoard's event files.
#pragma once

#include <bit>
#include <boost/crc.hpp>
#include <cstdint>
#include <string_view>

namespace stepcast {

inline std::uint32_t crc32c(std::string_view bytes) {
  boost::crc_optimal<32, 0x1EDC6F41, 0xFFFFFFFF, 0xFFFFFFFF, true, true> crc;
  crc.process_bytes(bytes.data(), bytes.size());
  return static_cast<std::uint32_t>(crc.checksum());
}

/// Returns TFRecord's masked CRC. It is rotated and offset, because a plain CRC is a weak check of
/// data that itself contains CRCs.
inline std::uint32_t masked_crc(std::string_view bytes) {
  return std::rotr(crc32c(bytes), 15) + 0xA282EAD8u;
}

}  // namespace stepcast

// Ways to send gradients smaller than they are, as a table. What a way runs and keeps is
// lowering/replicas/compressed_sum.cpp's.
#pragma once

#include <span>
#include <string_view>

#include "sim/plan/plan.h"

namespace stepcast {

/// A row of the table.
struct Compressor {
  std::string_view name;  ///< what gradient_compression.method says
  /// Every rank gets what all others send, so that bytes grow with the ranks; else sums travel.
  bool gathers = false;
  std::string_view description;
};

std::span<const Compressor> compressor_table();
/// Throws Error(kInput) listing the names that exist.
const Compressor& find_compressor(std::string_view name);

/// Bytes that a rank receives for each that a ring of fp32 sums brings it, among so many ranks:
/// above 1 the method can't pay. 1 without compression.
double traffic_beside_a_ring(const GradientCompression& compression, std::int64_t ranks);

}  // namespace stepcast

// The CPU kernels of kernels/shapes/adam_8bit.h.
#pragma once

#include <cstdint>

#include "kernels/cpu/compression.h"
#include "kernels/cpu/optimizer.h"
#include "kernels/shapes/adam_8bit.h"

namespace stepcast::cpu {

/// As adam(), which gets what the bytes stand for; what it leaves is rounded to the nearest. A
/// second moment above 0 does not become 0: the next step would divide by it.
void adam_8bit(const Adam& settings, const QuantizeShape& shape, const float* gradient,
               float* weights, const ByteMoments& moments);

}  // namespace stepcast::cpu

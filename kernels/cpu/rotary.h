// The CPU kernels of kernels/shapes/rotary.h.
#pragma once

#include <cstdint>

#include "kernels/shapes/rotary.h"

namespace stepcast::cpu {

/// y = x turned forward, or backward with `inverse`, which is the gradient of the former. y has the
/// shape and strides of x and may be x. The table must reach to the last position.
template <typename T>
void rotary(const RotaryShape& shape, const RotaryTable& table, bool inverse, const T* x, T* y);

}  // namespace stepcast::cpu

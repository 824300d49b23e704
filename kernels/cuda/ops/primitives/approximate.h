// Approximate exp2 and reciprocal on the GPU's special function units: one instruction each,
// whereas the exact functions take eight to twenty. Errors are a few fp32 ULPs, far below 16-bit
// precision. Subnormal results are flushed to 0.
#pragma once

#include <cmath>

#include "kernels/cuda/ops/primitives/launch.h"

namespace stepcast::cuda {

/// The constant log2(e), with which e^x is computed as exp2_approximate(x * kLog2E).
inline constexpr float kLog2E = 1.4426950409f;

#ifdef STEPCAST_EMULATED
inline float exp2_approximate(float x) { return std::exp2(x); }
inline float reciprocal_approximate(float x) { return 1 / x; }
#else
/// Returns 2^x within 2 ULPs [PTX ISA, ex2.approx.ftz.f32]; 0 for -infinity.
__device__ __forceinline__ float exp2_approximate(float x) {
  float result;
  asm("ex2.approx.ftz.f32 %0, %1;" : "=f"(result) : "f"(x));
  return result;
}
/// Returns 1 / x within 1 ULP [PTX ISA, rcp.approx.ftz.f32]; 0 for infinity.
__device__ __forceinline__ float reciprocal_approximate(float x) {
  float result;
  asm("rcp.approx.ftz.f32 %0, %1;" : "=f"(result) : "f"(x));
  return result;
}
#endif

}  // namespace stepcast::cuda

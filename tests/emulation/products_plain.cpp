// cuBLASLt's side of kernels/cuda/ops/libraries/products.h as plain loops over column-major
// matrices, straight from its documentation: D = epilogue(alpha * op(A) op(B) + beta * C).
#include <cmath>

#include "kernels/cuda/ops/fp8.h"
#include "kernels/cuda/ops/libraries/products.h"
#include "kernels/shapes/element.h"

namespace stepcast::cuda {
namespace {

double get(LtType type, const void* memory, std::int64_t at) {
  switch (type) {
    case LtType::kFp32:
      return static_cast<const float*>(memory)[at];
    case LtType::kFp16:
      return widened(static_cast<const Fp16*>(memory)[at]);
    case LtType::kBf16:
      return widened(static_cast<const Bf16*>(memory)[at]);
    case LtType::kE4m3:
      return from_fp8(Fp8::kE4m3, static_cast<const std::uint8_t*>(memory)[at]);
    case LtType::kE5m2:
      return from_fp8(Fp8::kE5m2, static_cast<const std::uint8_t*>(memory)[at]);
    case LtType::kE2m1: {
      constexpr double kMagnitudes[] = {0, 0.5, 1, 1.5, 2, 3, 4, 6};
      const int bits = static_cast<const std::uint8_t*>(memory)[at / 2] >> (at % 2 * 4);
      return (bits & 8) != 0 ? -kMagnitudes[bits & 7] : kMagnitudes[bits & 7];
    }
  }
  return 0;
}

void put(LtType type, void* memory, std::int64_t at, double value) {
  const auto rounded = static_cast<float>(value);
  if (type == LtType::kFp32) static_cast<float*>(memory)[at] = rounded;
  if (type == LtType::kFp16) store(static_cast<Fp16*>(memory)[at], rounded);
  if (type == LtType::kBf16) store(static_cast<Bf16*>(memory)[at], rounded);
}

/// Element (r, c) of op(matrix).
double element(const LtMatrix& m, const void* memory, std::int64_t matrix, std::int64_t r,
               std::int64_t c) {
  const std::int64_t at = m.transpose ? c + r * m.leading : r + c * m.leading;
  return get(m.type, memory, matrix * m.stride + at);
}

/// Returns the scale of element `l` along k in line `line` of an operand that is stored (k, lines).
double scale_of(const LtMatrix& m, const void* scales, std::int64_t line, std::int64_t l) {
  if (scales == nullptr) return 1;
  const auto* const floats = static_cast<const float*>(scales);
  const auto blocks_in_fours = [&](std::int64_t block) {
    return (m.rows + 4 * block - 1) / (4 * block);
  };
  // One-byte scales lie in tiles of 128 lines by 4 blocks.
  const auto tiled = [&](std::int64_t block) {
    const std::int64_t tile = line / 128 * blocks_in_fours(block) + l / block / 4;
    const std::int64_t at = tile * 512 + line % 32 * 16 + line % 128 / 32 * 4 + l / block % 4;
    return static_cast<const std::uint8_t*>(scales)[at];
  };
  switch (m.blocks) {
    case BlockScale::kNone:
      break;
    case BlockScale::kRow128:
      return floats[l / 128 * m.columns + line];
    case BlockScale::kTile128:
      return floats[line / 128 * 4 * blocks_in_fours(128) + l / 128];
    case BlockScale::kRow32E8m0:
      return std::ldexp(1.0, tiled(32) - 127);
    case BlockScale::kRow16E4m3:
      return from_fp8(Fp8::kE4m3, tiled(16));
  }
  return *floats;
}

double gelu(double x) {
  return 0.5 * x * (1 + std::tanh(std::sqrt(2 / M_PI) * (x + 0.044715 * x * x * x)));
}

}  // namespace

struct Products::State {};
Products::Products(DeviceContext& /*context*/) {}
Products::~Products() = default;

void Products::run(const LtArguments& g, const LtPointers& p) {
  const std::int64_t inner = g.a.transpose ? g.a.rows : g.a.columns;
  const bool biased = g.epilogue == Epilogue::kBias || g.epilogue == Epilogue::kBiasGelu;
  const bool curved = g.epilogue == Epilogue::kGelu || g.epilogue == Epilogue::kBiasGelu;
  for (std::int64_t matrix = 0; matrix < g.count; ++matrix)
    for (std::int64_t c = 0; c < g.c.columns; ++c)
      for (std::int64_t r = 0; r < g.c.rows; ++r) {
        double sum = 0;
        for (std::int64_t l = 0; l < inner; ++l)
          sum += element(g.a, p.a, matrix, r, l) * element(g.b, p.b, matrix, l, c) *
                 scale_of(g.a, p.scale_a, r, l) * scale_of(g.b, p.scale_b, c, l);
        const std::int64_t at = matrix * g.c.stride + r + c * g.c.leading;
        double value = p.alpha * sum;
        if (p.beta != 0) value += p.beta * get(g.c.type, p.c, at);
        if (biased) value += get(g.c.type, p.bias, r);
        if (g.keeps_before_gelu) put(g.c.type, p.before_gelu, at, value);
        put(g.c.type, p.c, at, curved ? gelu(value) : value);
      }
}

}  // namespace stepcast::cuda

// Activations of the MLP, with the bias of the linear layer before them, and SwiGLU.
#pragma once

#include <cstdint>

namespace stepcast {

enum class ActivationFunction : std::uint8_t {
  kGeluTanh,  ///< x/2 (1 + tanh(sqrt(2/pi) (x + 0.044715 x^3))): GPT-2 and -3, Megatron-LM
  kGeluErf,   ///< x/2 (1 + erf(x / sqrt 2)): BERT, PyTorch's default
  kRelu,
};

/// A matrix of activations. x, y and their gradients have the same shape and are dense unless a row
/// stride is given.
struct ActivationShape {
  ActivationFunction kind{};
  std::int64_t rows = 0;
  std::int64_t cols = 0;
};

/// Gate and value of a gated MLP are two (rows, cols) matrices, usually the halves of one
/// (rows, 2 * cols) result: then stride = 2 * cols and up = gate + cols.
struct SwigluShape {
  std::int64_t rows = 0;
  std::int64_t cols = 0;
  std::int64_t stride = 0;  ///< elements from row to row of gate, up and their gradients
};

}  // namespace stepcast

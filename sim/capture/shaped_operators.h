// Converts GEMM, fused attention and convolution operators to kernels, using their tensor shapes.
// The functions throw Error(kInput), without file and line, if the tensors are invalid for the
// operator.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "sim/capture/record.h"
#include "sim/compute/dims.h"

namespace stepcast {

struct ShapedOperator {
  enum class Form : std::uint8_t { kGemm, kGroupedGemm, kAttention, kConvolution };
  std::string_view names;  ///< space-separated operator names, in which * is a wildcard
  Form form{};
  /// The index of the main operand among the operator's inputs: a GEMM's left matrix, attention's
  /// queries, or a convolution's input.
  std::size_t first = 0;
  /// Returns the operator's work as device-independent kernels.
  std::vector<Kernel> (*kernels)(const RecordedOperator&, const RankHeader&, std::size_t first);
};

/// Returns the description of the operator `name`, such as "aten.addmm", or null if it is not a
/// GEMM, fused attention or convolution.
const ShapedOperator* find_shaped(std::string_view name);

/// Returns whether the scaled_dot_product_attention operator `op` has a dense mask or bias. `first`
/// is the index of its query input.
bool has_attention_mask(const RecordedOperator& op, std::size_t first);

/// A convolution or its backward pass. A transposed convolution is represented as the input
/// gradient (dgrad) of the ordinary convolution that `dims` describes.
struct RecordedConvolution {
  const RecordedTensor &input, &weight, &output;
  Dtype dtype{};  ///< the dtype in which it computes
  ConvolutionDims dims = {};
  std::vector<KernelKind> passes = {};
  bool has_bias = false;  ///< The operator adds a bias, or sums its gradient.
};

/// Describes the convolution that `op` runs. The result refers to the tensors of `op`.
RecordedConvolution convolution_of(const RecordedOperator& op, const RankHeader& header,
                                   std::size_t first);

/// Returns the kernel for one pass (forward, dgrad or wgrad) of a convolution. The kernel is a
/// plain GEMM if the filter size equals the stride, and there are no groups and no padding.
Kernel convolution_kernel(const RecordedOperator& op, KernelKind kind, Dtype dtype,
                          const ConvolutionDims& c);

}  // namespace stepcast

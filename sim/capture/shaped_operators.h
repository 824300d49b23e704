// The operators whose work follows from their shapes: GEMMs, fused attention and convolutions. The
// functions throw Error(kInput), without file and line, if the tensors are invalid for the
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
  /// The index of the input with the left matrix, the queries or the images.
  std::size_t first = 0;
  /// Returns the operator's work as device-independent kernels.
  std::vector<Kernel> (*kernels)(const RecordedOperator&, const RankHeader&, std::size_t first);
};

/// Returns the row for an operator such as "aten.addmm", or null.
const ShapedOperator* find_shaped(std::string_view name);

/// Returns whether an operator of SDPA, whose queries are input `first`, has a dense mask or bias.
bool has_attention_mask(const RecordedOperator& op, std::size_t first);

/// A convolution or its backward pass. A transposed convolution is represented as the input
/// gradient of the convolution `dims`.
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

/// Returns one pass of a convolution. It is a GEMM if the windows neither overlap nor leave gaps.
Kernel convolution_kernel(const RecordedOperator& op, KernelKind kind, Dtype dtype,
                          const ConvolutionDims& c);

}  // namespace stepcast

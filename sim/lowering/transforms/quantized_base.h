// QLoRA's frozen matrices, which are stored in 4 or 8 bits and dequantized for each GEMM [Dettmers
// et al. 2023].
#pragma once

#include "sim/lowering/step.h"

namespace stepcast {

/// Quantizes the frozen weight matrix of `op` for QLoRA: stores the matrix as packed bytes, and
/// makes the operator's GEMMs read a temporary dequantized 16-bit copy. Does nothing if
/// `step.adapters` does not quantize this matrix.
void quantize_base(const Step& step, OperatorGraph& graph, Operator& op);

}  // namespace stepcast

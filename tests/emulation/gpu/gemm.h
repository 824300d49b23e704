// cuBLASLt's matrix multiplication, after its documentation: D = epilogue(alpha * op(A) op(B) +
// beta * C), over column-major matrices, with D in the place of C.
#pragma once

#include "kernels/cuda/ops/libraries/products.h"

namespace stepcast::emulation {

/// Throws Fault(kInvalidCall) if the shapes violate a documented precondition.
void check_gemm_shapes(const cuda::LtArguments& gemm);

/// Returns whether cuBLASLt documents a kernel for these types and layouts on the emulated GPU.
bool has_gemm_kernel(const cuda::LtArguments& gemm);

/// Enqueues the GEMM, which overwrites `workspace_bytes` at `workspace`. Throws as
/// check_gemm_shapes(), and if a pointer is less aligned than `gemm` promises.
void enqueue_gemm(const cuda::LtArguments& gemm, const cuda::LtPointers& pointers,
                  StreamHandle stream, void* workspace = nullptr, std::size_t workspace_bytes = 0);

}  // namespace stepcast::emulation

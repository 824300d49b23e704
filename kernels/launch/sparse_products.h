// Launchers of GEMMs with 2:4 sparse weights (sparse_products.cpp).
#pragma once

#include "kernels/launch/launch.h"

namespace stepcast {

void cpu_prune_sparse(const Launch& launch);
void cpu_sparse_gemm_forward(const Launch& launch);
void cpu_sparse_gemm_dgrad(const Launch& launch);
void reference_sparse_gemm_forward(const Launch& launch);
void reference_sparse_gemm_dgrad(const Launch& launch);

}  // namespace stepcast

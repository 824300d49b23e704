// The kernels of kernels/cpu/ as launchers of programs, on fp32 and 16-bit elements; arithmetic and
// sums are fp32. Images and compression are fp32 alone: other types are an Error(kUnsupported).
//
// Results are overwritten, or added to where the operand says so: where a kernel can only do the
// one, its launcher clears the result first, or goes through scratch memory (cpu_results.h).
#pragma once

#include "kernels/launch/launch.h"

namespace stepcast {

LauncherTable cpu_launchers();

void cpu_gemm_forward(const Launch& launch);
void cpu_gemm_dgrad(const Launch& launch);
void cpu_gemm_wgrad(const Launch& launch);
void cpu_batched_gemm(const Launch& launch);
void cpu_attention_forward(const Launch& launch);
void cpu_attention_backward(const Launch& launch);
void cpu_softmax_forward(const Launch& launch);
void cpu_softmax_backward(const Launch& launch);
void cpu_layer_norm_forward(const Launch& launch);
void cpu_layer_norm_backward(const Launch& launch);
void cpu_rms_norm_forward(const Launch& launch);
void cpu_rms_norm_backward(const Launch& launch);
void cpu_embedding_forward(const Launch& launch);
void cpu_embedding_backward(const Launch& launch);
void cpu_cross_entropy_forward(const Launch& launch);
void cpu_cross_entropy_backward(const Launch& launch);
void cpu_adam(const Launch& launch);
void cpu_sgd(const Launch& launch);
void cpu_grad_norm(const Launch& launch);
void cpu_convolution_forward(const Launch& launch);
void cpu_convolution_dgrad(const Launch& launch);
void cpu_convolution_wgrad(const Launch& launch);
void cpu_batch_norm_forward(const Launch& launch);
void cpu_batch_norm_backward(const Launch& launch);
void cpu_max_pooling_forward(const Launch& launch);
void cpu_max_pooling_backward(const Launch& launch);
void cpu_average_pooling_forward(const Launch& launch);
void cpu_average_pooling_backward(const Launch& launch);
void cpu_top_k(const Launch& launch);
void cpu_add_sparse(const Launch& launch);
void cpu_quantize(const Launch& launch);
void cpu_dequantize(const Launch& launch);
void cpu_orthogonalize(const Launch& launch);
void cpu_route_forward(const Launch& launch);
void cpu_route_backward(const Launch& launch);
void cpu_permute_forward(const Launch& launch);
void cpu_permute_backward(const Launch& launch);
void cpu_unpermute_forward(const Launch& launch);
void cpu_unpermute_backward(const Launch& launch);
void cpu_pack_signs(const Launch& launch);
void cpu_unpack_signs(const Launch& launch);
void cpu_frozen_adam(const Launch& launch);
void cpu_adam_8bit(const Launch& launch);
void cpu_factor_sums(const Launch& launch);
void cpu_factor_direction(const Launch& launch);
void cpu_momentum(const Launch& launch);
void cpu_normalize(const Launch& launch);
void cpu_lamb_direction(const Launch& launch);
void cpu_lamb_apply(const Launch& launch);
void cpu_clip_gradient(const Launch& launch);
void cpu_divergence_forward(const Launch& launch);
void cpu_divergence_backward(const Launch& launch);
void cpu_preference_loss(const Launch& launch);
void cpu_prune_sparse(const Launch& launch);
void cpu_sparse_gemm_forward(const Launch& launch);
void cpu_sparse_gemm_dgrad(const Launch& launch);
void cpu_fake_quantize(const Launch& launch);

}  // namespace stepcast

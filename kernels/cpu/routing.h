// CPU kernels for MoE routing and token permutation (described in kernels/shapes/routing.h).
#pragma once

#include <cstdint>

#include "kernels/shapes/routing.h"

namespace stepcast::cpu {

/// Returns the number of floats of workspace that the MoE router's forward and backward kernels
/// need.
std::int64_t route_workspace(const RouteShape& shape);

/// Selects each token's top-k MoE experts from the router logits (tokens, experts). Writes
/// `weights` and `slots`, both (tokens, chosen): the routing weights, and the token's row indices
/// in the experts' input buffer. `bias` (experts), which may be null, is added to the scores for
/// expert selection but not to the weights. Without bias and expert groups, the largest logits are
/// chosen. Ties go to the lower expert index.
template <typename T>
void route_forward(const RouteShape& shape, const T* logits, const float* bias, float* weights,
                   std::int32_t* slots, float* workspace);

/// Overwrites dlogits (tokens, experts) with the gradient of the MoE router logits, given that of
/// the routing weights. No gradient flows through expert selection, or through the weight of a
/// token that an expert dropped.
template <typename T>
void route_backward(const RouteShape& shape, const T* logits, const float* bias,
                    const std::int32_t* slots, const float* dweights, T* dlogits, float* workspace);

/// Permutes tokens into the MoE experts' input buffer `rows` (rows, width): copies token t of x
/// (tokens, width) to row slots[t, j] for each chosen expert j, and zeroes unused rows. `token_of`
/// is a workspace of shape.rows integers.
template <typename T>
void permute_forward(const DispatchShape& shape, const T* x, const std::int32_t* slots, T* rows,
                     std::int32_t* token_of);

/// Computes the gradient of the MoE token permutation: sums the rows of `drows` that each token was
/// copied to. Overwrites dx (tokens, width), or accumulates into it if `add` is set. `sum` is a
/// workspace of `width` floats.
template <typename T>
void permute_backward(const DispatchShape& shape, const T* drows, const std::int32_t* slots, T* dx,
                      bool add, float* sum);

/// Combines the MoE experts' outputs `rows`: sums each token's outputs, scaled by its routing
/// weights. Overwrites y (tokens, width), or accumulates into it if `add` is set. `sum` is a
/// workspace of `width` floats.
template <typename T>
void unpermute_forward(const DispatchShape& shape, const T* rows, const std::int32_t* slots,
                       const float* weights, T* y, bool add, float* sum);

/// Computes the gradients of combining the MoE experts' outputs `rows`. drows (rows, width) gets
/// dy, permuted into expert order and scaled by the routing weights. dweights (tokens, chosen) gets
/// the dot product of dy and the expert's output, or 0 if the expert dropped the token. `slot_of`
/// is a workspace of shape.rows integers.
template <typename T>
void unpermute_backward(const DispatchShape& shape, const T* dy, const T* rows,
                        const std::int32_t* slots, const float* weights, T* drows, float* dweights,
                        std::int32_t* slot_of);

}  // namespace stepcast::cpu

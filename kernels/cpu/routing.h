// The CPU kernels of kernels/shapes/routing.h.
#pragma once

#include <cstdint>

#include "kernels/shapes/routing.h"

namespace stepcast::cpu {

/// Returns the size of the routing workspace in floats.
std::int64_t route_workspace(const RouteShape& shape);

/// Maps logits (tokens, experts) to weights and slots (tokens, chosen). `bias` (experts), which may
/// be null, is added to the scores for expert selection but not to the weights. Without bias and
/// groups, the largest logits are chosen. Ties go to the lower expert index.
template <typename T>
void route_forward(const RouteShape& shape, const T* logits, const float* bias, float* weights,
                   std::int32_t* slots, float* workspace);

/// Overwrites dlogits (tokens, experts). Expert selection has no gradient, and neither has the
/// weight of a dropped slot.
template <typename T>
void route_backward(const RouteShape& shape, const T* logits, const float* bias,
                    const std::int32_t* slots, const float* dweights, T* dlogits, float* workspace);

/// Copies token t of x (tokens, width) to row slots[t, j] of rows (rows, width); unused rows are
/// zeroed. `token_of` is a workspace of `rows` integers.
template <typename T>
void permute_forward(const DispatchShape& shape, const T* x, const std::int32_t* slots, T* rows,
                     std::int32_t* token_of);

/// Writes the sum of each token's rows to dx (tokens, width), or accumulates it if `add` is set.
/// `sum` is a workspace of `width` floats.
template <typename T>
void permute_backward(const DispatchShape& shape, const T* drows, const std::int32_t* slots, T* dx,
                      bool add, float* sum);

/// Writes the weighted sum of each token's rows to y (tokens, width), or accumulates it if `add` is
/// set. `sum` is a workspace of `width` floats.
template <typename T>
void unpermute_forward(const DispatchShape& shape, const T* rows, const std::int32_t* slots,
                       const float* weights, T* y, bool add, float* sum);

/// Computes drows (rows, width) as permute_forward of dy times the weights, and dweights (tokens,
/// chosen) as the dot product of dy and the row, or 0 for a dropped slot. `slot_of` is a workspace
/// of `rows` integers.
template <typename T>
void unpermute_backward(const DispatchShape& shape, const T* dy, const T* rows,
                        const std::int32_t* slots, const float* weights, T* drows, float* dweights,
                        std::int32_t* slot_of);

}  // namespace stepcast::cpu

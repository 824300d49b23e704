// The CPU kernels of kernels/shapes/routing.h.
#pragma once

#include <cstdint>

#include "kernels/shapes/routing.h"

namespace stepcast::cpu {

/// Floats that routing works with.
std::int64_t route_workspace(const RouteShape& shape);

/// logits (tokens, experts) -> weights, slots (tokens, chosen). A bias (experts), or null, is added
/// to the scores by which experts are chosen, and to no weight. Without one, and without groups,
/// the largest logits are chosen. Of equal experts the first comes first.
template <typename T>
void route_forward(const RouteShape& shape, const T* logits, const float* bias, float* weights,
                   std::int32_t* slots, float* workspace);

/// dlogits (tokens, experts) is overwritten. The choice itself has no gradient, and a dropped slot
/// none for its weight.
template <typename T>
void route_backward(const RouteShape& shape, const T* logits, const float* bias,
                    const std::int32_t* slots, const float* dweights, T* dlogits, float* workspace);

/// rows (rows, width): row slots[t, j] is token t of x (tokens, width), and rows that nobody takes
/// are zeros. `token_of` is a workspace of `rows` integers.
template <typename T>
void permute_forward(const DispatchShape& shape, const T* x, const std::int32_t* slots, T* rows,
                     std::int32_t* token_of);

/// dx (tokens, width): the sum of a token's rows, which with `add` is added to dx. `sum` is a
/// workspace of `width` floats.
template <typename T>
void permute_backward(const DispatchShape& shape, const T* drows, const std::int32_t* slots, T* dx,
                      bool add, float* sum);

/// y (tokens, width): the sum of a token's rows, each times its weight; `add` and `sum` as above.
template <typename T>
void unpermute_forward(const DispatchShape& shape, const T* rows, const std::int32_t* slots,
                       const float* weights, T* y, bool add, float* sum);

/// drows (rows, width) as permute_forward of dy times weights; dweights (tokens, chosen): dy times
/// the row, 0 for dropped ones. `slot_of` is a workspace of `rows` integers.
template <typename T>
void unpermute_backward(const DispatchShape& shape, const T* dy, const T* rows,
                        const std::int32_t* slots, const float* weights, T* drows, float* dweights,
                        std::int32_t* slot_of);

}  // namespace stepcast::cpu

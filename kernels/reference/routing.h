// Reference implementations of the MoE routing kernels (kernels/cpu/routing.h) as plain loops. T is
// float or double; arithmetic is double.
#pragma once

#include "kernels/cpu/routing.h"

namespace stepcast::reference {

template <typename T>
void route_forward(const RouteShape& shape, const T* logits, const T* bias, T* weights,
                   std::int32_t* slots);
template <typename T>
void route_backward(const RouteShape& shape, const T* logits, const T* bias,
                    const std::int32_t* slots, const T* dweights, T* dlogits);

template <typename T>
void permute_forward(const DispatchShape& shape, const T* x, const std::int32_t* slots, T* rows);
template <typename T>
void permute_backward(const DispatchShape& shape, const T* drows, const std::int32_t* slots, T* dx);
template <typename T>
void unpermute_forward(const DispatchShape& shape, const T* rows, const std::int32_t* slots,
                       const T* weights, T* y);
template <typename T>
void unpermute_backward(const DispatchShape& shape, const T* dy, const T* rows,
                        const std::int32_t* slots, const T* weights, T* drows, T* dweights);

}  // namespace stepcast::reference

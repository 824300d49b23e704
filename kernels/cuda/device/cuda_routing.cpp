// Launchers of MoE routing and token permutation.
#include "kernels/cuda/device/cuda_launchers.h"
#include "kernels/cuda/device/device_results.h"
#include "kernels/cuda/ops/routing.h"
#include "kernels/launch/launch_shapes.h"

namespace stepcast {
namespace {

/// Returns the router's expert-selection bias as an fp32 array. The bias is not trained, but is
/// stored in the dtype of the other weights, so a 16-bit bias is converted into scratch memory.
const float* bias_of(const Launch& launch) {
  const LiveOperand& bias = launch.operands[1];
  if (!bias || size_of(bias.dtype) == sizeof(float)) return elements<float>(bias);
  const std::int64_t count = bias.layout.elements();
  float* const wide = launch.device->scratch_floats(count, ScratchUse::kSecondResult);
  with_element_type(bias.dtype, [&]<typename T>() {
    cuda::copy({.rows = 1, .cols = count, .from_stride = count, .to_stride = count},
               static_cast<const T*>(elements<T>(bias)), wide, false, *launch.device);
  });
  return wide;
}

}  // namespace

void cuda_route_forward(const Launch& launch) {
  const LiveOperand &logits = launch.operands[0], &weights = launch.operands[2],
                    &slots = launch.operands[3];
  with_element_type(logits.dtype, [&]<typename T>() {
    cuda::route_forward<T>(route_shape(launch), elements<T>(logits), bias_of(launch),
                           fp32_elements(weights), slots.ids(), *launch.device);
  });
}

void cuda_route_backward(const Launch& launch) {
  const LiveOperand &logits = launch.operands[0], &slots = launch.operands[2],
                    &dweights = launch.operands[3];
  with_element_type(logits.dtype, [&]<typename T>() {
    const OverwrittenOnDevice<T> dlogits(launch.operands[4], *launch.device);
    cuda::route_backward<T>(route_shape(launch), elements<T>(logits), bias_of(launch), slots.ids(),
                            fp32_elements(dweights), dlogits.data(), *launch.device);
    dlogits.finish();
  });
}

void cuda_permute_forward(const Launch& launch) {
  const LiveOperand &x = launch.operands[0], &slots = launch.operands[1];
  with_element_type(x.dtype, [&]<typename T>() {
    const OverwrittenOnDevice<T> rows(launch.operands[2], *launch.device);
    cuda::permute_forward<T>(dispatch_shape(launch), elements<T>(x), slots.ids(), rows.data(),
                             *launch.device);
    rows.finish();
  });
}

void cuda_permute_backward(const Launch& launch) {
  const LiveOperand &drows = launch.operands[0], &slots = launch.operands[1],
                    &dx = launch.operands[2];
  with_element_type(drows.dtype, [&]<typename T>() {
    cuda::permute_backward<T>(dispatch_shape(launch), elements<T>(drows), slots.ids(),
                              elements_of_type<T>(dx, drows.dtype), dx.add, *launch.device);
  });
}

void cuda_unpermute_forward(const Launch& launch) {
  const LiveOperand &rows = launch.operands[0], &slots = launch.operands[1],
                    &weights = launch.operands[2], &y = launch.operands[3];
  with_element_type(rows.dtype, [&]<typename T>() {
    cuda::unpermute_forward<T>(dispatch_shape(launch), elements<T>(rows), slots.ids(),
                               fp32_elements(weights), elements_of_type<T>(y, rows.dtype), y.add,
                               *launch.device);
  });
}

void cuda_unpermute_backward(const Launch& launch) {
  const LiveOperand &dy = launch.operands[0], &rows = launch.operands[1],
                    &slots = launch.operands[2], &weights = launch.operands[3],
                    &drows = launch.operands[4], &dweights = launch.operands[5];
  STEPCAST_CHECK(!drows.add && !dweights.add, "gradients of dispatched rows are added to");
  with_element_type(dy.dtype, [&]<typename T>() {
    cuda::unpermute_backward<T>(dispatch_shape(launch), elements<T>(dy),
                                elements_of_type<T>(rows, dy.dtype), slots.ids(),
                                fp32_elements(weights), elements_of_type<T>(drows, dy.dtype),
                                fp32_elements(dweights), *launch.device);
  });
}

}  // namespace stepcast

// Translates PyTorch operators with recorded shapes into kernels of the catalog: GEMMs, fused
// attention, layer norms and cuDNN's convolutions. The positions of their arguments are those of
// ATen's native_functions.yaml.
#pragma once

#include <string_view>
#include <vector>

#include "sim/compute/kernels.h"
#include "sim/interop/kineto/trace_events.h"

namespace stepcast {

bool is_cataloged_operator(std::string_view name);

struct OperatorKernels {
  /// One kernel; the two gradients of a convolution, dgrad first; or none.
  std::vector<Kernel> kernels = {};
  /// The reason why `kernels` is empty; "" if the trace has no shapes for the operator.
  std::string_view left_out = {};
};

/// Returns the kernels of a cataloged operator. `backward` says whether autograd called it.
OperatorKernels kernels_of_operator(std::string_view name, const EventArguments& arguments,
                                    bool backward);

}  // namespace stepcast

// Translates PyTorch operators with recorded shapes into stepcast kernels. The supported
// ("cataloged") operators are GEMMs, fused attention, layer norms and cuDNN convolutions. Argument
// positions follow ATen's native_functions.yaml.
#pragma once

#include <string_view>
#include <vector>

#include "sim/apps/interop/kineto/trace_events.h"
#include "sim/compute/kernels.h"

namespace stepcast {

bool is_cataloged_operator(std::string_view name);

struct OperatorKernels {
  /// The operator's kernels, usually one. A convolution's backward pass may have two, dgrad and
  /// then wgrad. Empty if the call cannot be translated.
  std::vector<Kernel> kernels = {};
  /// Why the call could not be translated into kernels. No reason is given if the trace merely
  /// lacks the operator's shapes.
  std::string_view left_out = {};
};

/// Translates a call of the operator `name` into kernels. Requires is_cataloged_operator(name). Set
/// `backward` if the call is part of the backward pass.
OperatorKernels kernels_of_operator(std::string_view name, const EventArguments& arguments,
                                    bool backward);

}  // namespace stepcast

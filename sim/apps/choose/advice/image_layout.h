// Detects and changes the memory format (channels first or channels last) of the image tensors in a
// recorded step.
#pragma once

#include "sim/apps/choose/advice/editable_step.h"

namespace stepcast::advice {

/// Returns whether `op` is a 2D convolution none of whose tensors uses the channels_last memory
/// format.
bool is_channels_first(const EditableStep& step, const RecordedOperator& op);

/// Returns whether the step has a grouped convolution (groups > 1) with more than one input channel
/// per group. Depthwise convolutions do not count.
bool has_grouped_convolutions(const EditableStep& step);

/// Converts the weights of convolutions to channels_last, and propagates that format to the tensors
/// computed from them.
void use_channels_last(EditableStep& step);

}  // namespace stepcast::advice

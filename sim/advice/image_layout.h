// Detects and changes the memory format (channels first or channels last) of the image tensors in a
// recorded step.
#pragma once

#include "sim/advice/editable_step.h"

namespace stepcast::advice {

/// Returns whether `op` is a two-dimensional convolution without any tensor in channels last.
bool is_channels_first(const EditableStep& step, const RecordedOperator& op);

/// Returns whether the step has a convolution with groups of more than one channel.
bool has_grouped_convolutions(const EditableStep& step);

/// Converts the weights of convolutions to channels_last, and propagates that format to the tensors
/// computed from them.
void use_channels_last(EditableStep& step);

}  // namespace stepcast::advice

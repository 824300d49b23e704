// The memory format of images, which a user or Inductor may change.
#pragma once

#include "sim/advice/editable_step.h"

namespace stepcast::advice {

/// Returns whether `op` is a two-dimensional convolution without any tensor in channels last.
bool is_channels_first(const EditableStep& step, const RecordedOperator& op);

/// Returns whether the step has a convolution with groups of more than one channel.
bool has_grouped_convolutions(const EditableStep& step);

/// Converts the weights of convolutions to channels_last, and propagates that format to the
/// results.
void use_channels_last(EditableStep& step);

}  // namespace stepcast::advice

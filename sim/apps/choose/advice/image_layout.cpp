#include "sim/apps/choose/advice/image_layout.h"

#include <algorithm>
#include <map>

namespace stepcast::advice {

bool is_channels_first(const EditableStep& step, const RecordedOperator& op) {
  return step.kind(op) == OperatorKind::kConvolution && op.inputs[0].shape.size() == 4 &&
         std::ranges::count(op.inputs, TensorLayout::kChannelsLast, &RecordedTensor::layout) == 0;
}

bool has_grouped_convolutions(const EditableStep& step) {
  return std::ranges::any_of(step.operators(), [&](Position at) {
    const RecordedOperator& op = step.op(at);
    return step.kind(op) == OperatorKind::kConvolution && op.phase == Phase::kForward &&
           op.argument("groups", 1) > 1 && op.inputs[1].shape[1] > 1;
  });
}

void use_channels_last(EditableStep& step) {
  // With one channel or one pixel, channels_first and channels_last are the same layout.
  const auto has_two_formats = [](const RecordedTensor& tensor) {
    return tensor.shape.size() == 4 && tensor.layout == TensorLayout::kContiguous &&
           tensor.shape[1] > 1 && (tensor.shape[2] > 1 || tensor.shape[3] > 1);
  };
  // The operator outputs that were converted to channels_last: their shapes, by allocation ID.
  std::map<std::uint32_t, std::vector<std::int64_t>> converted;
  for (const Position at : step.operators()) {
    const RecordedOperator& op = step.op(at);
    const auto is_converted = [&](const RecordedTensor& tensor) {
      const auto known = converted.find(tensor.allocation);
      return has_two_formats(tensor) &&
             (step.holds(tensor, BufferCategory::kParameters) ||
              step.holds(tensor, BufferCategory::kGradients) ||
              (known != converted.end() && known->second == tensor.shape));
    };
    if (op.phase == Phase::kOptimizer || (op.phase == Phase::kForward && op.module == 0) ||
        step.kind(op) == OperatorKind::kAttention ||
        (step.kind(op) != OperatorKind::kConvolution &&
         std::ranges::none_of(op.inputs, is_converted)))
      continue;
    for (const RecordedTensor& output : op.outputs)
      if (has_two_formats(output)) converted[output.allocation] = output.shape;
    for_each_tensor(step.change(at), [&](RecordedTensor& tensor) {
      if (is_converted(tensor)) tensor.layout = TensorLayout::kChannelsLast;
    });
  }
}

}  // namespace stepcast::advice

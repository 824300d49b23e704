// Suggests channels_last if convolutions on tensor cores get NCHW tensors, which cuDNN transposes.

#include <algorithm>

#include "sim/apps/choose/advice/image_layout.h"
#include "sim/apps/choose/advice/rule.h"

namespace stepcast::advice {
namespace {

/// Returns whether the step has an operator that converts channels_last tensors back to NCHW:
/// GroupNorm, reflection padding or InstanceNorm. InstanceNorm is recorded as a batch norm over a
/// single sample.
bool converts_back(const EditableStep& step) {
  return std::ranges::any_of(step.operators(), [&](Position at) {
    const RecordedOperator& op = step.op(at);
    return step.is(op, "native_group_norm reflection_pad2d") ||
           (step.is(op, "*_batch_norm") && !op.inputs.empty() && op.inputs[0].shape.size() == 4 &&
            op.inputs[0].shape[0] == 1 && step.header().samples > 1);
  });
}

/// Converts the models before DDP wraps them, since it lays out its buckets like their weights.
void convert_models(Edit& edit, const EditableStep& step) {
  if (!named_model(step)) return;
  edit.sources.clear();
  std::string names;
  for (const std::size_t index : main_models(step)) {
    const ScriptName model = unwrapped_name(step.rank().sites.models[index]);
    if (model.name.empty()) continue;
    insert_code(edit, model.before, model.name + ".to(memory_format=torch.channels_last)");
    names += (names.empty() ? "`" : " and `") + model.name + "`";
  }
  edit.how = "Convert " + names + " before that line.";
}

std::optional<Finding> find_channels_last(const EditableStep& step, const Report&) {
  const auto is_transposed = [&](const RecordedOperator& op) {
    return is_channels_first(step, op) && (is_half(op.inputs[1]) || step.header().tf32_convolution);
  };
  // Skip compiled steps, because Inductor chooses the memory format itself.
  if (!step.has("convolution") || is_model_compiled(step) ||
      share_of_flops(step, is_transposed) < 0.25)
    return {};
  Finding finding{{.sources = placement_sources(step),
                   .change = "model.to(memory_format=torch.channels_last)",
                   .caveat = "Where view() then fails, use reshape().",
                   .numerics = Numerics::kRounding}};
  if (has_grouped_convolutions(step)) {
    finding.edit.how = "Time it first: grouped convolutions can become several times slower.";
  } else if (converts_back(step)) {
    finding.edit.how =
        "Time it first: GroupNorm, InstanceNorm and reflection padding convert the tensors back.";
  } else {
    convert_models(finding.edit, step);
    finding.rewrite = use_channels_last;
    finding.range = {0.3, 1.6};
  }
  return finding;
}

}  // namespace

Rule channels_last_rule() { return {.find = find_channels_last}; }

}  // namespace stepcast::advice

// Suggests pinned memory if large batches are copied to the GPU from pageable memory. Such copies
// are slower, because they go through a staging buffer.

#include "sim/apps/choose/advice/rule.h"

namespace stepcast::advice {
namespace {

std::optional<Finding> find_pin_memory(const EditableStep& step, const Report&) {
  constexpr double kLargeCopy = 1 << 20;
  std::vector<Position> copies;
  SourceWeights bytes;
  for (const Position at : step.operators())
    if (const RecordedOperator& op = step.op(at);
        op.module == 0 && op.phase == Phase::kForward && step.is(op, "host_to_device") &&
        op.argument("pinned", 1) == 0 && !op.outputs.empty() && op.outputs[0].bytes >= kLargeCopy) {
      copies.push_back(at);
      bytes[op.source] += op.outputs[0].bytes;
    }
  if (copies.empty()) return {};
  Edit edit{.sources = heaviest_first(step, bytes),
            .change = worded_for(step, {"copy the batch from pinned memory",
                                        "dataloader_pin_memory=True for the Trainer"}),
            .how =
                "The DataLoader needs pin_memory=True, and a torch.cat() or a cast, which "
                "unpins, must follow the copy."};
  if (training_library(step) == TrainingLibrary::kTrainer)
    set_keyword(edit, step, "TrainingArguments", "dataloader_pin_memory", "True");
  else
    set_keyword(edit, step, "DataLoader", "pin_memory", "True");
  return Finding{edit, [copies](EditableStep& edited) {
                   for (const Position at : copies)
                     for (auto& [key, values] : edited.change(at).arguments)
                       if (key == "pinned") values = {1};
                 }};
}

}  // namespace

Rule pin_memory_rule() { return {.find = find_pin_memory}; }

}  // namespace stepcast::advice

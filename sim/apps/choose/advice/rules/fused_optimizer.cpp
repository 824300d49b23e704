// Suggests a fused optimizer if Adam, AdamW or SGD passes over its state several times.
#include <algorithm>
#include <map>

#include "sim/apps/choose/advice/rule.h"
#include "sim/base/plain_text.h"
#include "sim/capture/sdpa_backend.h"

namespace stepcast::advice {
namespace {

struct Update {
  std::vector<Position> operators;
  bool is_adam = false;
};

bool has_optimizer(const EditableStep& step, std::string_view names) {
  const std::vector<RecordedOptimizer>& known = step.rank().sites.optimizers;
  return known.empty() || std::ranges::any_of(known, [&](const RecordedOptimizer& each) {
           return is_listed(each.name, names);
         });
}

/// Returns the optimizer.step() calls that consist only of operators used by PyTorch's unfused
/// Adam, AdamW or SGD.
std::vector<Update> unfused_updates(const EditableStep& step) {
  std::vector<Update> updates;
  const RecordedOperator* previous = nullptr;
  for (const Position at : step.operators()) {
    const RecordedOperator& op = step.op(at);
    if (op.phase == Phase::kOptimizer) {
      if (!previous || previous->phase != op.phase || previous->source != op.source)
        updates.emplace_back();
      updates.back().operators.push_back(at);
      updates.back().is_adam |= step.is(op, "*lerp");
    }
    previous = &op;
  }
  std::erase_if(updates, [&](const Update& update) {
    const char* const usual =
        update.is_adam ? "*add *mul *lerp *sqrt *div *maximum _to_copy" : "*add mul _foreach_mul";
    return !has_optimizer(
               step, update.is_adam ? "torch.optim.Adam torch.optim.AdamW" : "torch.optim.SGD") ||
           !std::ranges::all_of(update.operators, [&](Position at) {
             return step.is(step.op(at), usual) && !step.is(step.op(at), "sparse.*");
           });
  });
  return updates;
}

/// Removes the CPU's wait for GradScaler's check for infinities. A fused optimizer reads that flag
/// on the GPU.
void remove_wait_of_scaler(EditableStep& step, Position update) {
  for (Position at = update;
       at-- > 0 && !std::holds_alternative<RecordedOperator>(step.entries()[at]);)
    if (const auto* call = std::get_if<StreamCall>(&step.entries()[at]);
        call && call->kind == StreamCall::Kind::kSyncStream)
      return step.remove(at);
}

void fuse_update(EditableStep& step, const Update& update) {
  using enum BufferCategory;
  std::map<std::uint32_t, RecordedTensor> by_allocation;
  // Find how many bytes of each allocation the optimizer updates. An allocation may be a flat
  // buffer whose tensor views do not cover all of it. For each operator name, sum the bytes that it
  // reads from the allocation. At least one operator name reads each view exactly once, so the
  // smallest sum is the size in use.
  std::map<std::uint32_t, std::map<std::uint32_t, double>> bytes_by_name;
  for (const Position at : update.operators) {
    step.remove(at);
    for (const RecordedTensor& input : step.op(at).inputs)
      if (step.holds(input, kParameters) || step.holds(input, kGradients) ||
          step.holds(input, kOptimizerState)) {
        by_allocation.emplace(input.allocation, input);
        bytes_by_name[input.allocation][step.op(at).name] += input.bytes;
      }
  }
  std::vector<RecordedTensor> tensors;
  for (auto& [id, tensor] : by_allocation) {
    tensor.bytes = static_cast<double>(step.allocation(id).size.value());
    for (const auto& [name, bytes] : bytes_by_name[id])
      tensor.bytes = std::min(tensor.bytes, bytes);
    tensors.push_back(tensor);
  }
  std::ranges::stable_sort(tensors, {}, [&](const RecordedTensor& tensor) {
    return step.allocation(tensor.allocation).category;
  });
  const Position first = update.operators.front();
  RecordedOperator fused = step.new_operator(
      update.is_adam ? "aten._fused_adamw_" : "aten._fused_sgd_", step.op(first), tensors, tensors);
  fused.arguments = step.op(first).arguments;
  if (update.is_adam) {  // Fused Adam increments each weight's step counter on the device.
    const auto weights = std::ranges::count_if(
        tensors, [&](const RecordedTensor& tensor) { return step.holds(tensor, kParameters); });
    const std::vector counts(
        static_cast<std::size_t>(weights),
        step.new_tensor({.dtype = Dtype::kFp32, .is_floating = true, .shape = {}, .bytes = 4},
                        fused));
    fused.inputs.insert(fused.inputs.end(), counts.begin(), counts.end());
    if (weights > 0)
      step.insert_before(first, step.new_operator("aten._foreach_add_", fused, counts, counts));
  }
  step.insert_before(first, std::move(fused));
}

/// Adds the edit of an optimizer that a library builds. The script keeps that call, since the
/// library also chooses the parameter groups, such as one without weight decay.
void fuse_after_library(Edit& edit, const SourceLocation& source) {
  const std::string code =
      "for group in optimizer.param_groups: group.update(fused=True, foreach=False)";
  edit.change = "fused=True for " + source.library_name() + "'s optimizer";
  edit.how = source.library_name() +
             " builds the optimizer and its parameter groups, so keep that call. Add `" + code +
             "` after it.";
}

Edit fused_edit(const EditableStep& step, const Update& first) {
  Edit edit{.sources = {},
            .change = "fused=True for the optimizer",
            .caveat =
                "A weight, its gradient and its state must keep the same dtype and strides, or the "
                "kernel fails or mixes up their elements.",
            .numerics = Numerics::kRounding};
  if (capability_of(step.header()) > 0 && !step.is(step.op(first.operators[0]), "_foreach_*"))
    edit.how = "Remove any foreach=False.";
  for (const RecordedOptimizer& optimizer : step.rank().sites.optimizers) {
    if (!is_listed(optimizer.name, "torch.optim.Adam torch.optim.AdamW torch.optim.SGD")) continue;
    const SourceLocation& source = optimizer.source;
    edit.sources.push_back(source);
    if (source.has_path("transformers/trainer") && first.is_adam) {
      edit.change = "TrainingArguments(optim=\"adamw_torch_fused\")";
      set_keyword(edit, step, "TrainingArguments", "optim", "\"adamw_torch_fused\"");
      continue;
    }
    if (source.is_in_library())
      fuse_after_library(edit, source);
    else
      edit.change = optimizer.name + "(..., fused=True)";
    const std::string name = optimizer.name.substr(optimizer.name.rfind('.') + 1);
    edit.changes.push_back({"keyword", {}, {name, "fused", "True"}});
    edit.changes.push_back({"keyword", {}, {name, "foreach", "None"}});
  }
  return edit;
}

std::optional<Finding> find_fused_optimizer(const EditableStep& step, const Report&) {
  const std::vector<Update> updates = unfused_updates(step);
  if (updates.empty()) return {};
  Edit edit = fused_edit(step, updates[0]);
  // GradScaler leaves its check to an optimizer only if that was constructed as a fused one.
  const bool is_set_later =
      std::ranges::any_of(step.rank().sites.optimizers, [](const RecordedOptimizer& each) {
        return each.source.is_in_library() && !each.source.has_path("transformers/trainer");
      });
  // A check constructs it so, and would therefore measure another edit.
  if (is_set_later && step.has("_amp_foreach_*")) edit.changes.clear();
  return Finding{edit, [updates, is_set_later](EditableStep& edited) {
                   const bool has_scaler = edited.has("_amp_foreach_*") && !is_set_later;
                   for (const Update& update : updates) {
                     if (has_scaler) remove_wait_of_scaler(edited, update.operators.front());
                     fuse_update(edited, update);
                   }
                 }};
}

}  // namespace

Rule fused_optimizer_rule() { return {.find = find_fused_optimizer, .needs_gpu = false}; }

}  // namespace stepcast::advice

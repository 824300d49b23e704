// Suggests activation checkpointing if the activations of repeated blocks fill the memory. The
// rewrite follows torch.utils.checkpoint with use_reentrant=False, which stops recomputing at the
// last saved tensor.
#include <algorithm>
#include <map>
#include <set>

#include "sim/apps/choose/advice/dataflow.h"
#include "sim/apps/choose/advice/rule.h"

namespace stepcast::advice {
namespace {

struct BlockCall {
  std::string path;
  std::size_t model = 0;  ///< an index into EditSites::models
  std::vector<Position> operators = {};
  std::set<Position> backward = {};  ///< the operators that read the block's saved activations
  Position last_saved = 0;
};

void find_saved(const EditableStep& step, const Dataflow& flow, BlockCall& call) {
  for (const Position at : call.operators)
    for (const RecordedTensor& output : step.op(at).outputs) {
      if (!step.holds(output, BufferCategory::kActivations)) continue;
      const std::vector<Position> readers = flow.readers(at, output);
      if (std::ranges::any_of(readers, [&](Position reader) {
            return reader > call.operators.back() && is_forward(step.op(reader));
          }))
        continue;
      for (const Position reader : readers)
        if (step.op(reader).phase == Phase::kBackward) {
          call.backward.insert(reader);
          call.last_saved = at;
        }
    }
}

/// Returns the calls of the repeated modules, such as "layers.3", that are worth checkpointing.
/// `depth` selects their nesting level (see block_of()). A module must have at least two GEMMs or
/// convolutions: with only one, it saves just its input anyway, so checkpointing frees nothing.
/// The blocks of a frozen encoder or a teacher save nothing at all.
std::vector<BlockCall> block_calls(const EditableStep& step, int depth) {
  std::vector<std::string> blocks;
  for (const std::string& text : step.rank().memory.texts) blocks.push_back(block_of(text, depth));
  std::vector<BlockCall> calls(1);
  for (const Position at : step.operators()) {
    const RecordedOperator& op = step.op(at);
    const std::string& path = blocks[op.phase == Phase::kForward ? op.module : 0];
    if (path != calls.back().path)
      calls.push_back({path, static_cast<std::size_t>(op.argument("model", 0))});
    if (!path.empty() && !step.is(op, "fsdp.*")) calls.back().operators.push_back(at);
  }
  const Dataflow flow(step);
  for (BlockCall& call : calls) find_saved(step, flow, call);
  std::erase_if(calls, [&](const BlockCall& call) {
    return call.backward.empty() || std::ranges::count_if(call.operators, [&](Position at) {
                                      return uses_tensor_cores(step.kind(step.op(at)));
                                    }) < 2;
  });
  return calls;
}

class BlockRecomputer {
 public:
  BlockRecomputer(EditableStep& step, const BlockCall& call) : step_(step), call_(call) {}

  void run() && {
    for (const Position at : call_.operators)
      if (at <= call_.last_saved && step_.op(at).stream == step_.op(call_.last_saved).stream)
        repeat(at);
    for (const Position at : call_.backward)
      for (RecordedTensor& input : step_.change(at).inputs) use_recomputed(input);
  }

 private:
  void use_recomputed(RecordedTensor& tensor) const {
    if (const auto copy = copies_.find(tensor.allocation); copy != copies_.end())
      tensor.allocation = copy->second;
  }

  void repeat(Position at) {
    RecordedOperator op = step_.op(at);
    op.phase = Phase::kRecompute;
    if (step_.is(op, "_to_copy") && step_.kind(op) == OperatorKind::kFusable &&
        !op.inputs.empty() && step_.holds(op.inputs[0], BufferCategory::kParameters))
      keep_cached(op.outputs[0]);
    for (RecordedTensor& input : op.inputs) use_recomputed(input);
    for (RecordedTensor& output : op.outputs) {
      if (step_.holds(output, BufferCategory::kActivations) && !copies_.contains(output.allocation))
        copies_[output.allocation] = step_.new_tensor(output, op).allocation;
      use_recomputed(output);
    }
    step_.insert_before(*call_.backward.begin(), std::move(op));
  }

  /// Keeps `copy`, the 16-bit copy of a weight, allocated until the end of the forward pass, as
  /// autocast's weight cache does.
  void keep_cached(const RecordedTensor& copy) {
    if (forward_end_ == kNone)
      forward_end_ =
          *std::find_if(std::ranges::upper_bound(step_.operators(), call_.operators.back()),
                        step_.operators().end(),
                        [&](Position at) { return step_.op(at).phase == Phase::kBackward; });
    step_.insert_before(forward_end_, AllocatorCall{AllocatorCall::Kind::kFree, copy.allocation});
  }

  EditableStep& step_;
  const BlockCall& call_;
  Position forward_end_ = kNone;
  // Maps an activation's allocation to that of its recomputed copy.
  std::map<std::uint32_t, std::uint32_t> copies_;
};

/// Returns the largest named model that makes one of `calls`, or null.
const ModelSite* model_of_blocks(const EditableStep& step, const std::vector<BlockCall>& calls) {
  if (calls.empty()) return named_model(step);
  for (const std::size_t index : main_models(step))
    if (const ModelSite& model = step.rank().sites.models[index];
        !model.named.name.empty() && std::ranges::count(calls, index, &BlockCall::model) > 0)
      return &model;
  return nullptr;
}

bool are_transformers_blocks(const EditableStep& step, const std::vector<BlockCall>& calls) {
  if (calls.empty()) return runs_code_in(step, kTransformersModels);
  return std::ranges::any_of(calls, [&](const BlockCall& call) {
    return std::ranges::any_of(call.operators, [&](Position at) {
      return step.rank().location(step.op(at).source).has_path(kTransformersModels);
    });
  });
}

Edit checkpointing_edit(const EditableStep& step, const std::vector<BlockCall>& calls, int depth) {
  const bool is_transformers_model = are_transformers_blocks(step, calls);
  const std::string plain = is_transformers_model ? "model.gradient_checkpointing_enable()"
                                                  : "checkpoint(block, x, use_reentrant=False)";
  Edit edit{.sources = step.rank().sites.model_calls,
            .change = worded_for(step, {plain, "gradient_checkpointing=True for the Trainer"}),
            .caveat =
                "A block runs twice, and so do its hooks and other side effects. Its gradients are "
                "wrong if it draws random numbers outside PyTorch, or if its state changes before "
                "the backward pass.",
            .changes_collectives = true};
  const bool is_wrapped = is_transformers_model && wraps_transformers_model(step);
  if (is_wrapped) {
    edit.change = "gradient_checkpointing_enable()";
    edit.how = "Call it on the Transformers model that your forward() runs.";
  }
  if (step.has(kBatchNorms)) {
    edit.caveat += " A recomputed BatchNorm updates its running statistics twice.";
    edit.numerics = Numerics::kModel;
  }
  if (is_wrapped) return edit;
  if (edit.change != plain) {
    set_keyword(edit, step, "TrainingArguments", "gradient_checkpointing", "True");
    return edit;
  }
  if (!is_transformers_model)
    edit.how =
        "Call each block" +
        (calls.empty() ? "" : ", from " + calls.front().path + " to " + calls.back().path + ",") +
        " through torch.utils.checkpoint.";
  const ModelSite* const model = model_of_blocks(step, calls);
  if (!model || (!is_transformers_model && (depth > 1 || model->blocks.empty()))) return edit;
  const ScriptName inner = unwrapped_name(*model);
  edit.sources.clear();
  if (is_transformers_model) {
    insert_code(edit, inner.before,
                inner.name + ".gradient_checkpointing_enable({\"use_reentrant\": False})");
    return edit;
  }
  for (const BlockList& blocks : model->blocks)
    insert_code(edit, inner.before,
                "for block in " + inner.name + member_of(*model, blocks) +
                    ": block.forward = functools.partial(torch.utils.checkpoint.checkpoint, "
                    "block.forward, use_reentrant=False)");
  return edit;
}

std::optional<Finding> find_checkpointing(const EditableStep& step, const Report& report) {
  constexpr int kDeepest = 3;
  constexpr std::size_t kFewestBlocks = 2;
  if (std::ranges::any_of(step.operators(),
                          [&](Position at) { return step.op(at).phase == Phase::kRecompute; }))
    return {};
  for (int depth = 1; depth <= kDeepest; ++depth) {
    const std::vector<BlockCall> calls = block_calls(step, depth);
    std::set<std::string> paths;
    for (const BlockCall& call : calls) paths.insert(call.path);
    if (paths.size() < kFewestBlocks) continue;
    return Finding{checkpointing_edit(step, calls, depth), [calls](EditableStep& edited) {
                     for (const BlockCall& call : calls) BlockRecomputer(edited, call).run();
                   }};
  }
  // No repeated modules were found, for example because the capture of a compiled model has no
  // module paths. If activations fill at least a quarter of the memory, still suggest
  // checkpointing, but without simulating its effect.
  const PeakMemory& peak = report.memory[report.fullest_stage].peak;
  const Bytes activations = peak.at_peak[static_cast<std::size_t>(BufferCategory::kActivations)];
  if (activations / report.memory_capacity < 0.25) return {};
  return Finding{checkpointing_edit(step, {}, 1)};
}

}  // namespace

Rule checkpointing_rule() {
  return {.find = find_checkpointing, .stage = Stage::kMemory, .needs_gpu = false};
}

}  // namespace stepcast::advice

// Suggests torch.compile for a model that runs eagerly, or for its blocks under FSDP2. The gain is
// that of the modules that the edit names, and of no other code.
#include <algorithm>
#include <set>

#include "sim/apps/choose/advice/cpu_waits.h"
#include "sim/apps/choose/advice/fusion.h"
#include "sim/apps/choose/advice/image_layout.h"
#include "sim/apps/choose/advice/rule.h"
#include "sim/base/plain_text.h"

namespace stepcast::advice {
namespace {

/// The code that an edit compiles. An empty set stands for all models, or for all of their modules.
struct CompiledModules {
  std::set<std::int64_t> models = {};
  std::set<std::string> block_lists = {};
  bool only_blocks = false;

  bool operator()(const EditableStep& step, Position at) const {
    const RecordedOperator& op = step.op(at);
    const std::string& path = step.rank().text(op.module);
    if (op.phase == Phase::kRecompute && !only_blocks) return true;
    if (path.empty() || path.ends_with("Loss") || step.is(op, "fsdp.*")) return false;
    if (op.phase == Phase::kForward && !models.empty() && !models.contains(op.argument("model", 0)))
      return false;
    if (!only_blocks) return true;
    if (block_lists.empty()) return !block_of(path, 1).empty();
    return std::ranges::any_of(block_lists, [&](const std::string& list) {
      return list.empty() || path.starts_with(list + ".");
    });
  }
};

/// Module.compile() changes a module in place. Unlike torch.compile(module), it keeps the keys of
/// the state dict, and leaves no uncompiled or unwrapped module that could be called by mistake.
std::string compile_code(const std::string& module, bool compiles_forward) {
  return compiles_forward ? module + ".forward = torch.compile(" + module + ".forward)"
                          : module + ".compile()";
}

/// Returns whether the CPU reads a value inside a checkpointed block. Dynamo breaks its graph
/// there, and then gives up the whole checkpoint, so only the code inside the checkpoint can be
/// compiled.
bool breaks_graph_in_checkpoint(const EditableStep& step) {
  Phase phase = Phase::kForward;
  for (const StepEntry& entry : step.entries()) {
    if (const auto* op = std::get_if<RecordedOperator>(&entry))
      phase = step.is(*op, "host_to_device") ? Phase::kOther : op->phase;
    if (const auto* call = std::get_if<StreamCall>(&entry);
        call && call->kind == StreamCall::Kind::kSyncStream && phase == Phase::kRecompute)
      return true;
  }
  return false;
}

/// Adds the statements that compile the named models to `edit`, and returns them.
std::vector<std::string> add_statements(Edit& edit, CompiledModules& compiled,
                                        const EditableStep& step, bool breaks_checkpoint) {
  std::vector<std::string> statements;
  const std::string block =
      breaks_checkpoint ? "getattr(block, \"_checkpoint_wrapped_module\", block)" : "block";
  for (const std::size_t index : main_models(step)) {
    const ModelSite& model = step.rank().sites.models[index];
    const std::size_t first = statements.size();
    if (compiled.only_blocks) {
      for (const BlockList& blocks : model.blocks) {
        statements.push_back("for block in " + blocks.name + ": " +
                             compile_code(block, blocks.compiles_forward));
        compiled.block_lists.insert(blocks.path);
      }
    } else if (!model.named.name.empty()) {
      statements.push_back(compile_code(model.compiles_forward ? model.unwrapped : model.named.name,
                                        model.compiles_forward));
    }
    for (std::size_t i = first; i < statements.size(); ++i) {
      insert_code(edit, model.named.before, statements[i]);
      compiled.models.insert(static_cast<std::int64_t>(index));
    }
  }
  return statements;
}

/// Words the edit for `statements`. `change` replaces the usual summary, unless it is empty.
void word_statements(Edit& edit, const std::vector<std::string>& statements, std::string change) {
  constexpr std::size_t kLongestChange = 44;
  const bool is_short =
      change.empty() && statements.size() == 1 && statements[0].size() <= kLongestChange;
  if (change.empty())
    change = is_short ? statements[0] : "compile " + counted(std::ssize(statements), "module");
  edit.change = std::move(change);
  std::string code;
  for (const std::string& statement : statements)
    code += (code.empty() ? "`" : " and `") + statement + "`";
  edit.how = "Insert " + (is_short ? "it" : code) +
             " before the line that starts the training, after any wrapper such as DDP.";
}

/// Words the edit for a record that has no name for the model.
void word_without_names(Edit& edit, const EditableStep& step, bool only_blocks) {
  const std::string plain = only_blocks ? "block.compile() for each block" : "model.compile()";
  edit.sources = step.rank().sites.model_calls;
  edit.change = worded_for(step, {.plain = plain,
                                  .trainer = "TrainingArguments(torch_compile=True)",
                                  .accelerate = "Accelerator(dynamo_backend=\"inductor\")"});
  if (edit.change == plain)
    edit.how = "Do so once for each model that is called there, after any wrapper such as DDP.";
  else if (training_library(step) == TrainingLibrary::kTrainer)
    set_keyword(edit, step, "TrainingArguments", "torch_compile", "True");
}

void keep_original_parameters(Edit& edit, const EditableStep& step) {
  Edit keyword{.sources = {}, .change = ""};
  set_keyword(keyword, step, "FullyShardedDataParallel", "use_orig_params", "True");
  edit.how += " Pass use_orig_params=True to FSDP, without which Dynamo skips its modules." +
              (keyword.how.empty() ? "" : " " + keyword.how);
  edit.caveat +=
      " The optimizer then sees the weights' own names, so check any parameter groups that depend "
      "on them.";
  edit.sources.insert(edit.sources.end(), keyword.sources.begin(), keyword.sources.end());
  if (keyword.changes.empty()) edit.changes.clear();
  if (!edit.changes.empty())
    edit.changes.insert(edit.changes.end(), keyword.changes.begin(), keyword.changes.end());
}

/// With dynamic shapes, Inductor of PyTorch 2.10 can generate an invalid slice of the workspace for
/// its fused row and column reductions, and the second step then fails.
void avoid_mixed_reductions(Edit& edit, const EditableStep& step) {
  if (!step.header().torch.starts_with("2.10.") || !step.header().has_warning("steps_differ"))
    return;
  const std::string code = "torch._inductor.config.triton.mix_order_reduction = False";
  const SourceLocation before = edit.changes.front().lines.front();
  insert_code(edit, before, code);
  edit.how += " Also import torch._inductor.config and set `" + code +
              "`, since that fusion can crash PyTorch 2.10 when shapes vary.";
}

std::optional<Finding> find_compile(const EditableStep& step, const Report&) {
  // Skip steps that are already compiled or cannot be: Dynamo does not trace recurrent layers or
  // sparse tensors, and breaks its graph at each SyncBatchNorm.
  if (is_model_compiled(step) || !can_compile(step) ||
      step.has("batch_norm_stats sparse.*mm _thnn_fused_* _cudnn_rnn mkldnn_rnn_layer"))
    return {};
  const ModelSite* const model = named_model(step);
  if (model && model->takes_arrays)
    return Finding{{.sources = step.rank().sites.model_calls,
                    .change = "pass tensors to the model, and then compile it",
                    .how = "It gets NumPy arrays, on whose conversion torch.compile can fail.",
                    .caveat = kCompilerRisks,
                    .numerics = Numerics::kRounding}};
  const bool breaks_checkpoint = breaks_graph_in_checkpoint(step);
  CompiledModules compiled{.only_blocks = (step.has("fsdp.*") || breaks_checkpoint) &&
                                          !(model && model->blocks.empty())};
  Edit edit{.sources = {}, .change = "", .caveat = kCompilerRisks, .numerics = Numerics::kRounding};
  const bool has_flat_parameters = model && model->has_flat_parameters;
  const std::vector<std::string> statements =
      add_statements(edit, compiled, step, breaks_checkpoint);
  if (statements.empty())
    word_without_names(edit, step, compiled.only_blocks);
  else
    word_statements(edit, statements,
                    has_flat_parameters    ? "use_orig_params=True, and compile"
                    : compiled.only_blocks ? "compile each block"
                                           : "");
  const bool reads_values = breaks_checkpoint || last_read_in_model(step) != kNone;
  if (!edit.how.empty()) edit.how += " ";
  edit.how +=
      breaks_checkpoint
          ? "The blocks read values from the GPU, which breaks their graphs, so time it first."
      : reads_values
          ? "The model reads values from the GPU, which breaks its graph, so time it first."
          : "Graph breaks and varying shapes gain less, or even lose.";
  if (model && model->compiles_forward)
    edit.caveat += " A copy of the model, as for an EMA, runs the original's forward().";
  if (has_flat_parameters) keep_original_parameters(edit, step);
  if (!edit.changes.empty() && !statements.empty()) avoid_mixed_reductions(edit, step);
  // A capture of the compiled model would not show the recompilations that real values cause.
  if (reads_values && !breaks_checkpoint) edit.changes.clear();
  if (reads_values) return Finding{edit};
  return Finding{edit,
                 [compiled](EditableStep& edited) {
                   if (!has_grouped_convolutions(edited)) use_channels_last(edited);
                   compile_operators(edited, compiled);
                 },
                 {0.5, 1.5}};
}

}  // namespace

/// Returns the rule that suggests torch.compile. It applies only to GPUs: on a CPU core, compiled
/// steps were measured to be slower than eager ones.
Rule compile_rule() { return {.find = find_compile, .stage = Stage::kCompiler}; }

}  // namespace stepcast::advice

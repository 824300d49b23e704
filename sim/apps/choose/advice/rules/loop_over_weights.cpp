// Detects a Python loop that launches kernels for each weight, as for an EMA or a gradient norm.
#include <algorithm>
#include <map>
#include <set>
#include <tuple>

#include "sim/apps/choose/advice/cpu_waits.h"
#include "sim/apps/choose/advice/rule.h"
#include "sim/base/plain_text.h"

namespace stepcast::advice {
namespace {

constexpr std::size_t kFewestWeights = 16;
constexpr std::string_view kHaveForeach =
    "add sub mul div lerp addcmul addcdiv copy zero sqrt rsqrt pow abs neg sign reciprocal maximum "
    "minimum clamp clamp_min clamp_max linalg_vector_norm";

using WeightLoop = std::vector<Position>;

/// Returns the operator sequences that look like a Python loop over the weights. Their operators
/// run outside the model and read weights, gradients, optimizer state, or tensors computed from
/// these.
std::vector<WeightLoop> weight_loops(const EditableStep& step) {
  const SourceWeights waiting = frequent_waits(step, WaitCause::kRead).by_source;
  // Search the optimizer phase only if the script has a custom optimizer, since PyTorch's
  // optimizers already have a `foreach` option.
  const bool has_own_optimizer = std::ranges::any_of(
      step.rank().sites.optimizers,
      [](const RecordedOptimizer& each) { return !each.name.starts_with("torch."); });
  std::vector<WeightLoop> loops;
  WeightLoop loop;
  std::set<std::uint32_t> weights, derived;
  const auto finish = [&] {
    if (weights.size() >= kFewestWeights && loop.size() >= kFewestWeights) loops.push_back(loop);
    loop.clear();
    weights.clear();
    derived.clear();
  };
  for (const Position at : step.operators()) {
    const RecordedOperator& op = step.op(at);
    const bool is_outside =
        op.phase == Phase::kOptimizer ? has_own_optimizer : op.phase == Phase::kForward;
    if (!is_outside || op.module != 0 || step.kind(op) < OperatorKind::kEmpty) {
      finish();
      continue;
    }
    if (!step.is(op, kHaveForeach) || waiting.contains(op.source) || is_in_library(step, op.source))
      continue;
    bool belongs = false;
    for (const RecordedTensor& input : op.inputs) {
      if (input.allocation == kNone || input.shape.empty()) continue;
      if (step.allocation(input.allocation).category <= BufferCategory::kOptimizerState)
        weights.insert(input.allocation);
      belongs |= weights.contains(input.allocation) || derived.contains(input.allocation);
    }
    if (!belongs) continue;
    loop.push_back(at);
    derived.insert(op.outputs[0].allocation);
  }
  finish();
  return loops;
}

/// Replaces a Python loop over weights with torch._foreach_* calls. Operators become one call if
/// they have the same source line, the same name, and an equally long chain of operators that they
/// depend on within the loop.
void use_foreach(EditableStep& step, const WeightLoop& loop) {
  // For each allocation, the length of the longest chain of the loop's operators that produces it.
  std::map<std::uint32_t, int> depths;
  std::map<std::tuple<int, std::uint32_t, std::uint32_t>, std::vector<Position>> calls;
  for (const Position at : loop) {
    const RecordedOperator& op = step.op(at);
    int depth = 0;
    for (const RecordedTensor& input : op.inputs) depth = std::max(depth, depths[input.allocation]);
    depths[op.outputs[0].allocation] = depth + 1;
    calls[{depth, op.source, op.name}].push_back(at);
  }
  for (const auto& [key, members] : calls) {
    const RecordedOperator& first = step.op(members.front());
    const std::string name(step.is(first, "linalg_vector_norm") ? "norm" : step.name(first));
    RecordedOperator call =
        step.new_operator("aten._foreach_" + name + (is_in_place(first) ? "_" : ""), first, {}, {});
    for (const Position at : members) {
      call.inputs.insert(call.inputs.end(), step.op(at).inputs.begin(), step.op(at).inputs.end());
      call.outputs.push_back(step.op(at).outputs[0]);
      step.remove(at);
    }
    step.insert_before(loop.front(), std::move(call));
  }
}

std::optional<Finding> find_loop_over_weights(const EditableStep& step, const Report&) {
  const std::vector<WeightLoop> loops = weight_loops(step);
  if (loops.empty()) return {};
  SourceWeights counts;
  std::int64_t kernels = 0;
  for (const WeightLoop& loop : loops) {
    kernels += std::ssize(loop);
    for (const Position at : loop) ++counts[step.op(at).source];
  }
  Edit edit{
      .sources = heaviest_first(step, counts),
      .change = "torch._foreach_* instead of " + counted(kernels, "kernel"),
      .how = "Pass all weights as lists, as to torch._foreach_lerp_() or torch._foreach_norm().",
      .caveat = "Made by hand, it updates tied tensors in another order.",
      .numerics = Numerics::kRounding};
  if (!edit.sources.empty()) {  // A patch covers the file with most of the kernels.
    ScriptChange& change = edit.changes.emplace_back(ScriptChange{kUseForeach, edit.sources});
    std::erase_if(change.lines, [&](const SourceLocation& source) {
      return source.file != edit.sources[0].file;
    });
  }
  return Finding{edit, [loops](EditableStep& edited) {
                   for (const WeightLoop& loop : loops) use_foreach(edited, loop);
                 }};
}

}  // namespace

Rule loop_over_weights_rule() { return {.find = find_loop_over_weights}; }

}  // namespace stepcast::advice

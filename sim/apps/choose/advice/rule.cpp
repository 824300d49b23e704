#include "sim/apps/choose/advice/rule.h"

#include <algorithm>

#include "sim/capture/recorded_kernels.h"
#include "sim/capture/sdpa_backend.h"

namespace stepcast::advice {

#define STEPCAST_RULE(name) Rule name##_rule();
#include "advice_rules.inc"
#undef STEPCAST_RULE

const std::vector<Rule>& rules() {
  static const std::vector<Rule> all = [] {
    std::vector<Rule> listed;
#define STEPCAST_RULE(file) listed.emplace_back(file##_rule()).name = #file;
#include "advice_rules.inc"
#undef STEPCAST_RULE
    return listed;
  }();
  return all;
}

bool runs_code_in(const EditableStep& step, std::string_view part) {
  const auto has_part = [&](const std::string& text) {
    return text.find(part) != std::string::npos;
  };
  return std::ranges::any_of(step.rank().memory.texts, has_part) ||
         std::ranges::any_of(step.rank().sites.model_calls, has_part, &SourceLocation::text);
}

bool is_in_library(const EditableStep& step, std::uint32_t source) {
  return step.rank().location(source).is_in_library();
}

bool can_compile(const EditableStep& step) {
  return capability_of(step.header()) >= 70 && !step.header().has_double_backward &&
         !step.header().has_warning("compiled_nothing");
}

bool is_model_compiled(const EditableStep& step) {
  bool follows_compiled = false;
  for (const Position at : step.operators()) {
    const OperatorKind kind = step.kind(step.op(at));
    if (!is_forward(step.op(at))) follows_compiled = false;
    if (follows_compiled && uses_tensor_cores(kind)) return true;
    follows_compiled |= kind == OperatorKind::kCompiled && step.op(at).phase == Phase::kForward;
  }
  return false;
}

std::vector<SourceLocation> heaviest_first(const EditableStep& step, const SourceWeights& weights) {
  std::vector<std::pair<std::uint32_t, double>> sorted(weights.begin(), weights.end());
  std::ranges::stable_sort(sorted, std::greater<>(), &std::pair<std::uint32_t, double>::second);
  std::vector<SourceLocation> sources;
  for (const auto& [source, weight] : sorted)
    if (source != 0) sources.push_back(step.rank().location(source));
  return sources;
}

std::vector<SourceLocation> placement_sources(const EditableStep& step) {
  SourceWeights bytes;
  for (std::uint32_t id = 0; id < step.num_allocations(); ++id)
    if (const Allocation& weight = step.allocation(id);
        step.predates_step(id) && weight.category == BufferCategory::kParameters &&
        weight.module != 0)
      bytes[weight.source] += static_cast<double>(weight.size.value());
  double most = 0;
  for (const auto& line : bytes) most = std::max(most, line.second);
  std::erase_if(bytes, [&](const auto& line) { return line.second < 0.1 * most; });
  return heaviest_first(step, bytes);
}

double share_of_flops(const EditableStep& step,
                      const std::function<bool(const RecordedOperator&)>& counts) {
  const TimedOperators none;
  RecordedKernels kernels(step.rank(), none);
  double all = 0, counted = 0;
  for (const Position at : step.operators()) {
    const RecordedOperator& op = step.op(at);
    if (op.phase != Phase::kForward || step.kind(op) >= OperatorKind::kEmpty) continue;
    for (const Kernel& kernel : kernels.of(op)) {
      all += flops_of(kernel).value();
      if (uses_tensor_cores(step.kind(op)) && counts(op)) counted += flops_of(kernel).value();
    }
  }
  return all > 0 ? counted / all : 0;
}

std::vector<std::pair<const RecordedTransfer*, std::string>> weight_gathers(
    const EditableStep& step) {
  std::vector<std::pair<const RecordedTransfer*, std::string>> gathers;
  std::uint32_t module = 0;
  for (auto entry = step.entries().rbegin(); entry != step.entries().rend(); ++entry) {
    if (const auto* op = std::get_if<RecordedOperator>(&*entry)) module = op->module;
    const auto* const gather = std::get_if<RecordedTransfer>(&*entry);
    if (gather && module != 0 && gather->kind == CollectiveKind::kAllGather &&
        step.rank().groups[gather->group].role == GroupRole::kData)
      gathers.emplace_back(gather, step.rank().text(module));
  }
  return gathers;
}

Bytes model_state(const EditableStep& step) {
  Bytes state(0);
  for (std::uint32_t id = 0; id < step.num_allocations(); ++id)
    if (step.outlives_step(id) && step.allocation(id).category != BufferCategory::kActivations)
      state += step.allocation(id).size;
  return state;
}

}  // namespace stepcast::advice

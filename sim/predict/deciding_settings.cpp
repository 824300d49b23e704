#include "sim/predict/deciding_settings.h"

#include <algorithm>
#include <memory>
#include <optional>

#include "sim/frameworks/framework_rules.h"
#include "sim/plan/expert_load.h"

namespace stepcast {
namespace {

/// Returns the scenario without cached transposes of frozen FP8 weights, if it leaves that open.
std::optional<Scenario> without_transpose_cache(const Scenario& scenario) {
  const Training& training = scenario.training;
  if (!training.formats.low_precision_gather || training.formats.transpose_cache ||
      !training.adapters)
    return {};
  Scenario other = scenario;
  other.training.formats.transpose_cache = false;
  return other;
}

/// Returns the scenario with an untrained router, if it drops tokens and states no routing.
std::optional<Scenario> with_dropped_tokens(const Scenario& scenario) {
  const ExpertPlan& experts = scenario.plan.experts;
  const ExpertLoad* const load = scenario.training.expert_load.get();
  if (experts.capacity_factor == 0 || experts.pads || (load && !load->is_default)) return {};
  Scenario other = scenario;
  other.training.expert_load = routed_as(ExpertLoad::Router::kFirstSteps);
  return other;
}

/// Returns the scenario with `defer_grad_sync` set, if that reverses FSDP's default for it.
template <bool kDefers>
std::optional<Scenario> with_deferred_sync(const Scenario& scenario) {
  const Plan& plan = scenario.plan;
  const bool accumulates = scenario.training.global_batch_size > plan.dp * plan.micro_batch_size;
  if (!scenario.traits.fsdp2 || plan.zero_stage != 3 || plan.pp > 1 || plan.sharers() == 1 ||
      !accumulates || plan.replicas.defer_grad_sync || scenario.traits.defer_grad_sync == kDefers)
    return {};
  // Only the user's own loop may call no_sync although its stack does not.
  if (kDefers && scenario.software.framework != Framework::kAny) return {};
  Scenario other = scenario;
  other.plan.replicas.defer_grad_sync = kDefers;
  return other;
}

std::optional<Scenario> with_half_gradients(const Scenario& scenario) {
  const Training& training = scenario.training;
  if (!scenario.traits.megatron_core || training.formats.gradients ||
      !scenario.traits.fp32_gradients || training.precision == Dtype::kFp16 ||
      size_of(training.precision) == 4)
    return {};
  Scenario other = scenario;
  other.training.formats.gradients = StateDtype::kBf16;
  return other;
}

std::optional<Scenario> with_low_precision_weights(const Scenario& scenario) {
  const Training& training = scenario.training;
  if (!scenario.traits.megatron_core || size_of(training.precision) > 1 ||
      training.formats.low_precision_gather || scenario.plan.zero_stage == 0)
    return {};
  Scenario other = scenario;
  other.training.formats.low_precision_gather = true;
  return other;
}

struct DecidingSetting {
  const char* path;
  bool saves_memory;  ///< whether the other value needs less memory
  std::optional<Scenario> (*with_other_value)(const Scenario&);
  const char* text;
};

constexpr DecidingSetting kSettings[] = {
    {"training.fp8_transpose_cache", true, without_transpose_cache,
     "Transformer Engine caches the transposes of frozen FP8 weights by default. The job fits "
     "without them, as in MLPerf's submissions: --set training.fp8_transpose_cache=false"},
    {"training.expert_load", true, with_dropped_tokens,
     "a trained router drops few tokens at this capacity factor. An untrained one drops enough to "
     "fit: --set training.expert_load.router=first_steps, or give your token counts"},
    {"plan.defer_grad_sync", false, with_deferred_sync<true>,
     "it fits only if FSDP reduces the gradients in every microbatch. A loop that accumulates "
     "under no_sync holds them unsharded: --set plan.defer_grad_sync=true models that"},
    {"plan.defer_grad_sync", true, with_deferred_sync<false>,
     "the stack accumulates unsharded gradients by default. The job fits if FSDP reduces them in "
     "every microbatch: --set plan.defer_grad_sync=false"},
    {"training.gradient_dtype", true, with_half_gradients,
     "gradients are in fp32 by default. The job fits if they accumulate in bf16: --set "
     "training.gradient_dtype=bf16"},
    {"training.low_precision_gather", true, with_low_precision_weights,
     "quantized copies of all weights are cached beside the 16-bit weights. The job fits with "
     "Megatron-LM's --fp8-param-gather or --fp4-param-gather: --set "
     "training.low_precision_gather=true"},
};

}  // namespace

std::vector<Note> deciding_setting_warnings(const Scenario& scenario, Fit fit) {
  std::vector<Note> warnings;
  if (scenario.recorded) return warnings;
  for (const DecidingSetting& setting : kSettings) {
    if (setting.saves_memory != (fit == Fit::kDoesNotFit)) continue;
    const std::optional<Scenario> other = setting.with_other_value(scenario);
    if (other && plan_problems(*other, other->plan).empty() &&
        fits_in_memory(*other, other->plan) == setting.saves_memory)
      warnings.push_back(
          warning_note("setting_decides_fit", setting.text, {{"path", setting.path}}));
  }
  return warnings;
}

}  // namespace stepcast

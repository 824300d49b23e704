// Predicts one step of RL post-training, and the run that repeats it.
//
//   const RlScenario scenario = load_rl_scenario("grpo.json", find_library());
//   std::puts(rl_json(scenario, predict_rl(scenario)).c_str());
#pragma once

#include <cstdint>
#include <vector>

#include "sim/predict/result/step_report.h"
#include "sim/rl/rl_evidence.h"
#include "sim/rl/rl_work.h"

namespace stepcast {

struct StepAtLength {
  double response_mean = 0;
  Seconds step_time;
};

struct RlPrediction {
  ByPhase<Seconds> simulated = {};
  RlEstimate expected;
  RlMemory memory;
  /// Two fractions of the generation time: that for which the average engine is idle because it has
  /// finished, and that in which the slowest engine decodes at most a tenth of its largest batch.
  double idle_share = 0, tail_share = 0;
  std::int64_t cache_tokens = 0, preemptions = 0;
  double update_mfu = 0;
  /// The step with half and twice the mean response length, as far as the limit allows.
  std::vector<StepAtLength> other_lengths = {};
  /// The whole step on all GPUs: its distribution, tokens, money, energy and run. The breakdowns
  /// and the memory are those of an optimizer step.
  Report report;
};

/// Returns the prediction without `other_lengths`. `work` must be that of `scenario`.
RlPrediction finish_prediction(const RlScenario& scenario, const RlWork& work);

/// Predicts one RL step. Throws the errors of rl_work(). Running out of memory is not an error: see
/// RlMemory::fit.
RlPrediction predict_rl(const RlScenario& scenario);

/// Returns the trainer's scenario with the number of all GPUs, for the functions that bill them.
Scenario billed_scenario(const RlScenario& scenario);

}  // namespace stepcast

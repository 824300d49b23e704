// Predicts one step of RL post-training, and the run that repeats it.
//
//   const RlScenario scenario = load_rl_scenario("grpo.json", find_library());
//   std::puts(json_text(rl_figures(scenario, predict_rl(scenario))).c_str());
#pragma once

#include <cstdint>
#include <vector>

#include "sim/apps/rl/rl/rl_evidence.h"
#include "sim/apps/rl/rl/rl_work.h"
#include "sim/predict/result/step_report.h"

namespace stepcast {

struct StepAtLength {
  double response_mean = 0;
  Seconds step_time;
};

struct RlPrediction {
  ByPhase<Seconds> simulated = {};
  RlEstimate expected;
  RlMemory memory;
  /// Two fractions of the generation time. `idle_share` is the average fraction that an inference
  /// engine spends waiting for the slowest engine to finish. `tail_share` is the fraction during
  /// which the slowest engine decodes at most a tenth of its peak batch size.
  double idle_share = 0, tail_share = 0;
  std::int64_t cache_tokens = 0, preemptions = 0;
  double update_mfu = 0;
  /// The step times if the mean response length were halved or doubled. The doubled length is
  /// capped at the maximum response length.
  std::vector<StepAtLength> other_lengths = {};
  /// The report for the whole RL step on all GPUs: the step time distribution, tokens, cost, energy
  /// and the full run. Its time breakdowns and memory, however, describe a single optimizer step of
  /// the trainer.
  Report report;
};

/// Builds the prediction from `work`, which must be rl_work(scenario). Does not compute the step
/// times for other response lengths (RlPrediction::other_lengths).
RlPrediction finish_prediction(const RlScenario& scenario, const RlWork& work);

/// Predicts one RL step. Throws the errors of rl_work(). Running out of memory is not an error: see
/// RlMemory::fit.
RlPrediction predict_rl(const RlScenario& scenario);

/// Returns the trainer's scenario with num_gpus increased to include the generation GPUs, so that
/// cost calculations cover all GPUs.
Scenario billed_scenario(const RlScenario& scenario);

}  // namespace stepcast

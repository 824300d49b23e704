#include "tools/cli/live/live_tune.h"

#include <algorithm>
#include <cmath>
#include <memory>

#include "kernels/runtime/training/training_config.h"
#include "sim/stepcast.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/memory_fit.h"
#include "tools/cli/common/progress.h"
#include "tools/cli/live/live_batches.h"
#include "tools/cli/live/live_device.h"
#include "tools/cli/live/live_ranks.h"

namespace stepcast::cli {
namespace {

/// Returns whether a rank's last loss is NaN or infinite, as happens if the learning rate is too
/// high.
bool diverged(const LiveOutcome& outcome) {
  return std::ranges::any_of(outcome.ranks, [](const RankRecords& rank) {
    return !rank.steps.empty() && !std::isfinite(rank.steps.back().loss);
  });
}

}  // namespace

int tune_live(const LiveTuning& tuning, const FormatArguments& formats) {
  const Library library = find_library();
  std::string device;
  const auto train = [&](const LiveTrial& trial, std::int64_t steps,
                         std::int64_t held_out_batches) -> double {
    const Scenario& scenario = trial.scenario;
    const Job job = build_programs(scenario);
    require_fit(scenario, predict_memory(scenario, job));
    const std::unique_ptr<LiveRanks> ranks = live_ranks(true, 10);
    const ChosenDevice chosen =
        choose_device({.device = tuning.device}, *ranks, scenario, job, library);
    device = chosen.name;
    const auto batches = live_batches(tuning.text, true, scenario, tuning.seed);
    TrainingConfig config{.rate = {.rate = trial.rate},
                          .last_step = steps,
                          .save = {},
                          .evaluate_every = steps,
                          .evaluation_steps = held_out_batches,
                          .batches = batches.get()};
    config.rate.steps = config.last_step;
    const LiveOutcome outcome =
        ranks->run(job, {.platform = chosen.platform.get(),
                         .batches = batches.get(),
                         .adam = {.learning_rate = trial.rate},
                         .seed = tuning.seed,
                         .steps = config.last_step,
                         .make_hook = training_hook(config),
                         .num_status_records = num_status_records(config, config.last_step)});
    if (outcome.failure.empty()) return outcome.ranks.front().evaluations.back().loss;
    if (diverged(outcome)) return INFINITY;
    throw Error(ErrorKind::kLiveRank,
                "trial " + tuned_text(tuning.fields, trial.values) + ": " + outcome.failure);
  };
  std::vector<LiveTrial> trials;
  {
    Progress progress("runs");
    trials = run_trials(tuning, library, train,
                        [&](std::size_t done, std::size_t of) { progress.update(done, of); });
  }
  print_answer(trials_answer(tuning, trials, device), formats,
               {.is_long_work = true, .is_whole = true});
  if (!std::isfinite(best_of(trials).losses.rungs.back().loss))
    throw Error(ErrorKind::kLiveRank, "every trial diverged; try lower learning rates");
  return 0;
}

}  // namespace stepcast::cli

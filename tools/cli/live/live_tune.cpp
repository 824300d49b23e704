#include "tools/cli/live/live_tune.h"

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>

#include "kernels/runtime/training/course.h"
#include "kernels/runtime/training/halving.h"
#include "sim/base/json_writer.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/model/optimizers.h"
#include "sim/scenario/written_out.h"
#include "sim/stepcast.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/memory_fit.h"
#include "tools/cli/common/progress.h"
#include "tools/cli/live/live_batches.h"
#include "tools/cli/live/live_device.h"
#include "tools/cli/live/live_ranks.h"

namespace stepcast::cli {
namespace {

constexpr const char* kRate = "learning_rate";
/// Of the scenario's own size: losses of single batches jump about.
constexpr std::int64_t kHeldOutBatches = 4;

std::int64_t tokens_of_step(const Scenario& scenario) {
  return scenario.training.global_batch_size * std::max<std::int64_t>(1, scenario.training.seq_len);
}

struct Trial {
  TunedValues values;
  Scenario scenario;
  double rate = 0;
  TrialLosses losses;
};

double read_rate(const std::string& text) {
  char* end = nullptr;
  const double rate = std::strtod(text.c_str(), &end);
  if (end == text.c_str() || *end != 0 || !(rate > 0 && rate <= 1e30))
    throw Error(ErrorKind::kUsage,
                "--vary learning_rate: \"" + text +
                    "\" is no learning rate; expected a number above 0, 1e30 at the most");
  return rate;
}

Trial trial_of(const LiveTuning& tuning, TunedValues values, const Library& library) {
  std::vector<std::string> changes;
  std::optional<double> rate;
  for (std::size_t f = 0; f < values.size(); ++f) {
    if (tuning.fields[f].name == kRate)
      rate = read_rate(values[f]);
    else
      changes.push_back(tuning.fields[f].name + "=" + values[f]);
  }
  Scenario scenario = load_changed_scenario(tuning.scenario, library, changes);
  const double own = find_optimizer(scenario.training.optimizer).learning_rate;
  return {.values = std::move(values),
          .scenario = std::move(scenario),
          .rate = rate.value_or(own),
          .losses = {}};
}

/// A rank that stopped since its loss is no number: what a learning rate that is too high does.
bool diverged(const LiveOutcome& outcome) {
  return std::ranges::any_of(outcome.ranks, [](const RankRecords& rank) {
    return !rank.steps.empty() && !std::isfinite(rank.steps.back().loss);
  });
}

class Tuner {
 public:
  Tuner(const LiveTuning& tuning, const Library& library)
      : tuning_(tuning),
        library_(library),
        tokens_(tokens_of_step(load_scenario(tuning.scenario, library))) {}

  /// Appends the trials of a bracket with their losses. Returns false where these were all that
  /// there are.
  bool run(std::vector<Rung> rungs, std::uint64_t bracket, Progress& progress) {
    std::vector<TunedValues> drawn = some_combinations(
        tuning_.fields, static_cast<std::size_t>(rungs.front().trials), tuning_.seed + bracket);
    const auto count = static_cast<std::int64_t>(drawn.size());
    const bool all = count < rungs.front().trials;
    if (all) rungs = successive_halving(count, tuning_.steps);
    std::vector<Trial> trials;
    for (TunedValues& values : drawn)
      trials.push_back(trial_of(tuning_, std::move(values), library_));
    const auto train = [&](std::size_t trial, std::int64_t steps) {
      progress.update(trained_++, total_);
      return loss_of(trials[trial], steps);
    };
    const std::vector<TrialLosses> losses = run_rungs(rungs, train);
    for (std::size_t i = 0; i < trials.size(); ++i) {
      trials[i].losses = losses[i];
      trials_.push_back(std::move(trials[i]));
    }
    return !all;
  }

  void expect(std::int64_t runs) { total_ = static_cast<std::size_t>(runs); }
  const std::vector<Trial>& trials() const { return trials_; }
  const std::string& device() const { return device_; }

 private:
  /// On held-out data, behind so many steps of the scenario's own batch.
  double loss_of(const Trial& trial, std::int64_t steps) {
    const Scenario& scenario = trial.scenario;
    const double relative =
        static_cast<double>(tokens_) / static_cast<double>(tokens_of_step(scenario));
    const auto times = [&](std::int64_t count) {
      return std::max<std::int64_t>(1, std::llround(static_cast<double>(count) * relative));
    };
    const Job job = build_programs(scenario);
    require_fit(scenario, predict_memory(scenario, job));
    const std::unique_ptr<LiveRanks> ranks = live_ranks(true, 10);
    const ChosenDevice chosen =
        choose_device({.device = tuning_.device}, *ranks, scenario, job, library_);
    device_ = chosen.name;
    const auto batches = live_batches(tuning_.text, true, scenario, tuning_.seed);
    TrainingCourse course{.rate = {.rate = trial.rate},
                          .last_step = times(steps),
                          .save = {},
                          .evaluate_every = times(steps),
                          .evaluation_steps = times(kHeldOutBatches),
                          .batches = batches.get()};
    course.rate.steps = course.last_step;
    const LiveOutcome outcome = ranks->run(job, {.platform = chosen.platform.get(),
                                                 .batches = batches.get(),
                                                 .adam = {.learning_rate = trial.rate},
                                                 .seed = tuning_.seed,
                                                 .steps = course.last_step,
                                                 .companion = companion_of(course),
                                                 .tellings = tellings(course, course.last_step)});
    if (outcome.failure.empty()) return outcome.ranks.front().evaluations.back().loss;
    if (diverged(outcome)) return INFINITY;
    throw Error(ErrorKind::kLiveRank,
                "trial " + tuned_text(tuning_.fields, trial.values) + ": " + outcome.failure);
  }

  const LiveTuning& tuning_;
  const Library& library_;
  std::int64_t tokens_;  ///< of a step of the scenario as it is
  std::vector<Trial> trials_;
  std::string device_;
  std::size_t trained_ = 0, total_ = 0;
};

std::string loss_text(double loss) {
  return std::isfinite(loss) ? printed("%.4f", loss) : "diverged";
}

/// The longest first, by loss.
std::vector<const Trial*> in_order(const std::vector<Trial>& trials) {
  std::vector<const Trial*> order;
  for (const Trial& trial : trials) order.push_back(&trial);
  std::ranges::stable_sort(order, {}, [](const Trial* trial) {
    const TrialLosses::Behind& last = trial->losses.rungs.back();
    return std::pair(-last.steps, last.loss);
  });
  return order;
}

std::string live_tuning_table(const LiveTuning& tuning, const Tuner& tuner, const Trial& best) {
  std::set<std::int64_t> lengths;
  std::size_t width = 6;
  for (const Trial& trial : tuner.trials()) {
    width = std::max(width, tuned_text(tuning.fields, trial.values).size());
    for (const TrialLosses::Behind& behind : trial.losses.rungs) lengths.insert(behind.steps);
  }
  const int column = static_cast<int>(width);
  std::string text = tuning.scenario + ", trained on " + tuner.device() + ", seed " +
                     std::to_string(tuning.seed) +
                     "\nlosses on held-out data, behind as many tokens as so many steps of the "
                     "scenario have\n\n" +
                     printed("  %-*s", column, "trial");
  for (const std::int64_t steps : lengths) text += printed(" %11s", counted(steps, "step").c_str());
  text += "\n";
  for (const Trial* const trial : in_order(tuner.trials())) {
    std::string line = printed("  %-*s", column, tuned_text(tuning.fields, trial->values).c_str());
    std::map<std::int64_t, double> losses;
    for (const TrialLosses::Behind& behind : trial->losses.rungs)
      losses[behind.steps] = behind.loss;
    for (const std::int64_t steps : lengths)
      line += printed(" %11s", losses.contains(steps) ? loss_text(losses[steps]).c_str() : "");
    text += line.substr(0, line.find_last_not_of(' ') + 1) + "\n";
  }
  return text + "\n  best: " + tuned_text(tuning.fields, best.values) + "\n";
}

std::string live_tuning_json(const LiveTuning& tuning, const Tuner& tuner, const Trial& best) {
  JsonWriter json;
  json.begin_object();
  json.member("schema", "stepcast.live_tuning/1");
  json.member("scenario", tuning.scenario);
  json.member("measured_on", tuner.device());
  json.member("seed", tuning.seed);
  json.key("trials");
  json.begin_array();
  for (const Trial& trial : tuner.trials()) {
    json.begin_object();
    json.key("values");
    json.begin_object(JsonWriter::Layout::kOneLine);
    for (std::size_t f = 0; f < tuning.fields.size(); ++f)
      json.member(tuning.fields[f].name, trial.values[f]);
    json.end_object();
    json.key("losses");
    json.begin_array();
    for (const TrialLosses::Behind& behind : trial.losses.rungs) {
      json.begin_object(JsonWriter::Layout::kOneLine);
      json.member("steps", behind.steps);
      json.key("loss");
      std::isfinite(behind.loss) ? json.value(behind.loss) : json.null();
      json.end_object();
    }
    json.end_array();
    json.end_object();
  }
  json.end_array();
  json.member("best", &best - tuner.trials().data());
  json.end_object();
  return json.text();
}

}  // namespace

int tune_live(const LiveTuning& tuning) {
  const Library library = find_library();
  const std::vector<std::vector<Rung>> brackets =
      tuning.hyperband
          ? hyperband(tuning.steps)
          : std::vector<std::vector<Rung>>{successive_halving(tuning.trials, tuning.steps)};
  Tuner tuner(tuning, library);
  std::int64_t runs = 0;
  for (const std::vector<Rung>& rungs : brackets)
    for (const Rung& rung : rungs) runs += rung.trials;
  tuner.expect(runs);
  {
    Progress progress("runs");
    for (std::size_t bracket = 0; bracket < brackets.size(); ++bracket)
      if (!tuner.run(brackets[bracket], bracket, progress)) break;
  }
  std::vector<TrialLosses> losses;
  for (const Trial& trial : tuner.trials()) losses.push_back(trial.losses);
  const Trial& best = tuner.trials()[best_trial(losses)];
  print(tuning.json ? live_tuning_json(tuning, tuner, best)
                    : live_tuning_table(tuning, tuner, best));
  if (!std::isfinite(best.losses.rungs.back().loss))
    throw Error(ErrorKind::kLiveRank, "every trial diverged; try lower learning rates");
  return 0;
}

}  // namespace stepcast::cli

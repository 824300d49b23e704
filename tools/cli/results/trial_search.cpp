#include "tools/cli/results/trial_search.h"

#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "sim/base/answer/plain_answer.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/model/optimizers.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/scenario/written_out.h"

namespace stepcast {
namespace {

constexpr const char* kRate = "learning_rate";
/// The amount of validation data, in batches of the scenario's original batch size. Several are
/// needed because the loss of a single batch is too noisy.
constexpr std::int64_t kHeldOutBatches = 4;

std::int64_t tokens_of_step(const Scenario& scenario) {
  return scenario.training.global_batch_size * std::max<std::int64_t>(1, scenario.training.seq_len);
}

double read_rate(const std::string& text) {
  char* end = nullptr;
  const double rate = std::strtod(text.c_str(), &end);
  if (end == text.c_str() || *end != 0 || !(rate > 0 && rate <= 1e30))
    throw Error(ErrorKind::kUsage,
                "--vary learning_rate: \"" + text +
                    "\" is not a valid learning rate; expected a number above 0 and at most 1e30");
  return rate;
}

LiveTrial trial_of(const TrialSearch& search, TunedValues values, const Library& library) {
  std::vector<std::string> changes;
  std::optional<double> rate;
  for (std::size_t f = 0; f < values.size(); ++f) {
    if (search.fields[f].name == kRate)
      rate = read_rate(values[f]);
    else
      changes.push_back(search.fields[f].name + "=" + values[f]);
  }
  Scenario scenario = load_changed_scenario(search.scenario, library, changes);
  const double own = find_optimizer(scenario.training.optimizer).learning_rate;
  return {.values = std::move(values),
          .scenario = std::move(scenario),
          .rate = rate.value_or(own),
          .losses = {}};
}

std::string loss_text(double loss) {
  return std::isfinite(loss) ? printed("%.4f", loss) : "diverged";
}

/// Returns the trials sorted by decreasing number of training steps, and then by increasing loss.
std::vector<const LiveTrial*> in_order(const std::vector<LiveTrial>& trials) {
  std::vector<const LiveTrial*> order;
  for (const LiveTrial& trial : trials) order.push_back(&trial);
  std::ranges::stable_sort(order, {}, [](const LiveTrial* trial) {
    const TrialLosses::Behind& last = trial->losses.rungs.back();
    return std::pair(-last.steps, last.loss);
  });
  return order;
}

std::string trials_table(const TrialSearch& search, const std::vector<LiveTrial>& trials,
                         const std::string& device) {
  std::set<std::int64_t> lengths;
  std::size_t width = 6;
  for (const LiveTrial& trial : trials) {
    width = std::max(width, tuned_text(search.fields, trial.values).size());
    for (const TrialLosses::Behind& behind : trial.losses.rungs) lengths.insert(behind.steps);
  }
  const int column = static_cast<int>(width);
  std::string text =
      trials.front().scenario.name + ", trained on " + device + ", seed " +
      std::to_string(search.seed) +
      "\nlosses on held-out data, after as many tokens as the given number of scenario steps\n\n" +
      printed("  %-*s", column, "trial");
  for (const std::int64_t steps : lengths) text += printed(" %11s", counted(steps, "step").c_str());
  text += "\n";
  for (const LiveTrial* const trial : in_order(trials)) {
    std::string line = printed("  %-*s", column, tuned_text(search.fields, trial->values).c_str());
    std::map<std::int64_t, double> losses;
    for (const TrialLosses::Behind& behind : trial->losses.rungs)
      losses[behind.steps] = behind.loss;
    for (const std::int64_t steps : lengths)
      line += printed(" %11s", losses.contains(steps) ? loss_text(losses[steps]).c_str() : "");
    text += line.substr(0, line.find_last_not_of(' ') + 1) + "\n";
  }
  return text + "\n  best: " + tuned_text(search.fields, best_of(trials).values) + "\n";
}

}  // namespace

std::vector<LiveTrial> run_trials(const TrialSearch& search, const Library& library,
                                  const TrainTrial& train,
                                  const std::function<void(std::size_t, std::size_t)>& progress) {
  const auto tokens = static_cast<double>(tokens_of_step(load_scenario(search.scenario, library)));
  std::vector<std::vector<Rung>> brackets = {successive_halving(search.trials, search.steps)};
  if (search.hyperband) brackets = hyperband(search.steps);
  std::size_t done = 0, runs = 0;
  for (const std::vector<Rung>& rungs : brackets)
    for (const Rung& rung : rungs) runs += static_cast<std::size_t>(rung.trials);
  std::vector<LiveTrial> trials;
  std::uint64_t seed = search.seed;
  for (std::vector<Rung>& rungs : brackets) {
    const std::size_t first = trials.size(),
                      wanted = static_cast<std::size_t>(rungs.front().trials);
    for (TunedValues& values : some_combinations(search.fields, wanted, seed++))
      trials.push_back(trial_of(search, std::move(values), library));
    const std::size_t count = trials.size() - first;
    if (count < wanted) rungs = successive_halving(static_cast<std::int64_t>(count), search.steps);
    // A round holds at least one step of the largest batch, which would otherwise get more tokens.
    for (std::size_t i = first; i < trials.size(); ++i) {
      const double least = static_cast<double>(tokens_of_step(trials[i].scenario)) / tokens;
      for (Rung& rung : rungs) rung.steps = std::max<std::int64_t>(rung.steps, std::llround(least));
    }
    const std::vector<TrialLosses> losses =
        run_rungs(rungs, [&](std::size_t i, std::int64_t steps) {
          progress(done++, runs);
          const LiveTrial& trial = trials[first + i];
          const double relative = tokens / static_cast<double>(tokens_of_step(trial.scenario));
          const auto scaled = [&](std::int64_t batches) {
            return std::max<std::int64_t>(1, std::llround(static_cast<double>(batches) * relative));
          };
          return train(trial, scaled(steps), scaled(kHeldOutBatches));
        });
    for (std::size_t i = 0; i < count; ++i) trials[first + i].losses = losses[i];
    if (count < wanted) break;  // All hyperparameter combinations have been tried.
  }
  return trials;
}

const LiveTrial& best_of(const std::vector<LiveTrial>& trials) {
  std::vector<TrialLosses> losses;
  for (const LiveTrial& trial : trials) losses.push_back(trial.losses);
  return trials[best_trial(losses)];
}

Answer trials_answer(const TrialSearch& search, const std::vector<LiveTrial>& trials,
                     const std::string& device) {
  std::vector<Figures> listed, rounds;
  for (const LiveTrial& trial : trials) {
    Figures values;
    for (std::size_t f = 0; f < search.fields.size(); ++f)
      values.add(search.fields[f].name, trial.values[f]);
    const auto losses = list_of(trial.losses.rungs, [](const TrialLosses::Behind& round) {
      return Figures{{"steps", round.steps}, {"loss", finite_or_null(round.loss)}};
    });
    listed.push_back({{"values", values}, {"losses", losses}});
    for (const Figures& loss : losses) rounds.push_back({{"values", values}, loss});
  }
  return {.schema = "stepcast.live_tuning/2",
          .figures = {{"scenario", search.scenario},
                      {"measured_on", device},
                      {"seed", search.seed},
                      {"trials", listed},
                      {"best", &best_of(trials) - trials.data()}},
          .document = verbatim_document("Live trials", trials_table(search, trials, device)),
          .csv_rows = [rounds] { return rounds; }};
}

}  // namespace stepcast

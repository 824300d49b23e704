#include "tools/cli/capture/script_tuning.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <map>

#include "sim/apps/choose/replicas/replica_search.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/scenario/written_out.h"
#include "sim/stepcast.h"
#include "sim/workload/recorded_step.h"
#include "tools/cli/capture/recapture.h"

namespace stepcast::cli {
namespace {

constexpr std::string_view kFieldsOfCaptures =
    "topology num_gpus stack placement prices collectives device_profile network_profile run "
    "data_loader gpu_speed_variation";

bool is_script_argument(const TunedField& field) {
  return !is_listed(field.name.substr(0, field.name.find_first_of(".[")), kFieldsOfCaptures);
}

class ScriptVariants {
 public:
  ScriptVariants(const std::string& scenario, const std::vector<TunedField>& fields,
                 const Library& library)
      : scenario_(scenario),
        fields_(fields),
        library_(library),
        base_(load_scenario(scenario, library)),
        recipe_(remembered_recipe(base_.recorded->origin.file)) {
    if (std::ranges::none_of(fields, is_script_argument)) {
      warn_if_outdated(base_);
      return;
    }
    if (!recipe_)
      throw Error(
          ErrorKind::kUnsupported,
          "--vary of a script's argument needs another capture for each value, and a "
          "command is run again only where it was captured; run `stepcast capture` here first");
    if (base_.capture.tokens_per_step + base_.capture.samples_per_step > 0)
      throw Error(ErrorKind::kUnsupported,
                  "the scenario states the batch, which the script's arguments may change; capture "
                  "each value with its --tokens-per-step or --samples-per-step");
  }

  struct Variant {
    std::vector<std::string>
        changes;  ///< the overrides that apply the values and select the matching capture record
    Scenario scenario;
  };

  Variant load(const TunedValues& values) const {
    ScriptArguments arguments;
    std::vector<std::string> changes;
    for (std::size_t f = 0; f < fields_.size(); ++f)
      if (is_script_argument(fields_[f]))
        arguments.emplace_back(fields_[f].name, values[f]);
      else
        changes.push_back(fields_[f].name + "=" + values[f]);
    if (arguments.empty()) try {
        return {changes, load_changed_scenario(scenario_, library_, changes)};
      } catch (const Error& error) {
        if (error.kind() != ErrorKind::kInfeasible || !recipe_) throw;
      }
    const Scenario cluster = read_scenario_files(
        parse_json(changed_scenario_text(scenario_, library_, changes), base_.file).root(),
        library_);
    const std::string file = captured_again(base_.recorded->origin.file, *recipe_, cluster.topology,
                                            cluster.num_gpus, arguments, library_);
    for (std::string& change : changes_to_record(base_, file, cluster.num_gpus, cluster.num_gpus))
      changes.push_back(std::move(change));
    return {changes, load_changed_scenario(scenario_, library_, changes)};
  }

  /// Returns the share of the GPU's memory that the job needs, which is above 1 if it does not fit.
  double memory_share(const TunedValues& values) const {
    const Scenario scenario = load(values).scenario;
    const Report report = predict_memory(scenario, scenario.recorded->job);
    return report.fit == Fit::kDoesNotFit ? std::max(needed_share(report), 1 + kUncertainExcess)
                                          : std::min(needed_share(report), 1.0);
  }

  double figure(const TunedValues& values, Goal goal) const {
    return tuned_figure(predict(load(values).scenario).report, goal);
  }

 private:
  const std::string& scenario_;
  const std::vector<TunedField>& fields_;
  const Library& library_;
  const Scenario base_;
  const std::optional<CaptureRecipe> recipe_;
};

/// Searches for the best value of one script argument, such as the batch size, within a range. Each
/// value needs a new capture of the script, so it tries as few values as possible.
class RangeSearch {
 public:
  RangeSearch(const ScriptVariants& variants, TunedValues values, std::size_t field)
      : variants_(variants), values_(std::move(values)), field_(field) {}

  /// Returns the largest value in [`least`, `most`] for which the job needs at most the fraction
  /// `limit` of GPU memory, or 0 if there is none. Memory is nearly linear in the batch size or
  /// sequence length, so each guess is extrapolated from the last two values tried. The search
  /// falls back to bisection if that does not converge quickly.
  std::int64_t find_largest(std::int64_t least, std::int64_t most, double limit) {
    constexpr std::size_t kMaxGuesses = 8;
    std::int64_t largest = 0;
    // The two most recent trials, each as (argument value, fraction of GPU memory needed).
    std::pair<double, double> last{}, before{};
    for (std::int64_t next = least; least <= most;) {
      const bool fits = share_of(next) <= limit;
      if (fits) largest = next;
      (fits ? least : most) = fits ? next + 1 : next - 1;
      before = std::exchange(last, {static_cast<double>(next), share_of(next)});
      const double slope = (last.second - before.second) / (last.first - before.first);
      double guess = static_cast<double>(least + most + 1) / 2;
      if (shares_.size() == 1)
        guess = 2 * last.first;
      else if (slope > 0 && shares_.size() < kMaxGuesses)
        guess = last.first + (limit - last.second) / slope;
      next = std::max(least, static_cast<std::int64_t>(std::min(guess, static_cast<double>(most))));
    }
    return largest;
  }

  /// Returns a value of the script's argument with which the job safely fits, that is, needs at
  /// most the fraction kTightFrom of GPU memory. Starts at `largest`, and lowers the value by
  /// linear interpolation. Returns 0 if even the smallest value tried so far needs more memory.
  std::int64_t find_safe(std::int64_t largest) {
    const std::int64_t least = shares_.begin()->first;
    const double low = shares_.begin()->second;
    if (low > kTightFrom) return 0;
    const auto between = [&](std::int64_t above) {
      const double part = (kTightFrom - low) / (share_of(above) - low);
      return least + static_cast<std::int64_t>(part * static_cast<double>(above - least));
    };
    while (share_of(largest) > kTightFrom) largest = between(largest);
    return largest;
  }

  /// Finds the smallest power-of-two value of the script's argument that performs nearly as well as
  /// the value `largest`. Uses bisection.
  void try_smaller(std::int64_t largest, const TuningOptions& options) {
    const double enough = variants_.figure(with(largest), options.goal) * (1 + options.within);
    const auto exponent = [](std::int64_t value) {
      return static_cast<int>(std::bit_width(static_cast<std::uint64_t>(value)));
    };
    for (int low = exponent(shares_.begin()->first - 1), high = exponent(largest); low < high;) {
      const int middle = (low + high) / 2;
      const std::int64_t value = std::int64_t{1} << middle;
      share_of(value);
      const bool is_fast = variants_.figure(with(value), options.goal) <= enough;
      (is_fast ? high : low) = is_fast ? middle : middle + 1;
    }
  }

  TunedValues with(std::int64_t value) const {
    TunedValues values = values_;
    values[field_] = std::to_string(value);
    return values;
  }

  /// Returns a map from each value tried to the fraction of GPU memory that it needs.
  const std::map<std::int64_t, double>& shares() const { return shares_; }

 private:
  double share_of(std::int64_t value) {
    if (!shares_.contains(value)) shares_[value] = variants_.memory_share(with(value));
    return shares_[value];
  }

  const ScriptVariants& variants_;
  const TunedValues values_;
  const std::size_t field_;
  std::map<std::int64_t, double> shares_;
};

void require_whole_range(const TunedField& field, const std::vector<TunedField>& fields) {
  constexpr double kLargest = 1e9;
  if (!is_script_argument(field) || std::ranges::count_if(fields, &TunedField::is_range) > 1 ||
      field.from != std::floor(field.from) || field.to != std::floor(field.to) ||
      field.to > kLargest)
    throw Error(ErrorKind::kUsage, "--vary " + field.name +
                                       ": one argument of the script may have a range of integers, "
                                       "such as batch-size=1..256; list the values of the others");
}

/// Adds a warning if all values give the same step time and memory, because the script may be
/// ignoring the argument.
void warn_of_equal_steps(Tuning& tuning) {
  const auto is_like_first = [&](const TunedPrediction& tuned) {
    const std::optional<Report>& first = tuning.predictions.front().report;
    return first && tuned.report && tuned.report->step_time == first->step_time &&
           tuned.report->memory.front().reserved == first->memory.front().reserved;
  };
  if (tuning.predictions.size() > 1 && std::ranges::all_of(tuning.predictions, is_like_first))
    tuning.notes.push_back(warning_note(
        "same_step", "All values give the same step; check that the script reads them."));
}

}  // namespace

TunedScript tune_script(const std::string& scenario, const std::vector<TunedField>& fields,
                        TuningOptions options, const Library& library,
                        std::optional<double> headroom) {
  options.shows_memory = true;
  const ScriptVariants variants(scenario, fields, library);
  options.load = [&](const TunedValues& values) { return variants.load(values).scenario; };
  std::vector<TunedField> listed = fields;
  const auto range = std::ranges::find_if(listed, &TunedField::is_range);
  options.headroom = headroom.value_or(range == listed.end() ? 0 : SearchOptions().headroom);
  std::vector<Note> notes;
  if (range == listed.end()) {
    options.combinations = all_combinations(fields);
  } else {
    require_whole_range(*range, fields);
    range->values = {""};
    const auto field = static_cast<std::size_t>(range - listed.begin());
    for (TunedValues values : all_combinations(listed)) {
      RangeSearch search(variants, std::move(values), field);
      const auto label_of = [&](std::int64_t value) {
        return tuned_text(fields, search.with(value));
      };
      if (const std::int64_t largest = search.find_largest(
              std::llround(range->from), std::llround(range->to), 1 - options.headroom)) {
        notes.push_back(assumption_note(
            "largest_value",
            label_of(largest) + printed(" is the largest that leaves %g %% of the memory free.",
                                        100 * options.headroom)));
        if (const std::int64_t safe = search.find_safe(largest); safe > 0 && safe < largest)
          notes.push_back(warning_note(
              "safer_value",
              label_of(safe) +
                  printed(" is safer: it needs at most %g %% of the memory.", 100 * kTightFrom)));
        search.try_smaller(largest, options);
      }
      for (const auto& [value, share] : search.shares())
        options.combinations.push_back(search.with(value));
    }
  }
  Tuning tuning = tune(scenario, fields, options, library);
  tuning.notes = std::move(notes);
  for (const TunedPrediction& tuned : tuning.predictions)
    if (tuned.report && tuned.report->facts->tokens == 0)
      throw Error(ErrorKind::kUnsupported,
                  "the model's inputs do not show the batch size, so settings cannot be compared");
  const auto fastest = std::ranges::find(tuning.predictions, tuning.best, &TunedPrediction::figure);
  tuning.notes.push_back(
      assumption_note("best_value", tuned_text(fields, fastest->values) + " is the best by " +
                                        std::string(name_of(options.goal)) + "."));
  warn_of_equal_steps(tuning);
  TunedScript result{std::move(tuning), {}};
  for (const TunedPrediction& tuned : result.tuning.predictions)
    result.changes.push_back(tuned.report ? variants.load(tuned.values).changes
                                          : std::vector<std::string>());
  return result;
}

}  // namespace stepcast::cli

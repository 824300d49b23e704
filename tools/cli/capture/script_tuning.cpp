#include "tools/cli/capture/script_tuning.h"

#include <algorithm>
#include <cmath>
#include <map>

#include "sim/base/plain_text.h"
#include "sim/question/replica_search.h"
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
    std::vector<std::string> changes;  ///< those of the values, and of the record that they need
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

  /// Returns the share of the GPU's memory that the job needs, and whether it fits.
  std::pair<double, bool> memory(const TunedValues& values) const {
    const Scenario scenario = load(values).scenario;
    const Report report = predict_memory(scenario, scenario.recorded->job);
    const StageMemory& stage = report.memory[report.fullest_stage];
    const bool fits = report.fit != Fit::kDoesNotFit;
    // The allocator releases its cached blocks before it fails.
    const Bytes cached = fits && !stage.releases_cache ? stage.held - stage.peak.total : Bytes(0);
    return {(stage.reserved - cached) / stage.capacity, fits};
  }

 private:
  const std::string& scenario_;
  const std::vector<TunedField>& fields_;
  const Library& library_;
  const Scenario base_;
  const std::optional<CaptureRecipe> recipe_;
};

/// Returns whether each value that was tried fits. Memory is close to linear in a batch or a
/// length, so the line through the two nearest values guesses the limit. Its neighbor confirms it.
std::map<std::int64_t, bool> find_largest(const ScriptVariants& variants, TunedValues values,
                                          std::size_t field, std::int64_t least,
                                          std::int64_t most) {
  constexpr std::size_t kMostGuesses = 8;
  std::map<std::int64_t, bool> tried;
  std::pair<double, double> last{}, before{};  // a value and its share of memory
  for (std::int64_t next = least; least <= most;) {
    values[field] = std::to_string(next);
    const auto [share, fits] = variants.memory(values);
    tried[next] = fits;
    (fits ? least : most) = fits ? next + 1 : next - 1;
    before = std::exchange(last, {static_cast<double>(next), share});
    const double slope = (last.second - before.second) / (last.first - before.first);
    double guess = static_cast<double>(least + most + 1) / 2;
    if (tried.size() == 1)
      guess = 2 * last.first;
    else if (slope > 0 && tried.size() < kMostGuesses)
      guess = last.first + (1 - last.second) / slope;
    next = std::max(least, static_cast<std::int64_t>(std::min(guess, static_cast<double>(most))));
  }
  return tried;
}

void require_whole_range(const TunedField& field, const std::vector<TunedField>& fields) {
  constexpr double kLargest = 1e9;
  if (!is_script_argument(field) || std::ranges::count_if(fields, &TunedField::is_range) > 1 ||
      field.from != std::floor(field.from) || field.to != std::floor(field.to) ||
      field.to > kLargest)
    throw Error(ErrorKind::kUsage, "--vary " + field.name +
                                       ": one argument of the script may have a range of integers, "
                                       "such as batch-size=1..256; list the values of the others");
}

/// A script that ignores an argument would seem to be indifferent to it.
void warn_of_equal_steps(Tuning& tuning) {
  const auto is_like_first = [&](const TunedPrediction& tuned) {
    const std::optional<Report>& first = tuning.predictions.front().report;
    return first && tuned.report && tuned.report->step_time == first->step_time &&
           tuned.report->memory.front().reserved == first->memory.front().reserved;
  };
  if (tuning.predictions.size() > 1 && std::ranges::all_of(tuning.predictions, is_like_first))
    tuning.notes.emplace_back("All values give the same step; check that the script reads them.");
}

}  // namespace

TunedScript tune_script(const std::string& scenario, const std::vector<TunedField>& fields,
                        const TuningOptions& asked, const Library& library) {
  TuningOptions options = asked;
  options.shows_memory = true;
  const ScriptVariants variants(scenario, fields, library);
  options.load = [&](const TunedValues& values) { return variants.load(values).scenario; };
  std::vector<TunedField> listed = fields;
  const auto range = std::ranges::find_if(listed, &TunedField::is_range);
  std::vector<std::string> notes;
  if (range == listed.end()) {
    options.combinations = all_combinations(fields);
  } else {
    require_whole_range(*range, fields);
    range->values = {""};
    const auto field = static_cast<std::size_t>(range - listed.begin());
    for (TunedValues values : all_combinations(listed)) {
      std::string largest;
      for (const auto& [value, fits] : find_largest(
               variants, values, field, std::llround(range->from), std::llround(range->to))) {
        values[field] = std::to_string(value);
        options.combinations.push_back(values);
        if (fits) largest = tuned_text(fields, values);
      }
      if (!largest.empty()) notes.push_back(largest + " is the largest that fits in memory.");
    }
  }
  Tuning tuning = tune(scenario, fields, options, library);
  tuning.notes = std::move(notes);
  for (const TunedPrediction& tuned : tuning.predictions)
    if (tuned.report && tuned.report->facts->tokens == 0)
      throw Error(ErrorKind::kUnsupported,
                  "the model's inputs do not show the batch size, so settings cannot be compared");
  const auto fastest = std::ranges::find(tuning.predictions, tuning.best, &TunedPrediction::figure);
  tuning.notes.push_back(tuned_text(fields, fastest->values) + " is the best by " +
                         std::string(name_of(options.goal)) + ".");
  warn_of_equal_steps(tuning);
  return {tuning, variants.load(tuning.predictions[*tuning.chosen].values).changes};
}

}  // namespace stepcast::cli

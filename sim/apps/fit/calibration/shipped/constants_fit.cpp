// Jointly fits constants in the software stack, topology and network profile files to published
// training runs from many sources (tools/manual/refitting.md). To evaluate candidate values, the
// fit writes them into temporary copies of those files and calls predict().
#include <algorithm>
#include <cmath>
#include <filesystem>
#include <map>

#include "sim/apps/fit/calibration/kernels/kernel_fit.h"
#include "sim/apps/fit/calibration/shipped/refits.h"
#include "sim/apps/fit/validation/scenario_folder.h"
#include "sim/apps/fit/validation/validate.h"
#include "sim/base/file_io.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/temporary_folder.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/scenario/stack_reader.h"

namespace stepcast {
namespace {

/// The scale of the soft L1 loss: a run whose log error exceeds this value is down-weighted.
constexpr double kRunNoise = 0.1;
/// The runs from one data source together weigh at most as much as this many runs, so that a source
/// with many runs does not dominate the fit.
constexpr double kRunsPerSource = 8;
constexpr double kDerivativeStep = 0.1;  ///< the finite-difference step in ln(constant)
/// The largest change of ln(constant) in one iteration of the fit.
constexpr double kLongestStep = 0.7;

using Values = std::vector<double>;

struct SharedConstant {
  Prior prior;
  JsonValue written_prior;  ///< the prior as the file gives it, with its unit
  std::vector<std::string> places;
  /// Patterns that select the runs that the constant may affect. A run's scenario JSON must match
  /// every pattern; it matches "a|b" if it contains the substring "a" or "b".
  std::vector<std::string> words;

  std::string text_of(double value) const {
    return scaled_figure(written_prior, value / prior.centre, 3);
  }
  /// Writes `value` to each JSON location in `places`.
  void set(double value, LibraryEdit& edit) const;
};

/// Parses `value` as a positive number, or as a time such as "40 us", which is returned in seconds.
/// Throws Error(kInput) for anything else.
double positive_figure(const JsonValue& value) {
  std::string why;
  const auto time = parse_quantity<Seconds>(value.as_string().value_or(""), why);
  const double figure = time ? time->value() : value.as_number().value_or(0);
  if (figure > 0) return figure;
  throw Error(ErrorKind::kInput,
              {value.problem("= " + value.excerpt() +
                             " must be a positive number, or a time such as \"40 us\"")});
}

void SharedConstant::set(double value, LibraryEdit& edit) const {
  for (const std::string& place : places) {
    positive_figure(edit.at(place));
    edit.set(place, text_of(value));
    // Update the fingerprint of the stack's fitted values. Otherwise, loading the stack would
    // report that its values were edited after the fit.
    const std::size_t costs = place.rfind("costs.");
    const std::string stack = place.substr(0, costs);
    if (costs != std::string::npos && edit.at(stack + "costs").member("fitted_figures"))
      edit.set(stack + "costs.fitted_figures", "\"" + figures_print(edit.at(stack)) + "\"");
  }
}

std::vector<std::string> texts_in(Fields& fields, std::string_view key) {
  std::vector<std::string> texts;
  if (const auto list = fields.child(key)) {
    for (const JsonValue& element : list->elements())
      texts.push_back(element.as_string().value_or(""));
    if (!list->is_array() || std::ranges::count(texts, "") > 0)
      fields.reject(key, "must be a list of texts [\"...\"]");
  }
  return texts;
}

std::vector<SharedConstant> read_constants(const std::string& file) {
  Problems problems;
  Fields root(read_json_file(file).root(), problems);
  std::vector<SharedConstant> constants;
  const auto list = root.child("constants");
  for (const JsonValue& value : list ? list->elements() : std::vector<JsonValue>()) {
    Fields fields(value, problems);
    const auto prior = fields.required_child("prior", "a number or a time");
    if (!prior) continue;
    constants.push_back({.prior = {.name = fields.text("name"),
                                   .centre = positive_figure(*prior),
                                   .sigma = fields.number("sigma", {.exclude_min = true})},
                         .written_prior = *prior,
                         .places = texts_in(fields, "places"),
                         .words = texts_in(fields, "runs")});
    if (constants.back().places.empty())
      fields.reject("places", "must name where the constant is written");
    fields.finish();
  }
  if (constants.empty()) root.reject("constants", "must list the constants to fit");
  root.finish();
  problems.raise_if_any();
  return constants;
}

struct SourcedRun {
  std::string id, source, file, text;

  bool has(const std::vector<std::string>& words) const {
    return std::ranges::all_of(words, [&](const std::string& entry) {
      return std::ranges::any_of(split_at(entry, "|"), [&](const std::string& word) {
        return text.find(word) != std::string::npos;
      });
    });
  }
};

std::vector<SourcedRun> timed_runs(const std::string& input, const Library& library,
                                   const ConstantsOptions& options) {
  std::vector<SourcedRun> runs;
  if (holds_scenarios(input)) {
    for (const std::filesystem::path& file : scenario_paths(input)) {
      const std::string id = file.parent_path().filename() / file.stem();
      if (load_scenario(file, library).published.step_time > Seconds(0))
        runs.push_back({id, std::string(team_of(id)), file, read_text_file(file, kMaxJsonBytes)});
    }
    return runs;
  }
  CsvTable table = read_csv_file(input);
  const LedgerKind kind = recognise(table);
  if (kind != LedgerKind::kFinetuning) require_step_times(table);
  std::erase_if(table.records, [&](const CsvRecord& record) {
    const CsvCells cells(table, record);
    return cells.keyword("quality") == "c" ||
           (!options.frameworks.empty() &&
            std::ranges::count(options.frameworks, cells.text("framework")) == 0);
  });
  for (const RowAnswer& row : predict_runs(table_runs(kind, table, library), options.pool))
    if (row.error())
      runs.push_back({row.id, std::string(team_of(row.id)), input, row.scenario_json});
  return runs;
}

/// Approximates the runs' step times at `values` near the point `around`, taking ln(step time) to
/// be linear in ln(constant) for each constant.
Values linearized_steps(const FitPoint& around, const Values& values) {
  Values times = around.predicted;
  for (std::size_t i = 0; i < times.size(); ++i)
    for (std::size_t j = 0; j < values.size(); ++j)
      times[i] *= std::pow(values[j] / around.values[j], around.jacobian[i][j]);
  return times;
}

class ConstantsFit {
 public:
  ConstantsFit(const Library& library, const ConstantsOptions& options, LibraryEdit& edit)
      : options_(options),
        constants_(read_constants(options.file)),
        result_(edit),
        trial_(edit),
        edited_(library) {
    for (const SharedConstant& constant : constants_)
      around_.values.push_back(positive_figure(edit.at(constant.places.front())));
    edited_.further.insert(edited_.further.begin(), library.root);
    edited_.root = folder_.path();
  }

  void fit(std::vector<SourcedRun> runs) {
    runs_ = std::move(runs);
    for (int step = 0; step < options_.steps; ++step) {
      if (step > 0) around_.values = best_without("");
      linearize();
    }
  }

  Validation held_out(const std::vector<SourcedRun>& runs) {
    std::map<std::string, std::vector<SourcedRun>> by_source;
    for (const SourcedRun& run : runs) by_source[run.source].push_back(run);
    std::vector<RowAnswer> answers;
    for (const auto& [source, own] : by_source)
      std::ranges::move(predict_at(best_without(source), own, "without " + source),
                        std::back_inserter(answers));
    Validation validation =
        sum_up("held_out", std::move(answers), std::vector<std::string>{"family", "source"});
    const Values best = best_without("");
    for (std::size_t j = 0; j < best.size(); ++j) {
      const SharedConstant& constant = constants_[j];
      if (!affects_a_run(j)) {
        validation.notes.push_back(warning_note(
            "unused_constant", constant.prior.name + ": unchanged, since it affects no run"));
        continue;
      }
      constant.set(best[j], result_);
      validation.notes.push_back(assumption_note(
          "fitted_constant", constant.prior.name + ": " + constant.text_of(best[j]) + " (prior " +
                                 constant.written_prior.excerpt() + ")"));
    }
    for (Note& note : validation.notes) std::erase(note.text, '"');
    return validation;
  }

 private:
  bool affects_a_run(std::size_t constant) const {
    return std::ranges::any_of(around_.jacobian,
                               [&](const Values& slopes) { return slopes[constant] != 0; });
  }

  std::vector<RowAnswer> predict_at(const Values& values, const std::vector<SourcedRun>& runs,
                                    const std::string& what) {
    options_.announce(what + ", " + counted(std::ssize(runs), "run"));
    for (std::size_t j = 0; j < values.size(); ++j) constants_[j].set(values[j], trial_);
    trial_.write(edited_.root);
    std::vector<PublishedRun> published(runs.size());
    for (std::size_t i = 0; i < runs.size(); ++i) {
      const Scenario& scenario =
          published[i].scenario.emplace(parse_scenario(runs[i].text, edited_, runs[i].file));
      published[i].answer.id = runs[i].id;
      published[i].answer.labels = {{"family", scenario.published.family},
                                    {"source", runs[i].source}};
    }
    std::vector<RowAnswer> answers = predict_runs(std::move(published), options_.pool);
    for (const RowAnswer& answer : answers)
      if (!answer.skipped.empty())
        throw Error(ErrorKind::kInput, "run " + answer.id + ": " + answer.skipped);
    return answers;
  }

  void linearize() {
    FitPoint& point = around_;
    point.predicted.clear();
    measured_.clear();
    for (const RowAnswer& answer : predict_at(point.values, runs_, "predicting")) {
      point.predicted.push_back(*answer.predicted_s);
      measured_.push_back(*answer.measured_s);
    }
    point.jacobian.assign(runs_.size(), Values(constants_.size()));
    for (std::size_t j = 0; j < constants_.size(); ++j) {
      const auto is_affected = [&](const SourcedRun& run) { return run.has(constants_[j].words); };
      std::vector<SourcedRun> affected;
      std::ranges::copy_if(runs_, std::back_inserter(affected), is_affected);
      Values moved = point.values;
      moved[j] *= std::exp(kDerivativeStep);
      const std::vector<RowAnswer> answers = predict_at(moved, affected, constants_[j].prior.name);
      for (std::size_t i = 0, next = 0; i < runs_.size(); ++i)
        if (is_affected(runs_[i]))
          point.jacobian[i][j] =
              std::log(*answers[next++].predicted_s / point.predicted[i]) / kDerivativeStep;
    }
  }

  Values best_without(const std::string& source) {
    FitData data{.measured = measured_, .weights = {}, .noise = kRunNoise};
    for (const SourcedRun& run : runs_) {
      const auto alike = std::ranges::count(runs_, run.source, &SourcedRun::source);
      data.weights.push_back(
          run.source == source ? 0 : std::min(1.0, kRunsPerSource / static_cast<double>(alike)));
    }
    std::vector<Prior> priors;
    for (const SharedConstant& constant : constants_) {
      Prior& prior = priors.emplace_back(constant.prior);
      const double now = around_.values[priors.size() - 1];
      prior.lower = std::min(prior.centre, now / std::exp(kLongestStep));
      prior.upper = std::max(prior.centre, now * std::exp(kLongestStep));
    }
    return fit_pointwise(priors, data,
                         [&](const Values& at) { return linearized_steps(around_, at); });
  }

  const ConstantsOptions& options_;
  std::vector<SharedConstant> constants_;
  LibraryEdit& result_;  ///< receives only the fitted values
  LibraryEdit trial_;    ///< holds the candidate values that are being evaluated
  TemporaryFolder folder_{"fit"};
  /// Looks up built-in files by name, but prefers their edited copies in a temporary folder.
  Library edited_;
  std::vector<SourcedRun> runs_;
  Values measured_;
  FitPoint around_;
};

}  // namespace

Validation fit_constants(const std::vector<std::string>& inputs, const Library& library,
                         const ConstantsOptions& options, LibraryEdit& edit) {
  ConstantsFit fit(library, options, edit);
  std::vector<SourcedRun> runs;
  for (const std::string& input : inputs)
    std::ranges::move(timed_runs(input, library, options), std::back_inserter(runs));
  if (std::ranges::all_of(runs,
                          [&](const SourcedRun& run) { return run.source == runs[0].source; }))
    throw Error(ErrorKind::kInput,
                "--constants needs step times from at least two sources, because it leaves each "
                "out in turn. A source is the name of a scenario's folder, or the id of a row, up "
                "to the first \"-\"");
  const std::vector<SourcedRun> scored =
      options.scored.empty() ? runs : timed_runs(options.scored, library, options);
  fit.fit(std::move(runs));
  return fit.held_out(scored);
}

}  // namespace stepcast

#include "sim/apps/fit/calibration/collective_answers.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <map>
#include <set>

#include "sim/base/answer/plain_answer.h"
#include "sim/base/numerics/statistics.h"
#include "sim/base/plain_text.h"

namespace stepcast {
namespace {

/// One message size of each size_class(), from large to small.
constexpr std::int64_t kSizeOfEachClass[] = {1 << 20, 8 << 10, 1};

double percent_at(const Figures& row, std::string_view key) { return 100 * *row.at(key).number(); }

/// Returns a function that formats a number with the fmt pattern `pattern`, after scaling it.
std::function<std::string(double)> scaled_format(const char* pattern, double scale) {
  return [=](double number) { return fmt::format(fmt::runtime(pattern), scale * number); };
}

/// The relative errors of some timings before a calibration, after its fit and after its
/// corrections.
struct StagedErrors {
  std::vector<double> shipped, fitted, corrected;

  void add(double of_shipped, double of_fitted, double of_corrected) {
    shipped.push_back(of_shipped);
    fitted.push_back(of_fitted);
    corrected.push_back(of_corrected);
  }
  Figures medians() const {
    return {{"shipped_median_abs", summarize(shipped).median_abs},
            {"fitted_median_abs", summarize(fitted).median_abs},
            {"corrected_median_abs", summarize(corrected).median_abs}};
  }
};

std::vector<Figures> calibration_groups(const Calibration& calibration) {
  std::vector<Figures> groups;
  for (const std::int64_t size : kSizeOfEachClass) {
    StagedErrors errors;
    for (const CalibratedSample& one : calibration.samples)
      if (const double measured = one.sample->measured_s();
          size_class(one.sample->row.size) == size_class(size))
        errors.add(one.before_s / measured - 1, one.fitted_s / measured - 1,
                   one.corrected_s / measured - 1);
    if (!errors.shipped.empty())
      groups.push_back({{"size", size_class(size)},
                        {"points", errors.shipped.size()},
                        errors.medians(),
                        {"shipped_bias", summarize(errors.shipped).bias}});
  }
  return groups;
}

Datum collective_error_figures(const std::vector<double>& errors) {
  if (errors.empty()) return {};
  const ErrorSummary summary = summarize(errors);
  return Figures{{"median_abs", summary.median_abs},
                 {"mean_abs", summary.mean_abs},
                 {"p90_abs", summary.p90_abs},
                 {"bias", summary.bias}};
}

/// Returns the errors of the fit to all systems, and of the fits that held each system out.
std::vector<Figures> shared_fit_groups(const SharedFit& fit) {
  std::vector<Figures> groups;
  const auto add = [&](const char* by, std::string_view name,
                       const std::function<bool(const FittedSample&)>& takes) {
    for (const std::int64_t size : kSizeOfEachClass) {
      std::vector<double> fitted, left_out;
      for (const FittedSample& sample : fit.samples) {
        if (size_class(sample.size) != size_class(size) || !takes(sample)) continue;
        fitted.push_back(sample.fitted_s / sample.measured_s - 1);
        if (sample.left_out_s) left_out.push_back(*sample.left_out_s / sample.measured_s - 1);
      }
      if (!fitted.empty())
        groups.push_back({{"by", by},
                          {"name", name},
                          {"size", size_class(size)},
                          {"rows", fitted.size()},
                          {"fitted", collective_error_figures(fitted)},
                          {"left_out", collective_error_figures(left_out)}});
    }
  };
  add("all", "all but broadcast and reduce", [](const auto& s) { return is_fitted(s.op); });
  for (const BenchOpInfo& op : bench_ops())
    add("op", op.name, [&](const FittedSample& s) { return s.op == op.op; });
  std::set<std::string> systems;
  for (const FittedSample& sample : fit.samples) systems.insert(sample.system);
  for (const std::string& system : systems)
    add("system", system,
        [&](const FittedSample& s) { return is_fitted(s.op) && s.system == system; });
  return groups;
}

std::string shared_fit_text(const std::vector<Figures>& groups,
                            const std::vector<Figures>& parameters) {
  std::string text = fmt::format(
      "errors in percent: median, mean and 90th percentile of the absolute ones, median of the "
      "signed ones\n{:30} {:15} {:>7} {:>31} {:>31}\n",
      "", "size", "rows", "in the fit", "system left out");
  for (const Figures& group : groups) {
    text += fmt::format("{:30} {:15} {:>7}", group.at("name").text(), group.at("size").text(),
                        group.at("rows").text());
    for (const Datum& errors : {group.at("fitted"), group.at("left_out")})
      if (const Figures* const of = errors.object())
        text += fmt::format(" {:7.1f} {:7.1f} {:7.1f} {:+7.1f}", percent_at(*of, "median_abs"),
                            percent_at(*of, "mean_abs"), percent_at(*of, "p90_abs"),
                            percent_at(*of, "bias"));
    text += "\n";
  }
  text += fmt::format("\n{:42} {:>12} {:>12} {:>8}\n", "parameter", "prior", "value", "+- %");
  for (const Figures& row : parameters)
    text += fmt::format("{:42} {:12.4g} {:12.4g} {:8.0f}\n", row.at("name").text(),
                        *row.at("prior").number(), *row.at("value").number(),
                        percent_at(row, "log_sigma"));
  return text;
}

/// Returns the errors at large and medium sizes, on the calibrated sweeps and on the others.
std::vector<Figures> one_sweep_groups(const std::vector<OneSweepError>& all) {
  std::vector<Figures> groups;
  for (const bool is_same : {true, false})
    for (const std::int64_t size : std::span(kSizeOfEachClass).first(2)) {
      StagedErrors errors;
      for (const OneSweepError& one : all)
        if (one.calibrated_on == is_same && size_class(one.size) == size_class(size))
          errors.add(one.shipped, one.fitted, one.corrected);
      if (!errors.shipped.empty())
        groups.push_back({{"sweep", is_same ? "the same sweep" : "the system's other sweeps"},
                          {"size", size_class(size)},
                          {"rows", errors.shipped.size()},
                          errors.medians()});
    }
  return groups;
}

std::string one_sweep_lines(const std::vector<Figures>& groups) {
  std::string text;
  for (const Figures& row : groups)
    text += fmt::format("{:27} {:15} {:>6} {:9.1f} {:9.1f} {:9.1f}\n", row.at("sweep").text(),
                        row.at("size").text(), row.at("rows").text(),
                        percent_at(row, "shipped_median_abs"), percent_at(row, "fitted_median_abs"),
                        percent_at(row, "corrected_median_abs"));
  return text;
}

}  // namespace

Answer calibration_answer(const Calibration& calibration) {
  const std::vector<Figures> groups = calibration_groups(calibration);
  const auto parameters = list_of(calibration.parameters, [](const CalibratedParameter& one) {
    return Figures{{"name", one.name},
                   {"shipped", one.before},
                   {"fitted", one.value},
                   {"log_sigma", one.sigma}};
  });
  const auto of_sample = [](const CalibratedSample& one) {
    return Figures{{"id", one.sample->id},
                   {"size_bytes", one.sample->row.size},
                   {"measured_s", one.sample->measured_s()},
                   {"shipped_s", one.before_s},
                   {"fitted_s", one.fitted_s},
                   {"corrected_s", one.corrected_s}};
  };
  const auto document = [&calibration, groups, parameters](Detail detail) {
    Document text(detail);
    const auto add_table = [&](const auto& rows, const std::vector<FigureColumn>& columns) {
      Table table = table_of(rows, columns);
      table.indent = 0;
      if (!rows.empty()) text.table(std::move(table));
    };
    const auto percent = scaled_format("{:.1f}", 100), value = scaled_format("{:.4g}", 1);
    text.page_title("Network profile " + calibration.profile.name);
    text.title(
        "median absolute errors in percent; a negative bias means that the machine is slower");
    add_table(groups, {{"size", "size"},
                       {"points", "points"},
                       {"shipped_median_abs", "shipped", percent},
                       {"fitted_median_abs", "fitted", percent},
                       {"corrected_median_abs", "corrected", percent},
                       {"shipped_bias", "shipped bias", scaled_format("{:+.1f}", 100)}});
    for (const Note& note : calibration.notes) {
      text.verbatim("note: " + wrap_text(note.text, 6));
      text.explains(note.code);
    }
    text.gap();
    add_table(parameters, {{"name", "parameter"},
                           {"shipped", "shipped", value},
                           {"fitted", "fitted", value},
                           {"log_sigma", "+- %", scaled_format("{:.0f}", 100)}});
    return text;
  };
  return {.schema = "stepcast.network_calibration/2",
          .figures = {{"network_profile", calibration.profile.name},
                      {"groups", groups},
                      {"parameters", parameters},
                      {"results", list_of(calibration.samples, of_sample)},
                      noted(calibration.warnings),
                      noted(calibration.notes)},
          .document = document,
          .csv_rows = [=] {
            return rows_of_lists({{"groups", groups}, {"parameters", parameters}});
          }};
}

Answer shared_fit_answer(const SharedFit& fit) {
  const std::vector<Figures> groups = shared_fit_groups(fit);
  std::vector<Figures> parameters;
  for (std::size_t i = 0; i < fit.parameters.size(); ++i)
    parameters.push_back({{"name", fit.parameters[i]},
                          {"prior", fit.priors[i]},
                          {"value", fit.values[i]},
                          {"log_sigma", fit.sigmas[i]}});
  const auto of_sample = [](const FittedSample& one) {
    return Figures{{"id", one.id},
                   {"measured_s", one.measured_s},
                   {"fitted_s", one.fitted_s},
                   {"left_out_s", one.left_out_s}};
  };
  const Figures tables = {{"groups", groups}, {"parameters", parameters}};
  return {
      .schema = "stepcast.network_fit/2",
      .figures = {tables, {"results", list_of(fit.samples, of_sample)}},
      .document = verbatim_document("Shared network profiles", shared_fit_text(groups, parameters)),
      .csv_rows = [=] { return rows_of_lists(tables); }};
}

Answer one_sweep_answer(const std::vector<OneSweepError>& errors) {
  std::map<std::string, std::vector<OneSweepError>> by_system;
  for (const OneSweepError& error : errors) by_system[error.system].push_back(error);
  const std::vector<Figures> groups = one_sweep_groups(errors);
  std::string text = fmt::format(
      "every system calibrated on one sweep; median absolute errors in percent\n"
      "(corrected: at sizes between those that the corrections have seen)\n"
      "{:27} {:15} {:>6} {:>9} {:>9} {:>9}\n{}",
      "", "size", "rows", "shipped", "fitted", "corrected", one_sweep_lines(groups));
  std::vector<Figures> systems, rows = groups;
  for (const auto& [system, own] : by_system) {
    const auto sweep = std::ranges::find_if(own, &OneSweepError::calibrated_on);
    STEPCAST_CHECK(sweep != own.end(), "a system that was calibrated on nothing");
    const Figures about = {{"system", system},
                           {"op", name_of(sweep->op)},
                           {"ranks", sweep->ranks},
                           {"nodes", sweep->nodes}};
    const std::vector<Figures> own_groups = one_sweep_groups(own);
    systems.push_back({about, {"groups", own_groups}});
    for (const Figures& group : own_groups) rows.push_back({about, group});
    text += fmt::format("\n{}: {} on {}, {}\n{}", system, name_of(sweep->op),
                        counted(sweep->ranks, "rank"), counted(sweep->nodes, "node"),
                        one_sweep_lines(own_groups));
  }
  return {.schema = "stepcast.one_sweep/2",
          .figures = {{"groups", groups}, {"systems", systems}},
          .document = verbatim_document("Calibration on one sweep", text),
          .csv_rows = [rows] { return rows; }};
}

}  // namespace stepcast

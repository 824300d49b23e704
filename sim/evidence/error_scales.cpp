#include "sim/evidence/error_scales.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <optional>
#include <utility>

#include "sim/base/error.h"
#include "sim/base/numerics/portable_math.h"
#include "sim/base/numerics/statistics.h"
#include "sim/evidence/error_model.h"

namespace stepcast {
namespace {

using ErrorTerms = std::span<const ErrorTerm>;
using Ratio = double Observation::*;

/// The width of the log-normal prior on each error term's sigma: the standard deviation of ln(sigma
/// / prior_sigma).
constexpr double kPriorSpread = 0.5;

double rounded(double figure) { return std::round(1000 * figure) / 1000; }

std::vector<const Observation*> without_team(std::span<const Observation> runs,
                                             std::optional<std::string_view> team) {
  std::vector<const Observation*> others;
  for (const Observation& run : runs)
    if (team_of(run.name) != team) others.push_back(&run);
  return others;
}

/// Fits the standard deviation (sigma) of each error term to `runs`. Returns the maximum a
/// posteriori values under log-normal priors, which maximize
///   log likelihood - sum over terms of (ln(sigma / prior_sigma) / kPriorSpread)^2 / 2.
/// Uses a coordinate search with shrinking steps, which stops when changing any sigma by 4 % brings
/// no improvement.
std::vector<double> fitted_sigmas(ErrorTerms terms, Ratio ratio,
                                  std::span<const Observation> runs) {
  const std::vector<const Observation*> all = without_team(runs, std::nullopt);
  const auto density = [&](const std::vector<double>& sigmas) {
    double sum = ErrorModel(terms, sigmas, ratio, all).log_likelihood();
    for (std::size_t i = 0; i < terms.size(); ++i) {
      const double deviation = natural_log(sigmas[i] / terms[i].prior_sigma) / kPriorSpread;
      sum -= deviation * deviation / 2;
    }
    return sum;
  };
  std::vector<double> sigmas;
  for (const ErrorTerm& term : terms) sigmas.push_back(term.prior_sigma);
  double best = density(sigmas);
  const auto improves = [&](double& sigma, double factor) {
    const double before = std::exchange(sigma, sigma * factor), now = density(sigmas);
    if (now <= best) sigma = before;
    return std::exchange(best, std::max(best, now)) < now;
  };
  for (const double step : {1.5, 1.15, 1.04})
    for (bool moved = true; std::exchange(moved, false);)
      for (double& sigma : sigmas) moved |= improves(sigma, step) || improves(sigma, 1 / step);
  std::ranges::transform(sigmas, sigmas.begin(), rounded);
  return sigmas;
}

/// Returns the error ln(run.*scored) of each run that has one, with the sigma that a model of
/// `ratio` gives it without the runs of its team.
std::vector<HeldOutError> held_out_errors(Ratio scored, ErrorTerms terms,
                                          const std::vector<double>& sigmas, Ratio ratio,
                                          std::span<const Observation> runs) {
  std::vector<HeldOutError> errors;
  std::optional<ErrorModel> model;
  for (const Observation& run : runs) {
    if (run.*scored <= 0) continue;
    if (!model || team_of(errors.back().run->name) != team_of(run.name))
      model.emplace(terms, sigmas, ratio, without_team(runs, team_of(run.name)));
    errors.push_back({&run, natural_log(run.*scored), model->forecast(run.regime, {}).all.sigma});
  }
  return errors;
}

void require_enough(const std::vector<double>& errors, const char* what) {
  if (errors.size() < kFewestErrors)
    throw Error(ErrorKind::kInput, "intervals need at least " + std::to_string(kFewestErrors) +
                                       " runs with " + what + ", but there are " +
                                       std::to_string(errors.size()) + "; add runs");
}

Percentiles percentiles_of(const std::vector<double>& errors) {
  Percentiles ends = {0.05, 0.25, 0.75, 0.95};
  for (double& end : ends) end = rounded(percentile(errors, end));
  return ends;
}

double median_size(std::vector<double> errors) {
  for (double& error : errors) error = std::abs(error);
  return median(errors);
}

/// Returns the negative log-likelihood of `errors`, up to a constant, for a Laplace distribution
/// whose scale is the best multiple of the stated sigma. Outliers move such a fit little.
double width_loss(std::span<const HeldOutError> errors, const TimeWidths& widths) {
  double sizes = 0, log_sigmas = 0;
  for (const HeldOutError& one : errors) {
    const double sigma = widths.stated_sigma(one.sigma);
    sizes += std::abs(one.error) / sigma;
    log_sigmas += natural_log(sigma);
  }
  return static_cast<double>(errors.size()) * natural_log(sizes) + log_sigmas;
}

/// Divides each error by its stated sigma. Older versions had defects that the `recent` ones lack,
/// so each version's errors are also scaled to the largest median magnitude of a recent one.
std::vector<double> standardized(std::span<const HeldOutError> first, const TimeWidths& widths,
                                 std::span<const std::string> recent) {
  std::map<std::string_view, std::vector<double>> by_commit;
  for (const HeldOutError& one : first)
    by_commit[one.run->first_commit].push_back(one.error / widths.stated_sigma(one.sigma));
  double level = 0;
  for (const auto& [version, errors] : by_commit)
    if (std::ranges::count(recent, version) > 0) level = std::max(level, median_size(errors));
  std::vector<double> all;
  for (const auto& [version, errors] : by_commit)
    if (const double size = median_size(errors); size > 0)
      for (const double error : errors) all.push_back(error * level / size);
  return all;
}

std::vector<double> memory_errors(const std::vector<double>& sigmas,
                                  std::span<const Observation> runs) {
  std::vector<double> errors;
  const Ratio ratio = &Observation::memory_ratio;
  for (const HeldOutError& one : held_out_errors(ratio, memory_error_terms(), sigmas, ratio, runs))
    errors.push_back(one.error / one.sigma);
  require_enough(errors, "a peak memory");
  return errors;
}

void write_scales(JsonWriter& json, const char* key, ErrorTerms terms,
                  const std::vector<double>& sigmas, const Percentiles& percentiles) {
  json.key(key);
  json.begin_object();
  for (std::size_t i = 0; i < terms.size(); ++i) json.member(terms[i].name, sigmas[i]);
  json.key("percentiles");
  json.begin_array(JsonWriter::Layout::kOneLine);
  for (const double end : percentiles) json.value(end);
  json.end_array();
  json.end_object();
}

void read_scales(const JsonValue& root, const char* key, ErrorTerms terms,
                 std::vector<double>& sigmas, Percentiles& percentiles) {
  Problems problems;
  Fields fields(root.member(key).value_or(root), problems);
  for (const ErrorTerm& term : terms) sigmas.push_back(fields.number(term.name));
  const auto list = fields.required_child("percentiles", "a list");
  problems.raise_if_any();
  const std::vector<JsonValue> ends = list.value_or(root).elements();
  for (std::size_t i = 0; i < percentiles.size(); ++i)
    percentiles[i] = ends.at(i).as_number().value_or(0);
}

}  // namespace

double TimeWidths::stated_sigma(double model_sigma) const {
  return std::sqrt((1 - common_share) * model_sigma * model_sigma +
                   common_share * median_sigma * median_sigma);
}

std::vector<HeldOutError> first_errors_of(std::span<const Observation> runs,
                                          const std::vector<double>& time_sigmas) {
  return held_out_errors(&Observation::first_ratio, time_error_terms(), time_sigmas,
                         &Observation::time_ratio, runs);
}

TimeWidths fit_time_widths(std::span<const HeldOutError> errors,
                           std::span<const std::string> recent) {
  std::vector<HeldOutError> newest;
  std::vector<double> sigmas;
  for (const HeldOutError& one : errors)
    if (std::ranges::count(recent, one.run->first_commit) > 0) {
      newest.push_back(one);
      sigmas.push_back(one.sigma);
    }
  require_enough(sigmas, "a first error of one commit");
  TimeWidths widths{.median_sigma = rounded(median(sigmas))};
  for (int percent = 5; percent < 100; percent += 5) {
    const TimeWidths other{.common_share = percent / 100.0, .median_sigma = widths.median_sigma};
    if (width_loss(newest, other) < width_loss(newest, widths)) widths = other;
  }
  const std::vector<double> scores = standardized(errors, widths, recent);
  const Percentiles ends = percentiles_of(scores);
  // Subtract the median error from the quartiles, so that the expected step time always lies
  // between them.
  const double bias = median(scores);
  widths.percentiles = {std::min(ends[0], kNormalPercentiles.front()), rounded(ends[1] - bias),
                        rounded(ends[2] - bias), std::max(ends[3], kNormalPercentiles.back())};
  return widths;
}

ErrorScales fit_error_scales(std::span<const Observation> runs,
                             std::span<const std::string> recent) {
  const ErrorTerms time = time_error_terms(), memory = memory_error_terms();
  ErrorScales scales{};
  scales.time_sigmas = fitted_sigmas(time, &Observation::time_ratio, runs);
  scales.memory_sigmas = fitted_sigmas(memory, &Observation::memory_ratio, runs);
  scales.time_widths = fit_time_widths(first_errors_of(runs, scales.time_sigmas), recent);
  scales.memory_percentiles = percentiles_of(memory_errors(scales.memory_sigmas, runs));
  return scales;
}

std::string to_json(const ErrorScales& scales) {
  JsonWriter json;
  json.begin_object();
  write_scales(json, "time", time_error_terms(), scales.time_sigmas,
               scales.time_widths.percentiles);
  json.member("time_common_share", scales.time_widths.common_share);
  json.member("time_median_sigma", scales.time_widths.median_sigma);
  write_scales(json, "memory", memory_error_terms(), scales.memory_sigmas,
               scales.memory_percentiles);
  json.end_object();
  return json.text();
}

ErrorScales read_error_scales(const JsonValue& root) {
  ErrorScales scales{};
  read_scales(root, "time", time_error_terms(), scales.time_sigmas, scales.time_widths.percentiles);
  Problems problems;
  Fields fields(root, problems);
  scales.time_widths.common_share = fields.number("time_common_share");
  scales.time_widths.median_sigma = fields.number("time_median_sigma");
  problems.raise_if_any();
  read_scales(root, "memory", memory_error_terms(), scales.memory_sigmas,
              scales.memory_percentiles);
  return scales;
}

}  // namespace stepcast

#include "sim/apps/choose/search/against.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <cmath>
#include <functional>
#include <limits>
#include <utility>

#include "sim/apps/choose/search/plan_pattern.h"
#include "sim/apps/choose/search/rates.h"
#include "sim/apps/choose/search/simple_plans.h"
#include "sim/base/numerics/portable_math.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/human_text.h"
#include "sim/predict/repair/plan_repair.h"
#include "sim/predict/result/run_step.h"
#include "sim/report/answer_parts.h"
#include "sim/report/report_json.h"
#include "sim/scenario/references.h"
#include "sim/stepcast.h"
#include "sim/topology/device_labels.h"

namespace stepcast {
namespace {

constexpr double kTokens = 1e12;
// The root finder's tolerance, on both ln(factor) and ln(time ratio).
constexpr double kNear = 1e-4;

/// One of the two compared scenarios, with its programs and prediction. time() and time_with()
/// return the expected time to train on kTokens tokens.
struct Side {
  const Scenario& scenario;
  Job job;
  Report report;

  explicit Side(const Scenario& of)
      : scenario(of), job(build_timed_programs(of)), report(predict(of, job, {}).report) {}

  Seconds time() const { return report.expected_step_time * report.steps_per_trillion_tokens; }
  Seconds time_with(const Rate& rate, double factor) const {
    return report.expected_time_of(step_with(scenario, job, rate, factor)) *
           report.steps_per_trillion_tokens;
  }
};

bool is_shared(Unknown of, const Scenario& a, const Scenario& b) {
  if (of == Unknown::kNode || of == Unknown::kNetwork) return a.topology.name == b.topology.name;
  return a.stack.name == b.stack.name &&
         (of == Unknown::kCpu || a.topology.device.name == b.topology.device.name);
}

/// Evaluates the gap between two scenarios, ln(slower scenario's time / faster scenario's time),
/// after scaling one speed parameter by a factor. The gap is zero at the break-even
/// factor.
using Gap = std::function<double(double factor)>;

/// Finds the root of `gap`, and returns it as ln(factor). `inner` and `outer` are values of
/// ln(factor) that bracket the root, and `gap_inner` and `gap_outer` are the gaps there. The gap is
/// nearly linear in ln(factor), so this uses regula falsi. Every third iteration bisects, in case
/// regula falsi stalls.
double closed_between(const Gap& gap, double inner, double gap_inner, double outer,
                      double gap_outer) {
  for (int step = 0; step < 30; ++step) {
    const double straight = inner + (outer - inner) * gap_inner / (gap_inner - gap_outer);
    const double middle = step % 3 == 2 ? (inner + outer) / 2 : straight;
    const double there = gap(exponential(middle));
    if (std::abs(there) < kNear || std::abs(outer - inner) < kNear) return middle;
    (there > 0 ? inner : outer) = middle;
    (there > 0 ? gap_inner : gap_outer) = there;
  }
  return inner;
}

/// Returns the factor on a speed parameter at which both scenarios take equally long. Searches
/// outwards from 1, between 1/8 and 8, and returns the nearest such factor, if any.
std::optional<double> turning_point(const Gap& gap, double gap_now) {
  if (gap_now == 0) return 1;
  constexpr std::array<double, 3> kFactors = {2, 4, 8};
  struct Side {
    double sign, last, gap;
  };
  std::array<Side, 2> sides{{{1, 0, gap_now}, {-1, 0, gap_now}}};
  for (const double factor : kFactors) {
    std::optional<double> nearest;
    for (Side& side : sides) {
      const double here = side.sign * natural_log(factor);
      const double there = gap(exponential(here));
      if (there <= 0) {
        const double found = closed_between(gap, side.last, side.gap, here, there);
        if (!nearest || std::abs(found) < std::abs(*nearest)) nearest = found;
      }
      side.last = here;
      side.gap = there;
    }
    if (nearest) return exponential(*nearest);
  }
  return std::nullopt;
}

std::optional<DollarsPerHour> even_price(const Side& slower, const Side& faster) {
  const DollarsPerHour price = faster.scenario.topology.price_per_gpu_hour;
  if (price == DollarsPerHour{}) return std::nullopt;
  const auto rented = [](const Side& side) {
    return static_cast<double>(num_gpus(side.report) + side.report.idle_gpus);
  };
  return price * (faster.time() * rented(faster) / (slower.time() * rented(slower)));
}

/// Formats a break-even factor, such as "20.0 % faster". If the factor scales a network bandwidth,
/// appends the scaled and the original bandwidth.
std::string meaning(const Scenario& scenario, const TurningPoint& point) {
  const Node& node = scenario.topology.node;
  BytesPerSec rate;
  if (point.rate == kBetweenNodes) rate = node.nic_bandwidth;
  if (point.rate == kInsideNodes) rate = node.intra_bandwidth;
  const double factor = *point.factor;
  const char* const direction = factor > 1 ? "faster" : "slower";
  std::string change = factor > 2 || factor < 0.5
                           ? fmt::format("{:.3g} times as fast", factor)
                           : fmt::format("{:.1f} % {}", 100 * std::abs(factor - 1), direction);
  if (rate == BytesPerSec{}) return change;
  return change + " (" + to_text(rate * factor) + " instead of " + to_text(rate) + ")";
}

Document break_even_document(const Scenario& faster, const Scenario& slower,
                             const BreakEven& break_even, Detail detail) {
  constexpr std::size_t kMargin = 10;
  Document document(detail, kTextWidth, kMargin);
  const auto add_contender = [&](const char* label, const Scenario& one, const Report& report,
                                 Seconds time) {
    document.line(
        label,
        fmt::format("{}: {} for {} {} on {}{}", one.name, duration_text(time), count_text(kTokens),
                    report.facts->unit, gpus_label(one.topology, one.num_gpus),
                    report.fit == Fit::kFits ? "" : ", " + fit_clause(report.fit)));
    document.line("", report.facts->plan_summary, ", ");
  };
  document.title(fmt::format(R"("{}" takes {:.1f} % longer than "{}".)", slower.name,
                             100 * (break_even.slower_time / break_even.faster_time - 1),
                             faster.name));
  document.gap();
  add_contender("faster:", faster, break_even.faster, break_even.faster_time);
  add_contender("slower:", slower, break_even.slower, break_even.slower_time);
  document.place_warnings();
  document.gap();
  Table changes{
      .columns = {text_column("change")}, .indent = 4, .has_header = false, .wraps = true};
  std::vector<std::string> never;
  for (const TurningPoint& point : break_even.points)
    if (point.factor)
      changes.add({fmt::format("{} {} for {}, which is {:.1f} standard deviations away",
                               rate_label(point.rate), meaning(slower, point),
                               point.of_both ? "both" : "the slower one", point.sigmas)});
    else
      never.push_back(rate_label(point.rate));
  if (changes.rows.empty()) {
    document.paragraph("No single factor, scaled by 1/8 to 8, makes the slower one as fast.");
  } else {
    document.paragraph("Any one of these changes would make both equally fast:");
    document.table(std::move(changes));
    if (!never.empty())
      document.paragraph(
          fmt::format("No break-even point when scaled by 1/8 to 8: {}.", fmt::join(never, ", ")));
  }
  if (break_even.even_at)
    document.paragraph(
        fmt::format("The slower one breaks even in cost at {:.2f} USD per GPU hour ({:.2f} now).",
                    break_even.even_at->value(), slower.topology.price_per_gpu_hour.value()));
  return document;
}

Figures contender_figures(const Scenario& scenario, const Report& report, Seconds time) {
  return {{"scenario", scenario.name},
          {"topology", scenario.topology.name},
          scenario.recorded ? Figures() : plan_figures(scenario.plan),
          {"time_per_trillion_tokens_s", time},
          {"fit", name_of(report.fit)},
          job_figures(scenario, report),
          row_name(scenario.name)};
}

Figures turning_point_figures(const TurningPoint& point) {
  return {{"name", point.rate},
          {"of_both", point.of_both},
          {"factor", point.factor ? *point.factor : Datum(nullptr)},
          {"sigmas", when(!std::isinf(point.sigmas), point.sigmas)}};
}

}  // namespace

BreakEven find_break_even(const Scenario& scenario, const Scenario& other) {
  const Side first(scenario), second(other);
  const auto unit = [](const Side& side) {
    return side.report.facts->tokens > 0 ? side.report.facts->unit : "an unknown batch";
  };
  if (unit(first) != unit(second) || first.report.facts->tokens == 0)
    throw Error(ErrorKind::kInput,
                scenario.file + " trains on " + unit(first) + ", and " + other.file + " on " +
                    unit(second) +
                    "; --against needs two jobs whose batches are known, in the same unit");
  const bool other_is_faster = second.time() < first.time();
  const Side& faster = other_is_faster ? second : first;
  const Side& slower = other_is_faster ? first : second;
  BreakEven break_even{.faster = faster.report,
                       .slower = slower.report,
                       .faster_time = faster.time(),
                       .slower_time = slower.time(),
                       .other_is_faster = other_is_faster,
                       .points = {}};
  for (const Rate& rate : rates_of(slower.scenario)) {
    if (!rate.part_of.empty()) continue;
    TurningPoint point{.rate = rate.name, .of_both = is_shared(rate.of, scenario, other)};
    const auto gap = [&](double factor) {
      const Seconds to_match = point.of_both ? faster.time_with(rate, factor) : faster.time();
      return natural_log(slower.time_with(rate, factor) / to_match);
    };
    point.factor = turning_point(gap, natural_log(break_even.slower_time / break_even.faster_time));
    point.sigmas = std::numeric_limits<double>::infinity();
    const double sigma = sigma_of_rates(rate.of, slower.report.regime, slower.report.evidence);
    if (point.factor && sigma > 0) point.sigmas = std::abs(natural_log(*point.factor)) / sigma;
    break_even.points.push_back(point);
  }
  std::ranges::stable_sort(break_even.points, {}, &TurningPoint::sigmas);
  break_even.even_at = even_price(slower, faster);
  return break_even;
}

Scenario opponent(const Scenario& scenario, const std::string& other, const Library& library) {
  const bool is_plan =
      other.find_first_of(" =,") != std::string::npos && !is_path(other) && !other.starts_with('{');
  if (!is_plan) return load_scenario(other, library);
  require_described(scenario, "another plan");
  const PlanPattern pattern = read_plan_pattern(other);
  Scenario changed =
      with_found_plan(scenario, plan_on_gpus(pattern, scenario.plan, scenario.num_gpus));
  changed.name = "with " + other;
  take_node_of_experts(changed);
  if (plan_problems(changed, changed.plan).empty()) return changed;
  RepairRequest request{.is_minor = true};
  for (const FieldRow<Plan>* const row : pattern.fields)
    request.edits.push_back(
        {"plan." + std::string(row->spec.key), field_text(*row, pattern.values)});
  Scenario repaired = changed;
  const bool is_valid = repair_plan(repaired, request).is_valid;
  return is_valid && same_plan(pattern.applied_to(repaired.plan), repaired.plan) ? repaired
                                                                                 : changed;
}

Answer break_even_answer(const Scenario& scenario, const Scenario& other,
                         const BreakEven& break_even) {
  const Scenario& faster = break_even.other_is_faster ? other : scenario;
  const Scenario& slower = break_even.other_is_faster ? scenario : other;
  return {
      .schema = "stepcast.duel/2",
      .figures = {{"faster", contender_figures(faster, break_even.faster, break_even.faster_time)},
                  {"slower", contender_figures(slower, break_even.slower, break_even.slower_time)},
                  {"turning_points", list_of(break_even.points, turning_point_figures)},
                  {"even_at_usd_per_gpu_hour", break_even.even_at}},
      .rows = "turning_points",
      .document = [&](Detail detail) {
        return break_even_document(faster, slower, break_even, detail);
      }};
}

}  // namespace stepcast

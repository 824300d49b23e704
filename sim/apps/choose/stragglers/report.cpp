#include "sim/apps/choose/stragglers/report.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "sim/predict/length_waits.h"

namespace stepcast {
namespace {

std::string slowdown_text(const UnevenSteps& steps) {
  constexpr double kRoundingError = 1e-9;
  const double change = steps.expected_with / steps.expected_without - 1;
  const bool is_shorter = change < -kRoundingError;
  std::string text =
      "the step is " + number_text(100 * (is_shorter ? -change : std::max(change, 0.0)), 3) +
      (is_shorter ? " % shorter than " : " % longer than ") + to_text(steps.expected_without);
  if (!is_shorter) return text;
  return text +
         ". A delay can shorten the step: it staggers transfers that would otherwise compete for "
         "shared links.";
}

/// Splits off the idle time that stragglers cause. `idle` and `without` are the idle times by
/// category, with and without stragglers. Each category's increase is moved to
/// `steps.straggler_wait`, and the new breakdown is stored in `steps.idle`.
void separate_straggler_wait(std::vector<Share> idle, const std::vector<Share>& without,
                             UnevenSteps& steps) {
  for (Share& share : idle) {
    const auto same = std::ranges::find(without, share.name, &Share::name);
    const Seconds usual = std::min(share.time, same == without.end() ? Seconds(0) : same->time);
    steps.straggler_wait += share.time - usual;
    share.time = usual;
  }
  idle.push_back({"waiting for the straggler", steps.straggler_wait});
  std::erase_if(idle, [](const Share& share) { return share.time <= Seconds(0); });
  std::ranges::stable_sort(idle, std::ranges::greater(), &Share::time);
  steps.idle = std::move(idle);
}

}  // namespace

UnevenSteps uneven_steps(const Scenario& even, const SlowCluster& slow, Report& report,
                         const Unevenness& asked, const DrawProgress& progress) {
  UnevenSteps steps;
  if (asked.jitter) require_equal_microbatches(even, "--jitter");
  if (!asked.slow.empty()) {
    SimulateOptions options;
    options.fidelity = slow.options.fidelity;
    const Report without = predict(even, options).report;
    raise_expectation(slow.scenario,
                      without.expected_time_of(std::min(report.busy_time, without.busy_time)),
                      report);
    steps.without = without.step_time;
    steps.expected_without = without.expected_step_time;
    steps.expected_with = report.expected_step_time;
    separate_straggler_wait(report.idle, without.idle, steps);
  }
  if (!asked.jitter) return steps;
  Jitter jitter = *asked.jitter;
  jitter.slowdown = slow.options.slowdown;
  for (const Seconds busy : jittered_steps(slow.scenario, write_programs(slow.scenario), jitter,
                                           progress, slow.options.fidelity)) {
    steps.drawn.push_back(std::max(busy, report.loader_time));
    steps.expected_drawn.push_back(report.expected_time_of(busy));
  }
  return steps;
}

LabeledLines uneven_steps_lines(const Unevenness& asked, const UnevenSteps& steps) {
  LabeledLines lines;
  std::string parts;
  for (const SlowPart& part : asked.slow) parts += (parts.empty() ? "" : ", ") + to_text(part);
  if (!parts.empty()) lines.emplace_back("slow", parts + ": " + slowdown_text(steps));
  if (steps.drawn.empty()) return lines;
  lines.emplace_back("jitter", "P50 " + to_text(percentile(steps.expected_drawn, 0.5)) + ", P90 " +
                                   to_text(percentile(steps.expected_drawn, 0.9)) + ", P99 " +
                                   to_text(percentile(steps.expected_drawn, 0.99)) + " of " +
                                   std::to_string(steps.drawn.size()) + " steps");
  return lines;
}

Figures uneven_steps_figures(const Unevenness& asked, const UnevenSteps& steps) {
  const Figures slow = {
      {"parts", list_of(asked.slow, [](const SlowPart& part) { return to_text(part); })},
      {"expected_step_time_without_s", steps.expected_without},
      {"straggler_wait_s", steps.straggler_wait},
      {"simulated", Figures{{"step_time_without_s", steps.without}}}};
  Figures figures = {{"slow_parts", when(!asked.slow.empty(), slow)}};
  if (steps.drawn.empty()) return figures;
  Figures jitter = {{"draws", steps.drawn.size()}}, simulated;
  for (const int percent : {50, 90, 99}) {
    const std::string key = fmt::format("p{}_s", percent);
    jitter.add("expected_" + key, percentile(steps.expected_drawn, percent / 100.0));
    simulated.add(key, percentile(steps.drawn, percent / 100.0));
  }
  return figures.add("jitter", jitter.add("simulated", simulated));
}

}  // namespace stepcast

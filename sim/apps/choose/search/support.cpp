#include "sim/apps/choose/search/support.h"

#include <set>
#include <string>
#include <utility>

#include "sim/apps/choose/search/ranking.h"
#include "sim/base/messages/audience.h"
#include "sim/base/printed.h"

namespace stepcast {
namespace {

/// Returns whether `winner` is faster than `own` only because the GPUs of `own` wait for the CPU.
bool only_escapes_cpu_limit(const Report& winner, const Report& own) {
  if (own.cpu_load < kCloseCpuLoad ||
      own.expected_step_time <= winner.expected_step_time * (1 + kEqualWithin))
    return false;
  double busy_share = own.communication_share;
  for (const Share& kernels : own.compute) busy_share += kernels.time / own.step_time;
  return own.step_time * busy_share <= winner.step_time * (1 + kEqualWithin);
}

}  // namespace

bool is_supported(const Report& report) {
  return report.regime.is_calibrated ||
         (report.evidence.has_near_run() &&
          (report.evidence.nearest_is_own || !close_limit(report.regime)));
}

std::vector<Note> notes_of_choice(const Scenario& scenario) {
  std::vector<Note> notes;
  const Training& training = scenario.training;
  if (!scenario.recorded && !training.formats.master_weights && !training.adapters &&
      size_of(training.precision) < 4)
    notes.push_back(warning_note(
        kNoMasterWeightsCode, "it trains without fp32 master weights, so small updates round away" +
                                  or_for_buyer("; --set training.master_weights=true keeps them")));
  return notes;
}

std::vector<Note> notes_of_found(const SearchResult& result, const FoundPlan& found) {
  std::vector<Note> notes = notes_of_choice(result.questions[found.question]);
  if (!result.own || result.plans.empty() || !is_same_choice(found, result.plans.front()))
    return notes;
  const std::optional<FoundPlan>& own = result.own->found;
  if (own && own->report && own->question == found.question &&
      only_escapes_cpu_limit(*found.report, *own->report))
    notes.push_back(
        warning_note("escapes_cpu_limit",
                     "the gain over your plan only escapes a predicted CPU limit, which a faster "
                     "CPU or CUDA graphs also remove; time both plans before you switch"));
  return notes;
}

Seconds measured_own_step(const SearchResult& result) {
  if (!result.own || !result.own->found) return Seconds(0);
  return result.questions[result.own->found->question].published.step_time;
}

std::vector<PlanPattern> measured_layouts(const Regime& regime, std::span<const Observation> own,
                                          const PlanPattern& fixed) {
  constexpr std::size_t kMaxLayouts = 4;
  const RegimePoint point(regime);
  std::set<std::pair<double, std::string>> near;
  for (const std::span<const Observation> runs : {own, shipped_runs()})
    for (const Observation& run : runs) {
      const Regime& other = run.regime;
      const double distance = point.workload_distance_to(RegimePoint(other));
      if (run.time_ratio > 0 && distance <= kNearRunDistance && other.experts == regime.experts)
        near.emplace(distance,
                     printed("tp %.0f, pp %.0f, cp %.0f, ep %.0f, zero_stage %d", other.tp,
                             other.pp, other.cp, other.ep, other.zero_stage > 1 ? 3 : 1));
    }
  std::set<std::string> seen;
  std::vector<PlanPattern> layouts;
  for (const auto& [distance, text] : near) {
    if (layouts.size() == kMaxLayouts || !seen.insert(text).second) continue;
    layouts.emplace_back(read_plan_pattern(text)).add(fixed);
  }
  return layouts;
}

}  // namespace stepcast

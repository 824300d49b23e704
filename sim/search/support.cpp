#include "sim/search/support.h"

#include <set>
#include <string>
#include <utility>

#include "sim/base/printed.h"

namespace stepcast {

bool is_supported(const Report& report) {
  return report.regime.is_calibrated ||
         (report.evidence.has_near_run() &&
          (report.evidence.nearest_is_own || !close_limit(report.regime)));
}

std::vector<PlanPattern> measured_layouts(const Regime& regime, std::span<const Observation> own,
                                          const PlanPattern& fixed) {
  constexpr std::size_t kMostLayouts = 4;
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
    if (layouts.size() == kMostLayouts || !seen.insert(text).second) continue;
    PlanPattern& layout = layouts.emplace_back(read_plan_pattern(text));
    layout.values = fixed.applied_to(layout.values);
    for (const FieldRow<Plan>* const field : fixed.fields) layout.pin(field->spec.key);
  }
  return layouts;
}

}  // namespace stepcast

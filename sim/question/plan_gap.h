// Computes how much faster a searched plan is than a framework's default settings.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sim/base/json_writer.h"
#include "sim/predict/result/step_report.h"
#include "sim/question/question.h"
#include "sim/search/simple_plans.h"

namespace stepcast {

struct PlanGap {
  Recommendation faster;
  double speedup = 1;  ///< the expected step of the usual plan over that of `faster`
};

/// Returns the speedup of a short search's plan over `usual`, the report of `source`. The search
/// may use the memory savings `economies`. Returns nothing unless `source` has its default plan and
/// the speedup is significant.
std::optional<PlanGap> find_plan_gap(const ScenarioSource& source, const Library& library,
                                     const Report& usual, std::vector<Economy> economies);

/// Returns "1.43 times as fast (992 ms per step) with microbatch 4".
std::string plan_gap_text(const PlanGap& gap);

/// Writes the member "faster_plan".
void write_plan_gap(JsonWriter& json, const PlanGap& gap);

}  // namespace stepcast

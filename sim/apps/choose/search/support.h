// Checks whether a plan's prediction is backed by measurements of similar runs, and proposes plans
// that resemble measured runs.
#pragma once

#include <vector>

#include "sim/apps/choose/search/search.h"

namespace stepcast {

/// Returns whether the prediction in `report` is backed by measurements. This is always true if the
/// cluster and the software stack are calibrated. Otherwise a similar run must have been measured.
/// If the network or the CPU is close to being the bottleneck, that run must be one of the user's
/// own.
bool is_supported(const Report& report);

inline constexpr const char* kNoMasterWeightsCode = "no_master_weights";

/// Returns the warnings about the training settings that a search has chosen.
std::vector<Note> notes_of_choice(const Scenario& scenario);

/// Returns the warnings about `found`, a plan of `result` with a report, beyond those of its
/// prediction.
std::vector<Note> notes_of_found(const SearchResult& result, const FoundPlan& found);

/// Returns the measured step time that the scenario file gives for its own plan, or 0 if there is
/// none.
Seconds measured_own_step(const SearchResult& result);

/// Returns up to four partial plans, each with the parallel degrees and ZeRO stage of a measured
/// run whose workload is similar to `regime`. The most similar run comes first. Both the user's
/// runs (`own`) and the shipped runs are considered. Fields that are set in `fixed` override a
/// run's values.
std::vector<PlanPattern> measured_layouts(const Regime& regime, std::span<const Observation> own,
                                          const PlanPattern& fixed);

}  // namespace stepcast

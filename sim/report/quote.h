// A quote is a reproducible snapshot of a prediction: a scenario with all referenced files inlined,
// and its predicted step time. The file is an ordinary scenario. Predicting it again reports
// whether the step time is still the same, and what has changed.
#pragma once

#include <span>
#include <string>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns a reproducible JSON snapshot of a prediction: the scenario with its files inlined and
/// the overrides `changes` applied (scenario/written_out.h), and the predicted `step_time`.
std::string quotation(const std::string& name_or_path, const Library& library,
                      std::span<const std::string> changes, Seconds step_time);

/// Returns a sentence or two that compare the step time stored in a scenario's snapshot (its
/// "quote") with the newly predicted `step_time`, or an empty string if the scenario has no quote.
/// `changes` are the overrides of the new prediction.
std::string quote_remark(const std::string& name_or_path, const Library& library,
                         std::span<const std::string> changes, Seconds step_time);

}  // namespace stepcast

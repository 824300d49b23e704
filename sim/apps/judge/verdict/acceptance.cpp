#include "sim/apps/judge/verdict/acceptance.h"

#include <cmath>

#include "sim/base/printed.h"

namespace stepcast {

std::string Acceptance::failure_of(const Verdict& verdict) const {
  const auto failure = [&](const char* name, JudgedValue value, bool above, bool below) {
    if (tolerance) {
      value.low = value.predicted * (1 - *tolerance);
      value.high = value.predicted * (1 + *tolerance);
    }
    const bool is_above = value.outcome() == Outcome::kAbove;
    if (value.outcome() == Outcome::kInside || !(is_above ? above : below)) return std::string();
    return printed("its %s is %.1f %% %s the prediction, and %s %.1f %%", name,
                   100 * std::abs(value.ratio() - 1), is_above ? "above" : "below",
                   tolerance ? "the tolerance is" : "the interval ends at",
                   100 * std::abs((is_above ? value.high : value.low) / value.predicted - 1));
  };
  if (verdict.out_of_memory && is_given()) return "it ran out of memory";
  std::string text = verdict.time ? failure("step time", *verdict.time, slower, faster) : "";
  if (text.empty() && has_comparable_memory(verdict))
    text = failure("peak memory", *verdict.memory, more_memory, less_memory);
  return text;
}

}  // namespace stepcast

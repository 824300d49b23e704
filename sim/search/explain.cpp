#include "sim/search/explain.h"

#include <algorithm>
#include <cmath>
#include <functional>

#include "sim/base/json_writer.h"
#include "sim/base/numerics/portable_math.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/search/rates.h"
#include "sim/stepcast.h"

namespace stepcast {

double gain_of(double elasticity) {
  const double gain = 100 * (exponential(elasticity * natural_log(1.1)) - 1);
  return std::abs(gain) < 0.05 ? 0 : gain;
}

std::string bound_by_text(const Explanation& explanation) {
  const InputEffect& most =
      *std::ranges::min_element(explanation.inputs, {}, &InputEffect::elasticity);
  return printed("Bound by %s: a 10 %% speedup there makes the step %.1f %% shorter.",
                 std::string(most.name).c_str(), -gain_of(most.elasticity));
}

Explanation explain(const Scenario& scenario) {
  constexpr double kNudge = 1.1;
  const Job job = build_timed_programs(scenario);
  Explanation explanation{.step_time = predict_step_time(scenario, job), .inputs = {}, .other = -1};
  for (const Rate& input : rates()) {
    const double sigma = input.sigma(scenario);
    const double end = exponential(kSigmasOf90Percent * sigma);
    const double change =
        step_with(scenario, job, input, kNudge) / step_with(scenario, job, input, 1 / kNudge);
    explanation.inputs.push_back({.name = input.name,
                                  .elasticity = natural_log(change) / (2 * natural_log(kNudge)),
                                  .sigma = sigma,
                                  .fast = step_with(scenario, job, input, end),
                                  .slow = step_with(scenario, job, input, 1 / end)});
    explanation.other -= explanation.inputs.back().elasticity;
  }
  std::ranges::stable_sort(explanation.inputs, std::ranges::greater(),
                           [](const InputEffect& effect) { return effect.slow - effect.fast; });
  return explanation;
}

std::string explanation_table(const Scenario& scenario, const Explanation& explanation) {
  constexpr double kBarWidth = 30;
  const Seconds widest = explanation.inputs.front().slow - explanation.inputs.front().fast;
  std::string text =
      scenario.name + "\n  " + to_text(scenario.plan) + "\n\n  step time " +
      to_text(explanation.step_time) + "\n  " + bound_by_text(explanation) + "\n\n" +
      printed("  %-24s %10s  %s\n", "factor, varied alone", "10 % more", "step in its 90 % range");
  for (const InputEffect& effect : explanation.inputs) {
    const double share = widest > Seconds(0) ? (effect.slow - effect.fast) / widest : 0;
    const std::string bar(static_cast<std::size_t>(std::max(0L, std::lround(kBarWidth * share))),
                          '#');
    const std::string range = to_text(effect.fast) + " to " + to_text(effect.slow);
    text += printed("  %-24s %8.1f %%  %s", std::string(effect.name).c_str(),
                    gain_of(effect.elasticity), range.c_str());
    if (!bar.empty()) text += std::string(range.size() < 22 ? 23 - range.size() : 1, ' ') + bar;
    text += "\n";
  }
  if (std::abs(explanation.other) >= 0.01)
    text += printed("  %-24s %8.1f %%\n", "none of these", gain_of(explanation.other));
  return text;
}

std::string explanation_json(const Scenario& scenario, const Explanation& explanation) {
  JsonWriter json;
  json.begin_object();
  json.member("schema", "stepcast.explanation/1");
  json.member("scenario", scenario.name);
  json.member("step_time_s", explanation.step_time.value());
  json.key("inputs");
  json.begin_array();
  for (const InputEffect& effect : explanation.inputs) {
    json.begin_object(JsonWriter::Layout::kOneLine);
    json.member("name", effect.name);
    json.member("elasticity", effect.elasticity);
    json.member("relative_sigma", effect.sigma);
    json.member("fast_s", effect.fast.value());
    json.member("slow_s", effect.slow.value());
    json.end_object();
  }
  json.end_array();
  json.member("other_elasticity", explanation.other);
  json.end_object();
  return json.text();
}

}  // namespace stepcast

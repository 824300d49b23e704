#include "sim/search/explain.h"

#include <algorithm>
#include <cmath>
#include <functional>

#include "sim/base/json_writer.h"
#include "sim/base/numerics/portable_math.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/text_wrap.h"
#include "sim/report/evidence_report.h"
#include "sim/search/rates.h"
#include "sim/stepcast.h"

namespace stepcast {

namespace {

constexpr double kNudge = 1.1;

InputEffect effect_of(const Rate& rate, const Scenario& scenario, const Job& job, Seconds step) {
  const double sigma = sigma_of(rate, scenario);
  const double end = exponential(kSigmasOf90Percent * sigma);
  InputEffect effect{.name = rate.name, .sigma = sigma, .fast = step, .slow = step};
  // A rate that can fall to the lowest value without any effect never limits the step.
  const bool end_is_lowest = end >= kNudge;
  const Seconds lowest = step_with(scenario, job, rate, 1 / std::max(end, kNudge));
  if (lowest == step) return effect;
  const Seconds next = step_with(scenario, job, rate, 1 / std::min(end, kNudge));
  const Seconds faster = step_with(scenario, job, rate, kNudge);
  const Seconds slower = end_is_lowest ? next : lowest;
  effect.elasticity = natural_log(faster / slower) / (2 * natural_log(kNudge));
  effect.gain = faster / step - 1;
  effect.fast = step_with(scenario, job, rate, end);
  effect.slow = end_is_lowest ? lowest : next;
  return effect;
}

/// `part_of` names the input that a kind of link belongs to, and is empty for an input.
void write_effect(JsonWriter& json, const InputEffect& effect, std::string_view part_of) {
  json.begin_object(JsonWriter::Layout::kOneLine);
  json.member("name", effect.name);
  json.member("label", rate_label(effect.name));
  if (!part_of.empty()) json.member("part_of", part_of);
  json.member("elasticity", effect.elasticity);
  json.member("relative_sigma", effect.sigma);
  json.member("fast_s", effect.fast.value());
  json.member("slow_s", effect.slow.value());
  json.member("change_if_faster", effect.gain);
  json.end_object();
}

}  // namespace

double gain_of(double elasticity) { return exponential(elasticity * natural_log(kNudge)) - 1; }

std::string gain_text(double gain) {
  return printed("%.1f %%", std::abs(gain) < 0.0005 ? 0 : 100 * gain);
}

std::vector<ExplanationRow> explanation_rows(const Explanation& explanation) {
  std::vector<ExplanationRow> rows;
  for (const InputEffect& input : explanation.inputs) {
    rows.push_back({rate_label(input.name), false, &input});
    for (const InputEffect& link : input.links)
      rows.push_back({rate_label(link.name), true, &link});
  }
  return rows;
}

const InputEffect& bottleneck_of(const Explanation& explanation) {
  const InputEffect& input = *std::ranges::min_element(explanation.inputs, {}, &InputEffect::gain);
  const auto link = std::ranges::min_element(input.links, {}, &InputEffect::gain);
  return link != input.links.end() && link->gain < input.gain / 2 ? *link : input;
}

const InputEffect* close_limit_of(const Explanation& explanation) {
  constexpr double kWorthNaming = 0.05;
  const InputEffect& bottleneck =
      *std::ranges::min_element(explanation.inputs, {}, &InputEffect::gain);
  for (const InputEffect& input : explanation.inputs) {
    const double loss = input.slow / explanation.step_time - 1;
    // A gain of 10 % in the rate is 1 / 11 of the time that it affects.
    const double by_slope =
        -input.gain * kNudge / (kNudge - 1) * (exponential(kSigmasOf90Percent * input.sigma) - 1);
    const bool is_widest = &input == &explanation.inputs.front();
    if (&input != &bottleneck && loss - (is_widest ? 0 : by_slope) >= kWorthNaming) return &input;
  }
  return nullptr;
}

std::string bound_by_text(const Explanation& explanation) {
  const InputEffect& most = bottleneck_of(explanation);
  const InputEffect* const limit = close_limit_of(explanation);
  const std::string gain = "makes the step " + gain_text(-most.gain) + " shorter.";
  if (!limit) return "Bound by " + rate_label(most.name) + ": a 10 % speedup there " + gain;
  return "Close to the limit of " + rate_label(limit->name) + ", and bound by " +
         rate_label(most.name) + ", where a 10 % speedup " + gain;
}

std::string limit_text(const Explanation& explanation) {
  const InputEffect* const limit = close_limit_of(explanation);
  if (!limit) return "";
  return printed("A slowdown of %s by %.0f %% makes the step %.0f %% longer.",
                 rate_label(limit->name).c_str(),
                 100 * (1 - exponential(-kSigmasOf90Percent * limit->sigma)),
                 100 * (limit->slow / explanation.step_time - 1));
}

Explanation in_expected_time(Explanation explanation) {
  if (!explanation.report) return explanation;
  const double factor = explanation.report->expected_step_time / explanation.step_time;
  const auto scale = [&](InputEffect& effect) {
    effect.fast = effect.fast * factor;
    effect.slow = effect.slow * factor;
  };
  explanation.step_time = explanation.report->expected_step_time;
  for (InputEffect& input : explanation.inputs) {
    scale(input);
    std::ranges::for_each(input.links, scale);
  }
  return explanation;
}

Explanation explain(const Scenario& scenario) {
  const Job job = build_timed_programs(scenario);
  Explanation explanation{.step_time = predict_step_time(scenario, job),
                          .inputs = {},
                          .other = -1,
                          .report = predict(scenario, job, {}).report};
  for (const Rate& rate : rates_of(scenario)) {
    const InputEffect effect = effect_of(rate, scenario, job, explanation.step_time);
    if (!rate.part_of.empty()) {
      explanation.inputs.back().links.push_back(effect);
      continue;
    }
    explanation.inputs.push_back(effect);
    explanation.other -= effect.elasticity;
  }
  std::ranges::stable_sort(explanation.inputs, std::ranges::greater(),
                           [](const InputEffect& effect) { return effect.slow - effect.fast; });
  return explanation;
}

std::string explanation_table(const Scenario& scenario, const Explanation& simulated) {
  constexpr double kBarWidth = 30;
  const Explanation explanation = in_expected_time(simulated);
  const Seconds widest = explanation.inputs.front().slow - explanation.inputs.front().fast;
  std::string text = scenario.name + "\n  " + wrap_text(to_text(scenario.plan), 2, ", ") +
                     "\n  step time " + to_text(explanation.step_time) + "\n  " +
                     wrap_text(bound_by_text(explanation), 2);
  if (const std::string limit = limit_text(explanation); !limit.empty())
    text += "  " + wrap_text(limit, 2);
  if (explanation.report)
    text +=
        "  " + wrap_text("Nearest measured run: " + nearest_run_text(*explanation.report) + ".", 2);
  text += printed("\n  %-24s %10s  %s\n", "factor, varied alone", "10 % more",
                  "step in its 90 % range");
  for (const ExplanationRow& row : explanation_rows(explanation)) {
    const InputEffect& effect = *row.effect;
    const double share =
        widest > Seconds(0) ? std::min((effect.slow - effect.fast) / widest, 1.0) : 0;
    const std::string bar(static_cast<std::size_t>(std::max(0L, std::lround(kBarWidth * share))),
                          '#');
    const std::string range = to_text(effect.fast) + " to " + to_text(effect.slow);
    text += printed("  %-24s %10s  %s", ((row.is_link ? "  " : "") + row.label).c_str(),
                    gain_text(effect.gain).c_str(), range.c_str());
    if (!bar.empty()) text += std::string(range.size() < 22 ? 23 - range.size() : 1, ' ') + bar;
    text += "\n";
  }
  if (std::abs(explanation.other) >= 0.01)
    text +=
        printed("  %-24s %10s\n", "none of these", gain_text(gain_of(explanation.other)).c_str());
  return text;
}

std::string explanation_json(const Scenario& scenario, const Explanation& explanation) {
  JsonWriter json;
  json.begin_object();
  json.member("schema", "stepcast.explanation/1");
  json.member("scenario", scenario.name);
  json.member("step_time_s", explanation.step_time.value());
  if (explanation.report) {
    write_expected_time(json, *explanation.report);
    write_evidence(json, *explanation.report);
  }
  json.key("inputs");
  json.begin_array();
  for (const InputEffect& input : explanation.inputs) write_effect(json, input, "");
  json.end_array();
  json.member("other_elasticity", explanation.other);
  json.key("links");
  json.begin_array();
  for (const InputEffect& input : explanation.inputs)
    for (const InputEffect& link : input.links) write_effect(json, link, input.name);
  json.end_array();
  json.member("bottleneck", bottleneck_of(explanation).name);
  if (const InputEffect* limit = close_limit_of(explanation))
    json.member("close_limit", limit->name);
  json.end_object();
  return json.text();
}

}  // namespace stepcast

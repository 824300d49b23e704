#include "sim/apps/rl/rl_tables/rl_validation.h"

#include <algorithm>

#include "sim/apps/rl/rl/rl_evidence.h"
#include "sim/base/numerics/portable_math.h"
#include "sim/predict/result/step_report.h"

namespace stepcast {
namespace {

bool has_step_time(const RlRow& row) {
  return row.step && row.step->scenario.rl.measured.step_time > Seconds(0);
}

bool are_siblings(const RlRow& a, const RlRow& b) {
  return a.source == b.source && a.model == b.model && a.gpu == b.gpu && has_step_time(a) &&
         has_step_time(b);
}

ByPhase<Seconds> simulated_phases(const RlRow& row) {
  return phase_times(row.step->scenario, row.step->work, row.step->scenario.rl.costs);
}

RowAnswer blank_answer(const RlRow& row) {
  RowAnswer answer;
  answer.id = row.id;
  answer.skipped = row.skipped;
  answer.faulty_file = row.faulty_file;
  answer.labels = {{"source", row.source}, {"model", row.model}, {"gpu", row.gpu}};
  return answer;
}

/// Predicts the RL step of `row`. If `given` is not null, the prediction is calibrated with the
/// times measured in that other run.
RowAnswer step_answer(const RlRow& row, const RlRow* given) {
  RowAnswer answer = blank_answer(row);
  RlScenario scenario = row.step->scenario;
  const Fit fit = rl_memory(scenario, row.step->work.rollout.decoder(), row.step->work.memory).fit;
  answer.fit = name_of(fit);
  answer.predicted_oom = fit == Fit::kDoesNotFit;
  answer.was_oom = row.was_oom;
  if (given != nullptr)
    scenario.rl.observations = {observation_of(given->step->scenario, simulated_phases(*given))};
  const RlEstimate estimate = estimate_step(scenario, simulated_phases(row));
  const auto at = [&](std::size_t percentile) {
    return estimate.step_time.value() *
           exponential(kNormalPercentiles[percentile] * estimate.sigma);
  };
  answer.predicted_s = estimate.step_time.value();
  answer.expected = ExpectedTime{estimate.step_time.value(), at(0), at(1), at(2), at(3)};
  answer.relative_sigma = estimate.sigma;
  if (has_step_time(row)) answer.measured_s = scenario.rl.measured.step_time.value();
  return answer;
}

RowAnswer timing_answer(const RlRow& row, const RlTiming& timing) {
  const RlCosts costs = shipped_rl_costs(row.source);
  RowAnswer answer = blank_answer(row);
  answer.labels.emplace_back("quantity", timing.quantity);
  answer.measured_s = timing.measured_s;
  answer.predicted_s = timing.simulated(costs).value();
  answer.relative_sigma = costs.generation_sigma;
  return answer;
}

/// Returns the first row after rows[index], wrapping around, that has the same source, model and
/// GPU. Both rows must have a measured step time. Returns null if there is no such row.
const RlRow* next_sibling(const std::vector<RlRow>& rows, std::size_t index) {
  for (std::size_t i = 1; i < rows.size(); ++i)
    if (const RlRow& other = rows[(index + i) % rows.size()]; are_siblings(rows[index], other))
      return &other;
  return nullptr;
}

/// Returns a note on how often the prediction picks the faster of two runs. Two runs are compared
/// only if they have the same source, model, GPUs and batch size, their mean sequence lengths are
/// within 10 %, and their measured step times are at least 10 % apart.
std::string order_note(const std::vector<RlRow>& rows, const std::vector<RowAnswer>& answers) {
  std::int64_t pairs = 0, right = 0;
  for (std::size_t a = 0; a < rows.size(); ++a)
    for (std::size_t b = 0; b < rows.size(); ++b) {
      if (!are_siblings(rows[a], rows[b])) continue;
      const RlScenario &first = rows[a].step->scenario, &second = rows[b].step->scenario;
      const double lengths = rows[a].step->work.lengths.mean / rows[b].step->work.lengths.mean;
      if (first.num_gpus() != second.num_gpus() || first.rl.sequences() != second.rl.sequences() ||
          std::max(lengths, 1 / lengths) > 1.1 ||
          *answers[a].measured_s * 1.1 > *answers[b].measured_s)
        continue;
      ++pairs;
      if (answers[a].predicted_s < answers[b].predicted_s) ++right;
    }
  return "the faster of two settings is found in " + std::to_string(right) + " of " +
         std::to_string(pairs) + " pairs";
}

}  // namespace

Validation validate_rl(const std::vector<RlRow>& rows, const std::vector<std::string>& by) {
  std::vector<RowAnswer> answers, parts;
  for (std::size_t i = 0; i < rows.size(); ++i) {
    const RlRow& row = rows[i];
    if (!row.skipped.empty())
      answers.push_back(blank_answer(row));
    else if (row.step)
      answers.push_back(step_answer(row, nullptr));
    else
      answers.push_back(timing_answer(row, row.timings.front()));
    if (!row.step) continue;
    for (const RlTiming& timing : row.timings)
      if (timing.quantity != "step") parts.push_back(timing_answer(row, timing));
    if (const RlRow* const sibling = next_sibling(rows, i)) {
      parts.push_back(step_answer(row, sibling));
      parts.back().labels.emplace_back("quantity", "step, given another run");
    }
  }
  const bool has_steps =
      std::ranges::any_of(rows, [](const RlRow& row) { return row.step != nullptr; });
  std::vector<Note> notes;
  if (has_steps) notes.push_back(source_note("order_of_runs", order_note(rows, answers)));
  Validation validation = sum_up(has_steps ? "rl" : "decode", std::move(answers), by);
  const Validation phases = sum_up("", std::move(parts), std::vector<std::string>{"quantity"});
  validation.groups.insert(validation.groups.end(), phases.groups.begin(), phases.groups.end());
  validation.notes = notes;
  return validation;
}

}  // namespace stepcast

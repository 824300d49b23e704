#include "sim/html/pages/controls.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "sim/base/error.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/model/composition.h"
#include "sim/plan/layer_choices.h"

namespace stepcast {
namespace {

/// Powers of two up to `most`, and `own` among them.
Control powers(std::string field, std::string label, std::int64_t own, std::int64_t most) {
  std::vector<std::int64_t> numbers{own};
  for (std::int64_t number = 1; number <= most; number *= 2)
    if (number != own) numbers.push_back(number);
  std::ranges::sort(numbers);
  Control control{.field = std::move(field), .label = std::move(label)};
  for (const std::int64_t number : numbers) {
    if (number == own) control.chosen = control.values.size();
    control.values.push_back(std::to_string(number));
  }
  return control;
}

/// A quarter of what the scenario has, half, that, twice and four times as much.
template <typename Text>
Control around(std::string field, std::string label, const Text& text_of) {
  Control control{.field = std::move(field), .label = std::move(label), .chosen = 2};
  for (const double factor : {0.25, 0.5, 1.0, 2.0, 4.0}) control.values.push_back(text_of(factor));
  return control;
}

Control words(std::string field, std::string label, std::vector<std::string> values,
              const std::string& own) {
  const auto at = static_cast<std::size_t>(std::ranges::find(values, own) - values.begin());
  if (at == values.size()) values.push_back(own);
  return {.field = std::move(field),
          .label = std::move(label),
          .values = std::move(values),
          .chosen = at};
}

/// Offers the precisions in which the scenario's GPU can compute.
Control precision_control(const Scenario& scenario) {
  const Training& training = scenario.training;
  std::vector<std::string> names;
  for (const Precision& precision : precisions())
    if (scenario.topology.device.peak(precision.dtype) > FlopsPerSec{})
      names.emplace_back(precision.name);
  return words("training.precision", "precision", std::move(names),
               std::string(precision_name(training.precision, training.formats.recipe)));
}

std::string listed(const std::vector<std::string>& values) {
  std::string text;
  for (const std::string& value : values) text += (text.empty() ? "" : ", ") + value;
  return text;
}

std::int64_t number_of(const std::string& text) {
  std::int64_t number = 0;
  std::from_chars(text.data(), text.data() + text.size(), number);
  return number;
}

}  // namespace

std::vector<Control> controls_of(const Scenario& scenario) {
  const Plan& plan = scenario.plan;
  const std::int64_t gpus = scenario.num_gpus, of_node = scenario.topology.node.gpus;
  const std::string samples =
      counts_samples(scenario.model) ? counted_in(scenario.model) : "sequences";
  std::vector<Control> controls = {
      powers("num_gpus", "GPUs", gpus, scenario.topology.num_gpus()),
      powers("plan.tp", "tensor parallel (tp)", plan.tp, std::min(gpus, of_node)),
      powers("plan.pp", "pipeline stages (pp)", plan.pp, std::min(gpus, scenario.model.num_layers)),
      powers("plan.cp", "context parallel (cp)", plan.cp, std::min<std::int64_t>(gpus, 16)),
      powers("plan.virtual_stages", "virtual stages", plan.virtual_stages, 8),
      powers("plan.micro_batch_size", samples + " per microbatch", plan.micro_batch_size, 16),
      words("plan.zero_stage", "ZeRO stage", {"0", "1", "2", "3"}, std::to_string(plan.zero_stage)),
      words("plan.recompute", "recomputation", {"none", "selective", "full"},
            std::string(name_of(plan.recompute))),
      around("training.global_batch_size", samples + " per step", [&](double factor) {
        const double sequences = static_cast<double>(scenario.training.global_batch_size) * factor;
        return std::to_string(std::max<std::int64_t>(std::int64_t(sequences), 1));
      })};
  if (!counts_samples(scenario.model))
    controls.push_back(around("training.seq_len", "sequence length", [&](double factor) {
      const double tokens = static_cast<double>(scenario.training.seq_len) * factor;
      return std::to_string(std::max<std::int64_t>(std::int64_t(tokens), 1));
    }));
  if (scenario.model.experts.are_used())
    controls.push_back(powers("plan.ep", "expert parallel (ep)", plan.experts.ranks,
                              std::min(gpus, scenario.model.experts.count)));
  controls.push_back(precision_control(scenario));
  // Nodes of several kinds have NICs of their own.
  if (scenario.topology.node_groups.empty() && scenario.topology.node.nics > 0)
    controls.push_back(around("topology.node.nic_bandwidth", "NIC bandwidth", [&](double factor) {
      return to_text(scenario.topology.node.nic_bandwidth * factor);
    }));
  return controls;
}

std::vector<std::string> changes_of(std::span<const Control> controls,
                                    std::span<const Choice> choices) {
  std::vector<std::string> changes;
  std::int64_t gpus = 0, of_replica = 1;
  bool splits = false;
  for (const Choice& choice : choices)
    if (std::ranges::find(controls, choice.field, &Control::field) == controls.end())
      throw Error(ErrorKind::kInput, "there is no control for " + choice.field);
  for (const Control& control : controls) {
    const auto choice = std::ranges::find(choices, control.field, &Choice::field);
    const bool is_chosen = choice != choices.end();
    const std::string& value = is_chosen ? choice->value : control.values[control.chosen];
    if (std::ranges::find(control.values, value) == control.values.end())
      throw Error(ErrorKind::kInput, control.field + " = " + value + " is not offered; it may be " +
                                         listed(control.values));
    if (control.field == "num_gpus") gpus = number_of(value);
    const bool of_grid =
        control.field == "plan.tp" || control.field == "plan.pp" || control.field == "plan.cp";
    if (of_grid) of_replica *= number_of(value);
    if (!is_chosen || value == control.values[control.chosen]) continue;
    splits = splits || of_grid || control.field == "num_gpus";
    changes.push_back(control.field + "=" + value);
  }
  if (!splits) return changes;
  if (gpus % of_replica != 0)
    throw Error(ErrorKind::kInput,
                "tp, pp and cp take " + counted(of_replica, "GPU") +
                    " per model replica, which must divide num_gpus = " + std::to_string(gpus));
  changes.push_back("plan.dp=" + std::to_string(gpus / of_replica));
  return changes;
}

}  // namespace stepcast

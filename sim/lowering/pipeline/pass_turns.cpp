#include "sim/lowering/pipeline/pass_turns.h"

#include "sim/lowering/groups.h"

namespace stepcast {
namespace {

using Kind = GraphStep::Kind;

/// Returns whether step `i` is a point where the pass is split for interleaving with another pass.
/// Such a step waits for an MoE dispatch or combine, and does not directly follow another wait.
bool is_stop(const StepList& list, std::size_t i) {
  return list[i].kind == Kind::kWait && leads_to_experts(list[i].exchange.over) &&
         (i == 0 || list[i - 1].kind != Kind::kWait);
}

std::vector<std::uint32_t> stops_within(const StepList& list) {
  std::vector<std::uint32_t> before(list.size() + 1);
  std::uint32_t stops = 0;
  for (std::size_t i = 0; i < list.size(); ++i) {
    if (is_stop(list, i)) ++stops;
    before[i] = stops;
  }
  before.back() = stops;
  return before;
}

}  // namespace

std::vector<std::uint32_t> stops_before(const GraphSteps& steps, Pass pass) {
  if (pass != Pass::kWeights) return stops_within(steps.of(pass));
  const StepList &weights = steps.of(pass), &inputs = steps.of(Pass::kBackward);
  const std::vector<std::uint32_t> of_inputs = stops_within(inputs);
  std::vector<std::uint32_t> before(weights.size() + 1);
  std::uint32_t stops = 0;
  for (std::size_t i = 0; i < weights.size(); ++i) {
    // The backward pass is split into segments at its waits for MoE communication. Do not place a
    // weight gradient before the segment that holds its operator's last input-gradient step.
    for (std::size_t k = inputs.size(); k-- > 0;)
      if (inputs[k].op == weights[i].op && !inputs[k].again) {
        stops = std::max(stops, of_inputs[k]);
        break;
      }
    before[i] = stops;
  }
  before.back() = of_inputs.back();
  return before;
}

}  // namespace stepcast

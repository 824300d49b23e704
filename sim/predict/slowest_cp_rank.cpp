#include "sim/predict/slowest_cp_rank.h"

#include "sim/cost/cost_model.h"
#include "sim/lowering/step.h"
#include "sim/model/parts.h"

namespace stepcast {
namespace {

/// Returns the forward and backward attention time of the CP rank `context`, summed over one layer
/// of each kind.
Seconds attention_time(const Scenario& scenario, const CostModel& costs, std::int64_t context) {
  const Step step(scenario.model, scenario.plan, scenario.training, scenario.traits,
                  find_schedule(scenario.plan), context);
  Seconds sum(0);
  for (const PartGraph& kind : parts_of(scenario.model).kinds)
    for (const Operator& op : kind(step.shape).operators)
      if (op.attention_core)
        for (const auto* kernels : {&op.forward, &op.backward})
          for (const KernelCall& call : *kernels) sum += costs.kernel(call.kernel).time;
  return sum;
}

}  // namespace

std::optional<std::int64_t> slowest_cp_rank(const Scenario& scenario) {
  const std::int64_t sharers = scenario.plan.cp;
  if (sharers == 1) return {};
  const CostModel costs(scenario.topology.device, scenario.device_profile, scenario.network_profile,
                        scenario.stack);
  // With the all-gather exchange, check every rank. Otherwise it is enough to check the first and
  // the last. Ring attention uses two kernel shapes, and each successive rank replaces one kernel
  // of the first shape with one of the second, so the time is linear in the rank index.
  const std::int64_t stride =
      scenario.plan.cp_exchange == ContextExchange::kAllGather ? 1 : sharers - 1;
  std::int64_t slowest = 0;
  Seconds most(0);
  for (std::int64_t context = 0; context < sharers; context += stride)
    if (const Seconds time = attention_time(scenario, costs, context); time > most) {
      most = time;
      slowest = context;
    }
  return slowest;
}

}  // namespace stepcast

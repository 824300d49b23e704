#include "sim/predict/slowest_cp_rank.h"

#include "sim/cost/cost_model.h"
#include "sim/lowering/step.h"
#include "sim/model/parts.h"

namespace stepcast {
namespace {

/// Returns the forward and backward attention time on the context-parallel rank with the index
/// `context`. Each distinct layer type of the model is counted once.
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
  // If context parallelism uses all-gather, any rank may be the slowest. Otherwise the slowest is
  // the first or the last rank. In ring attention, a rank runs kernels of two shapes, and each rank
  // runs one more of the second shape and one fewer of the first than the previous rank. The time
  // is thus linear in the rank index.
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

#include "sim/predict/workload_regime.h"

#include <algorithm>

namespace stepcast {

Regime workload_regime(const Scenario& scenario, const Plan& plan) {
  const auto count = [](std::int64_t number) { return std::max(static_cast<double>(number), 1.0); };
  const auto flag = [](bool holds) { return holds ? 1.0 : 0.0; };
  const Training& training = scenario.training;
  const Software& software = scenario.software;
  return {.model = scenario.model.name,
          .framework = software.name.empty() ? scenario.stack.name : software.name,
          .gpu = scenario.topology.device.name,
          .cluster = scenario.topology.name,
          .source = scenario.published.is_own ? "" : scenario.published.source,
          .gpus = count(scenario.num_gpus),
          .parameters = count(count_parameters(scenario.model).total),
          .hidden_size = count(scenario.model.hidden_size),
          .seq_len = count(training.seq_len),
          .micro_batch_size = count(plan.micro_batch_size),
          .tp = count(plan.tp),
          .pp = count(plan.pp),
          .cp = count(plan.cp),
          .ep = count(plan.experts.ranks),
          .zero_stage = plan.dp * plan.cp > 1 ? static_cast<double>(plan.zero_stage) : 0,
          .experts = flag(scenario.model.experts.are_used()),
          .low_precision = flag(size_of(training.precision) < size_of(Dtype::kBf16)),
          .adapters = flag(training.adapters != nullptr),
          .offload = flag(plan.replicas.offload != Offload::kNone),
          .recompute = flag(plan.recompute == Recompute::kFull),
          .is_calibrated = software.is_calibrated || !scenario.stack.kernel_library.empty()};
}

}  // namespace stepcast

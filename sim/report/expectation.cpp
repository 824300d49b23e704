#include "sim/report/expectation.h"

#include <algorithm>
#include <utility>

#include "sim/frameworks/accelerate_rules.h"
#include "sim/plan/step_flops.h"
#include "sim/predict/workload_regime.h"
#include "sim/report/measured_report.h"

namespace stepcast {
namespace {

double& kernel_share_in(Regime& regime, const Share& share) {
  const auto table = kernel_table();
  const KernelFamily family =
      std::ranges::find(table, share.name, &KernelInfo::report_class)->family;
  if (family == KernelFamily::kMemoryBound) return regime.memory_bound;
  return family == KernelFamily::kAttention ? regime.attention : regime.gemm;
}

/// The exposed communication is divided in proportion to the utilization of the busiest links.
void add_link_loads(const Report& report, Regime& regime) {
  double node_load = 0;
  for (const HotLink& link : report.hot_links) {
    double& load = link.place != "gpu" && report.num_nodes > 1 ? regime.network_load : node_load;
    load = std::max(load, link.busy);
  }
  if (regime.network_load > 0)
    regime.network_wait =
        report.communication_share * regime.network_load / (regime.network_load + node_load);
  regime.node_wait = std::max(report.communication_share - regime.network_wait, 0.0);
}

Regime simulated_regime(const Scenario& scenario, const Report& report) {
  Regime regime = workload_regime(scenario, scenario.plan);
  for (const Share& share : report.compute)
    kernel_share_in(regime, share) += share.time / report.step_time;
  add_link_loads(report, regime);
  regime.cpu_load = report.cpu_load;
  if (runs_on_cpus(scenario) && scenario.stack.kernel_library.empty())
    regime.dispatch = report.cpu_load;
  regime.input_sigma = report.input_sigma;
  regime.transient_memory = report.memory[report.fullest_stage].transient_share();
  return regime;
}

/// Prefers the stated peak to the reserved memory, which includes cached blocks that the allocator
/// would release before it fails.
double memory_ratio_of(const Published& measured, const Report& report) {
  const bool is_peak =
      measured.memory_kind != MemoryKind::kUnstated && measured.memory_kind != MemoryKind::kStatic;
  if (is_peak && measured.peak_memory > Bytes(0))
    return measured.peak_memory / comparable_memory(report, measured.memory_kind);
  return measured.reserved_memory / comparable_memory(report, MemoryKind::kReserved);
}

}  // namespace

void add_expectation(const Scenario& scenario, Report& report) {
  report.regime = simulated_regime(scenario, report);
  report.evidence = weigh_evidence(report.regime, scenario.software.measured_runs);
  const Correction& time = report.evidence.time;
  report.expected_step_time = report.step_time * time.factor;
  report.relative_sigma = time.sigma;
  report.step_time_low = report.step_time * time.range[0];
  report.step_time_p25 = report.step_time * time.range[1];
  report.step_time_p75 = report.step_time * time.range[2];
  report.step_time_high = report.step_time * time.range[3];
}

Observation observation_of(std::string name, const Scenario& scenario, const Report& report) {
  const Published& measured = scenario.published;
  Observation run{.name = std::move(name),
                  .regime = report.regime,
                  .memory_ratio = memory_ratio_of(measured, report)};
  if (measured.step_time == Seconds(0)) return run;
  run.time_ratio = measured.step_time / report.step_time;
  run.tokens_per_gpu_s =
      step_tokens(scenario.model, scenario.training) / measured.step_time.value() / run.regime.gpus;
  return run;
}

}  // namespace stepcast

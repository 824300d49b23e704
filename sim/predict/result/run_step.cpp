#include "sim/predict/result/run_step.h"

namespace stepcast {

std::int64_t num_gpus(const Report& report) {
  std::int64_t gpus = 0;
  for (const DeviceUse& device : report.devices) gpus += device.gpus;
  return gpus;
}

RunStep run_step(const Scenario& scenario, const Report& report) {
  const double gpus = static_cast<double>(num_gpus(report) + report.idle_gpus);
  const double nodes = static_cast<double>(report.num_nodes);
  return {.time = report.expected_step_time,
          .tokens = report.facts->tokens,
          .nodes = nodes,
          .gpus_per_node = gpus / nodes,
          .power = report.average_power,
          .samples = report.facts->samples,
          .installed_per_node = static_cast<double>(scenario.topology.node.installed_gpus())};
}

}  // namespace stepcast

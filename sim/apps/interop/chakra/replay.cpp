#include "sim/apps/interop/chakra/replay.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "sim/base/plain_text.h"
#include "sim/predict/facts.h"
#include "sim/scenario/scenario_reader.h"
#include "sim/scenario/written_out.h"
#include "sim/workload/recorded_step.h"

namespace stepcast {

std::optional<Roofline> roofline_of(const Device& device) {
  const FlopsPerSec peak = std::max(device.peak_bf16, device.peak_fp16);
  if (peak == FlopsPerSec(0)) return {};
  return Roofline{.flops = peak, .bandwidth = device.memory_bandwidth};
}

namespace {

void require_room(std::int64_t ranks, const Topology& topology) {
  if (ranks > topology.num_gpus())
    throw Error(ErrorKind::kInfeasible,
                "the trace has " + std::to_string(ranks) + " ranks, and " + topology.name +
                    " has " + std::to_string(topology.num_gpus()) + " GPUs; use a larger cluster");
  if (!topology.has_one_device())
    throw Error(
        ErrorKind::kUnsupported,
        topology.name +
            " has several device types, which replay does not support; use a homogeneous cluster");
}

/// Describes a replayed step for the report. Kernel times count as measured, so only the network is
/// uncertain. Memory is not reported, since a trace has no buffers.
StepFacts facts_of(const TracedJob& traced, const Scenario& scenario) {
  StepFacts facts;
  facts.model = counted(scenario.num_gpus, "traced rank");
  facts.plan = facts.description = counted(traced.nodes, "trace node") + ", of which " +
                                   std::to_string(traced.cpu_nodes) +
                                   " are CPU operations and are not timed";
  facts.regime = cluster_regime(scenario, facts.model);
  facts.regime.is_calibrated = true;
  facts.stack_grade = Grade::kMeasured;
  for (const Note& warning : traced.warnings) facts.coded_warnings.push_back(warning);
  facts.has_memory = false;
  return facts;
}

}  // namespace

Scenario replayed_scenario(TracedJob traced, const std::string& name, const std::string& topology,
                           const Library& library) {
  const std::int64_t ranks = std::ssize(traced.job.ranks);
  require_room(ranks, load_cluster(topology, library).topology);
  const std::vector<std::string> changes = {"topology=" + topology,
                                            "num_gpus=" + std::to_string(ranks)};
  Scenario scenario = read_scenario_without_workload(
      parse_json(changed_scenario_text("{}", library, changes), name).root(), library);
  scenario.name = name;
  scenario.stack.captured = true;
  StepFacts facts = facts_of(traced, scenario);
  scenario.recorded =
      std::make_shared<const RecordedStep>(RecordedStep{std::move(traced.job), std::move(facts)});
  return scenario;
}

}  // namespace stepcast

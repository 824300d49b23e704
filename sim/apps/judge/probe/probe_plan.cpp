#include "sim/apps/judge/probe/probe_plan.h"

#include <algorithm>
#include <cmath>
#include <optional>
#include <set>
#include <utility>
#include <variant>

#include "sim/apps/interop/exporters/launch.h"
#include "sim/apps/judge/probe/probe_shape.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/frameworks/accelerate_rules.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/scenario/written_out.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

/// At least three probes are planned, so that two remain if one fails.
constexpr std::size_t kFewestProbes = 3, kMaxProbes = 6;
/// Limits on a probe's length. It needs at least kFewestProbeSteps steps because the log reader
/// drops up to ten warm-up steps. Running for kShortestProbe lets the GPU clocks settle, and keeps
/// a short disturbance from shifting the median step time.
constexpr double kFewestProbeSteps = 20, kMaxProbeSteps = 200;
constexpr Seconds kShortestProbe(15);
/// Another probe is added only if it lowers the prediction's standard deviation by this fraction.
constexpr double kLeastProbeGain = 0.01;
/// The assumed time to start a job, build its model and compile its kernels.
constexpr Seconds kGpuJobStart(90), kCpuJobStart(15);

/// The candidates for probes, the short training runs that calibrate a prediction. Each
/// configuration (ProbeShape) is simulated once, and either the resulting Probe or its error is
/// stored.
class ProbeCandidates {
 public:
  ProbeCandidates(const ProbePlan& plan, const Library& library) : plan_(plan), library_(library) {}

  /// Adds candidate probes for `gpus` GPUs, reducing the number of layers until a candidate can
  /// run.
  void add(std::int64_t gpus) {
    for (ProbeShape shape : probe_layouts(plan_.target, gpus)) {
      while (!is_probe(shape) && with_fewer_layers(shape, plan_.target) != shape)
        shape = with_fewer_layers(shape, plan_.target);
      for (const ProbeShape& varied : probe_variations(shape, plan_.target)) is_probe(varied);
    }
  }

  std::vector<const Probe*> within(std::int64_t gpus) const {
    std::vector<const Probe*> probes;
    for (const Tried& tried : tried_)
      if (tried.probe && tried.shape.gpus() <= gpus) probes.push_back(&*tried.probe);
    return probes;
  }

  /// Reports why no probe run is possible, by throwing the error of one rejected candidate. Among
  /// the candidates with the most GPUs, it picks the one with the fewest layers.
  [[noreturn]] void reject() const {
    const auto size = [](const Tried& tried) {
      return std::pair(-tried.shape.gpus(), tried.shape.layers);
    };
    const Tried& tried = *std::ranges::min_element(tried_, {}, size);
    std::vector<Problem> problems;
    for (const Problem& problem : tried.error->problems())
      problems.push_back({.file = plan_.target.file,
                          .path = problem.path,
                          .message = problem.message + " (in a probe of " +
                                     counted(tried.shape.layers, "layer") + " on " +
                                     counted(tried.shape.gpus(), "GPU") + ")",
                          .unsupported = problem.unsupported});
    throw Error(tried.error->kind(), std::move(problems));
  }

 private:
  struct Tried {
    ProbeShape shape;
    std::optional<Probe> probe = {};
    std::optional<Error> error = {};
  };

  bool is_probe(const ProbeShape& shape) {
    const auto known = std::ranges::find(tried_, shape, &Tried::shape);
    if (known != tried_.end()) return known->probe.has_value();
    Tried& tried = tried_.emplace_back(Tried{.shape = shape});
    try {
      tried.probe = probe_of(shape);
    } catch (const Error& error) {
      if (error.kind() == ErrorKind::kInternal) throw;
      tried.error = error;
    }
    return tried.probe.has_value();
  }

  Probe probe_of(const ProbeShape& shape) const {
    Probe probe;
    probe.text =
        changed_scenario_text(plan_.target_text, library_, probe_changes(shape, plan_.target));
    probe.scenario = parse_scenario(probe.text, library_);
    probe.report = predict(probe.scenario).report;
    if (probe.report.fit != Fit::kFits)
      throw Error(
          ErrorKind::kInfeasible,
          printed("training needs %.0f %% of the GPU's memory; give more GPUs with --probe-gpus",
                  100 * probe.report.memory[probe.report.fullest_stage].share()));
    const double steps = std::clamp(std::ceil(kShortestProbe / probe.report.expected_step_time),
                                    kFewestProbeSteps, kMaxProbeSteps);
    probe.script = launch_script(probe.scenario, {.steps = static_cast<std::int64_t>(steps)});
    probe.duration = (runs_on_cpus(probe.scenario) ? kCpuJobStart : kGpuJobStart) +
                     probe.report.step_time_high * steps;
    return probe;
  }

  const ProbePlan& plan_;
  const Library& library_;
  std::vector<Tried> tried_;
};

struct ProbeChoice {
  std::vector<const Probe*> probes;
  Evidence evidence;
};

/// Selects probe runs greedily from the candidates `left`. Each round adds the probe whose
/// measurement would most narrow the prediction interval of the full-size run.
ProbeChoice choose_probes(const ProbePlan& plan, std::vector<const Probe*> left) {
  ProbeChoice choice{.probes = {}, .evidence = plan.before.evidence};
  std::vector<Regime> planned;
  while (choice.probes.size() < kMaxProbes && !left.empty()) {
    std::vector<Evidence> outcomes;
    for (const Probe* probe : left) {
      planned.push_back(probe->report.regime);
      outcomes.push_back(
          weigh_evidence(plan.before.regime, plan.target.software.measured_runs, planned));
      planned.pop_back();
    }
    const auto sigma = [](const Evidence& evidence) { return evidence.time.sigma; };
    const auto best = std::ranges::min_element(outcomes, {}, sigma);
    if (planned.size() >= kFewestProbes &&
        sigma(*best) > (1 - kLeastProbeGain) * sigma(choice.evidence))
      break;
    const auto chosen = left.begin() + (best - outcomes.begin());
    choice.evidence = *best;
    choice.probes.push_back(*chosen);
    planned.push_back((*chosen)->report.regime);
    left.erase(chosen);
  }
  return choice;
}

std::vector<CollectiveKind> collectives_of(const Job& job) {
  std::set<CollectiveKind> kinds;
  for (const Program& program : job.programs)
    for (const Block& block : program.blocks)
      for (const Op& op : block.ops) {
        if (const auto* collective = std::get_if<Collective>(&op.what))
          kinds.insert(collective->kind);
        if (std::holds_alternative<Send>(op.what)) kinds.insert(CollectiveKind::kSendRecv);
      }
  return {kinds.begin(), kinds.end()};
}

std::vector<std::string> unmeasured_by(const ProbePlan& plan) {
  const auto most = [&](auto figure) {
    double largest = 0;
    for (const Probe& probe : plan.probes)
      largest = std::max(largest, static_cast<double>(figure(probe.report)));
    return largest;
  };
  std::vector<std::string> all;
  const Regime& target = plan.before.regime;
  const double nodes = most([](const Report& report) { return report.num_nodes; });
  if (nodes == 1 && plan.before.num_nodes > 1)
    all.push_back(
        printed("the network between nodes, whose busiest link is busy for %.0f %% of the step",
                100 * target.network_load));
  if (static_cast<double>(plan.before.num_nodes) > std::max(nodes, 2.0))
    all.push_back("ring latency, contention and stragglers among " +
                  counted(plan.before.num_nodes, "node"));
  constexpr std::pair<const char*, double Regime::*> kDegrees[] = {{"tensor", &Regime::tp},
                                                                   {"context", &Regime::cp},
                                                                   {"expert", &Regime::ep},
                                                                   {"pipeline", &Regime::pp}};
  for (const auto& degree : kDegrees) {
    const double reached = most([&](const Report& report) { return report.regime.*degree.second; });
    if (reached < target.*degree.second)
      all.push_back(printed("%s parallelism over %.0f GPUs (the probes reach %.0f)", degree.first,
                            target.*degree.second, reached));
  }
  const auto has_replicas = [](const Probe& probe) { return probe.scenario.plan.dp > 1; };
  if (plan.target.plan.dp > 1 && std::ranges::none_of(plan.probes, has_replicas))
    all.emplace_back("data parallelism (the probes have one replica)");
  if (plan.target.model.more_predictions > 0) all.emplace_back("multi-token prediction");
  if (plan.target.model.experts.are_used()) all.emplace_back("the expert load of a trained router");
  all.emplace_back("your data loader and checkpoints");
  return all;
}

}  // namespace

ProbePlan plan_probes(std::string target_text, Scenario target, std::int64_t gpus,
                      const Library& library) {
  ProbePlan plan;
  plan.target_text = std::move(target_text);
  plan.target = std::move(target);
  require_exportable(plan.target, {});
  Prediction prediction = predict(plan.target);
  plan.before = std::move(prediction.report);
  plan.collectives = collectives_of(prediction.job);

  ProbeCandidates candidates(plan, library);
  const std::int64_t node = plan.target.topology.node.gpus;
  candidates.add(gpus);
  // Also consider probes on fewer GPUs, which help to separate kernel time from communication time.
  // 2 * tp GPUs still allow two replicas, which matters because frameworks take a different code
  // path without data parallelism.
  for (const std::int64_t fewer : {node, 2 * plan.target.plan.tp})
    if (fewer < gpus) candidates.add(fewer);
  if (candidates.within(gpus).empty()) candidates.reject();
  const ProbeChoice choice = choose_probes(plan, candidates.within(gpus));
  plan.reach = {.gpus = gpus, .evidence = choice.evidence};
  for (const Probe* chosen : choice.probes) {
    plan.probes.push_back(*chosen);
    plan.probes.back().name = "probe-" + std::to_string(plan.probes.size());
  }
  plan.unmeasured = unmeasured_by(plan);

  std::int64_t reached = gpus;
  for (const std::int64_t nodes : {1, 2}) {
    const std::int64_t more = std::min(nodes * node, plan.target.num_gpus);
    if (more <= reached) continue;
    reached = more;
    candidates.add(more);
    plan.larger.push_back(
        {.gpus = more, .evidence = choose_probes(plan, candidates.within(more)).evidence});
  }
  return plan;
}

}  // namespace stepcast

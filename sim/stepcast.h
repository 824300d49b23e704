// The front door: everything a program that embeds stepcast needs, in the order of use. CMake
// finds it with find_package(stepcast), as the target stepcast::stepcast.
//
//   #include <cstdio>
//
//   #include "sim/stepcast.h"
//
//   int main() {
//     using namespace stepcast;
//     const Library library = find_library();
//     const Scenario scenario = load_scenario("gpt3-175b-1024xa100", library);
//     const Prediction prediction = predict(scenario);
//     std::puts(to_text(prediction.report.step_time).c_str());
//   }
#pragma once

#include "sim/base/quantity_text.h"
#include "sim/engine/simulate.h"
#include "sim/memory/memory.h"
#include "sim/report/report.h"
#include "sim/scenario/scenario.h"
#include "sim/scenario/shared_cluster.h"

namespace stepcast {

/// The programs of all ranks, verified; ranks on different devices have programs of their own.
/// Throws Error(kInfeasible) with every reason why the plan can't run, as load_scenario() would: a
/// scenario may have been changed since, num_gpus with its plan; kUnsupported for what can't be
/// expressed; InternalError when lowering wrote an unsound program.
Job build_programs(const Scenario& scenario);

/// The same to be timed, and not to be run: where ranks share sequences, the slowest one's programs
/// stand for all of them, as in predict(). A fraction of the programs tells a step that is at most
/// some 0.2 % shorter, since single kernels are slower on other ranks.
Job build_timed_programs(const Scenario& scenario);

/// The same without the proof that they are sound, for choosing among many plans:
/// build_timed_programs() makes those of the plan that was chosen.
Job write_programs(const Scenario& scenario);

/// The same of parts that belong to no scenario: the plan must have passed check_plan()
/// (plan/rules/feasibility.h), and nothing is verified.
Job lower(const Model& model, const Plan& plan, const Training& training, const Traits& traits);

/// By number of the device, as Program::device.
std::vector<CostModel> cost_models(const Scenario& scenario);
Fabric build_fabric(const Scenario& scenario);

struct Prediction {
  Job job;
  Simulation simulation;
  Report report;
};

/// All of it: lower, verify, simulate, report. Where ways are hashed, several draws are simulated
/// and the one in the middle is reported. Where steps differ, the report has means over a period,
/// and job and simulation are those of the dearest step. Whether it fits in memory is in the
/// report; nothing is thrown for that. Errors are those of build_programs() and simulate(); they
/// name the scenario's file. Who shares a GPU is the topology's word: `processor` must be empty,
/// and nothing is folded where ranks do.
Prediction predict(const Scenario& scenario, const SimulateOptions& options = {});
/// The same with the scenario's programs at hand.
Prediction predict(const Scenario& scenario, Job job, const SimulateOptions& options);

/// The step time of such a prediction and nothing else.
Seconds predict_step_time(const Scenario& scenario, const Job& job);

/// Throws what predict() would throw, without walking through time: all that stands against a
/// prediction but memory, of which predict_memory() knows.
void check(const Scenario& scenario, const Job& job);

/// What sharing the cluster means for one job.
struct JobOutcome {
  Seconds step_time_alone;  ///< mean over its steps, the other jobs' GPUs idle
  Seconds step_time;        ///< the same with all jobs running
  Grade grade{};
  double slowdown() const { return step_time / step_time_alone; }
};

struct SharedPrediction {
  std::vector<JobOutcome> jobs;  ///< in the order of SharedCluster::jobs
  Job job;                       ///< all of them as one: rank g is GPU g
  Simulation together;
  /// Busiest first, with SimulateOptions::attribute: loads are by job, and `busy` is the share of
  /// the jobs' steps.
  std::vector<HotLink> hot_links;
};

/// Every job alone, then all of them together. A job's software gets the share of a link that its
/// own stack knows; the link itself carries what the best of the jobs' stacks gets out of it, alone
/// as together. Where ways are hashed, times are medians of several draws, and `together` is the
/// draw in the middle. Options are of the run together; `slowdown` and `start` must be empty.
/// Errors are those of build_programs() and simulate().
SharedPrediction predict(const SharedCluster& cluster, const SimulateOptions& options = {});
/// Throws what it would throw, without walking through time.
void check(const SharedCluster& cluster);

/// The memory part of the report alone: needs no simulation.
Report predict_memory(const Scenario& scenario, const Job& job);

}  // namespace stepcast

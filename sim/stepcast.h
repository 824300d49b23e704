// The public API: everything that a program needs to embed stepcast, in the order of use. In CMake,
// call find_package(stepcast) and link the target stepcast::stepcast.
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
//     std::puts(to_text(prediction.report.expected_step_time).c_str());
//   }
//
// Threads: the simulator has one engine per process, so all calls that simulate (predict(),
// predict_step_time() and check()) must come from one thread. Use processes to predict in parallel.
// No result depends on an earlier call.
//
// sim/question/question.h adds what the command line does before it predicts: defaults, data sets
// and the user's measured runs.
//
// Later releases keep only the names that tools/manual/python-and-cpp.md uses.
#pragma once

#include "sim/base/quantity_text.h"
#include "sim/engine/simulate.h"
#include "sim/memory/memory.h"
#include "sim/predict/hardware.h"            // cost_models(), build_fabric()
#include "sim/predict/load/load_scenario.h"  // load_scenario()
#include "sim/predict/shared_prediction.h"   // predict() for jobs that share a cluster
#include "sim/report/report.h"               // Report, report_table()

namespace stepcast {

/// Builds and verifies the programs of all ranks of `scenario`. Ranks on different device types get
/// separate programs. The plan is checked again, as in load_scenario(), so the caller may modify a
/// loaded scenario; it must then keep num_gpus consistent with the plan. With samples of unequal
/// length, all microbatches of the programs are as large as the largest one of the run.
///
/// Throws Error(kInfeasible) with every reason why the plan cannot run, Error(kUnsupported) for a
/// configuration that stepcast does not support, and InternalError if a program fails verification.
Job build_programs(const Scenario& scenario);

/// Builds and verifies programs of `scenario` for simulation only; do not execute them. With
/// context parallelism, all ranks of a CP group use the program of the slowest rank, as in
/// predict(). This needs fewer programs and underestimates the step time by at most about 0.2 %,
/// because individual kernels can be slower on other ranks. Throws the errors of build_programs().
Job build_timed_programs(const Scenario& scenario);

/// Builds programs of `scenario` for simulation only and skips verification, to compare many plans
/// quickly. Call build_timed_programs() for the plan that is chosen. Throws Error(kInfeasible) if
/// the plan cannot run and Error(kUnsupported) if stepcast does not support it.
Job write_programs(const Scenario& scenario);

/// Builds the programs of all ranks from a model, plan, training configuration and stack traits,
/// without a scenario. `plan` must have passed check_plan() (plan/rules/feasibility.h). The result
/// is not verified. Throws Error(kUnsupported) for a configuration that stepcast does not support.
Job lower(const Model& model, const Plan& plan, const Training& training, const Traits& traits);

/// The result of predict(): the programs, their simulation, and the report derived from both.
struct Prediction {
  Job job;
  Simulation simulation;
  Report report;
};

/// Predicts one training step of `scenario`: builds and verifies the programs, simulates them with
/// `options`, and returns the report.
///
/// With hashed routing (ECMP), the step has the mean collisions, or in a `graph` fabric those of
/// the median seed. If steps differ (local SGD, for example), the report holds means over one
/// period, and `job` and `simulation` describe the slowest step. With samples of unequal length,
/// the report holds means over all microbatches, and they describe a step of typical microbatches.
/// The topology determines which ranks share a GPU, so `options.processor` must be empty; folding
/// is disabled if any do.
///
/// Throws the errors of build_programs() and simulate(), with the name of the scenario's file.
/// Running out of memory is not an error: see Report::fit.
Prediction predict(const Scenario& scenario, const SimulateOptions& options = {});
/// Predicts one training step from `job`, which must have been built from `scenario`, and moves the
/// job into the result. Results and options are as in predict(scenario, options). Throws the errors
/// of simulate(), with the name of the scenario's file. With samples of unequal length, several
/// jobs are built and simulated, so one that the caller has changed is rejected with
/// Error(kUnsupported).
Prediction predict(const Scenario& scenario, Job job, const SimulateOptions& options);
/// Does the same for a caller that already has `memory`, the result of predict_memory() for `job`.
Prediction predict(const Scenario& scenario, Job job, const SimulateOptions& options,
                   const Report& memory);

/// Returns the step time that predict() would report for `job`, without building a report. `job`
/// must have been built from `scenario`. Throws the errors of predict().
Seconds predict_step_time(const Scenario& scenario, const Job& job);

/// Checks that `job`, built from `scenario`, can be simulated, without running the simulation.
/// Throws the errors that predict() would throw. Does not check memory: use predict_memory().
void check(const Scenario& scenario, const Job& job);

/// Returns a report with only the memory results of `job`, which must have been built from
/// `scenario`. Runs no simulation. Running out of memory is not an error: see Report::fit.
Report predict_memory(const Scenario& scenario, const Job& job);
/// Builds the programs of `scenario` and returns their memory. Unlike build_timed_programs(), it
/// needs no kernel times. Throws the errors of build_programs().
Report predict_memory(const Scenario& scenario);

}  // namespace stepcast

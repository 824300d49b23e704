// Lowers a scenario to the programs that its ranks run. This is the first step of a prediction.
#pragma once

#include <cstdint>
#include <utility>

#include "sim/program/job.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// The purpose for which programs are built:
/// - kExecution: for running the kernels (build_programs() in sim/stepcast.h).
/// - kTiming: for simulation only (build_timed_programs()).
/// - kUnverifiedTiming: for simulating many plans quickly, without verification (write_programs()).
/// - kMemory: for computing memory use only, which needs no kernel times.
/// - kTimeOnly: like kUnverifiedTiming, but without allocations, so memory cannot be computed.
enum class ProgramUse : std::uint8_t { kExecution, kTiming, kUnverifiedTiming, kMemory, kTimeOnly };

/// Checks the scenario's plan and builds its programs. For a captured scenario, returns the
/// recorded programs instead. Throws the errors of build_programs().
Job lower_scenario(const Scenario& scenario, ProgramUse use);

/// Throws Error(kUnsupported) if the caller has modified the lowered `job` of a scenario whose
/// microbatches vary in length. Such a scenario is lowered again for simulation (simulate_mix()),
/// so the modifications would be silently ignored.
void require_own_job(const Scenario& scenario, const Job& job);

/// Calls `work` and returns its result. If it throws an Error, fills in the scenario's file name
/// and rethrows, because lowering and the engine do not know which file their input came from.
template <typename Work>
auto naming_file(const Scenario& scenario, Work work) {
  try {
    return work();
  } catch (const Error& error) {
    std::vector<Problem> problems = error.problems();
    for (Problem& problem : problems)
      if (problem.file.empty()) problem.file = scenario.file;
    throw Error(error.kind(), std::move(problems));
  }
}

}  // namespace stepcast

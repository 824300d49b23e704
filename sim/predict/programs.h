// The first step of a prediction: from a scenario to the programs of its ranks.
#pragma once

#include <cstdint>
#include <utility>

#include "sim/program/job.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// The purpose for which programs are built. sim/stepcast.h describes the first three, under
/// build_programs(), build_timed_programs() and write_programs(). kMemory needs no kernel times.
/// kTimeOnly is like kUnverifiedTiming, but its programs omit allocations, so memory cannot be
/// computed from them.
enum class ProgramUse : std::uint8_t { kExecution, kTiming, kUnverifiedTiming, kMemory, kTimeOnly };

/// Checks the scenario's plan and builds its programs, or returns the recorded ones. Throws the
/// errors of build_programs().
Job lower_scenario(const Scenario& scenario, ProgramUse use);

/// Throws Error(kUnsupported) if the scenario's microbatches differ in length and `job` differs
/// from the job that the scenario lowers to. simulate_mix() builds new jobs for such a scenario, so
/// it would silently ignore the caller's changes to `job`.
void require_own_job(const Scenario& scenario, const Job& job);

/// Returns the result of `work`. Lowering and the engine do not know the file that their input came
/// from, so this adds the scenario's file to their errors.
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

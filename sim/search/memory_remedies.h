// Finds the changes that make a plan fit in memory, and what each costs in step time.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

struct MemoryRemedy {
  std::vector<std::string> settings;  ///< as --set takes them: "plan.recompute=full"
  Seconds step_time;
  Bytes reserved;  ///< on the rank with the highest peak memory
};

struct MemoryRemedies {
  /// The scenario's step time with unlimited memory or, if that cannot be simulated, the fastest
  /// remedy's.
  Seconds step_time;
  std::vector<MemoryRemedy> found;  ///< the fastest first
  /// The options of the first remedy that fits but cannot be simulated, and the reason.
  std::string untimed = {};
};

/// Tries each way to save memory that the scenario's software supports (Software::memory_options,
/// and to fine-tune the economies()), and returns those that make the plan fit. If none does alone,
/// it returns a combination from which no change can be left out, or nothing. `progress` is told
/// each setting before it is tried.
MemoryRemedies find_memory_remedies(const Scenario& scenario,
                                    const std::function<void(const std::string&)>& progress = {});

/// Returns one indented line for each remedy, with its --set options, step time and memory.
std::vector<ProblemRemedy> remedy_lines(const MemoryRemedies& remedies);

}  // namespace stepcast

// Finds the changes that make a plan fit in memory, and what each costs in step time.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

struct MemoryRemedy {
  std::vector<std::string> settings;  ///< arguments for --set, such as "plan.recompute=full"
  Seconds step_time;
  Bytes reserved;  ///< reserved GPU memory of the rank with the highest peak
};

struct MemoryRemedies {
  /// The step time with which the memory-saving remedies are compared: that of the original
  /// scenario with unlimited memory. If that scenario cannot be simulated, the fastest remedy's
  /// step time is used.
  Seconds step_time;
  std::vector<MemoryRemedy> found;  ///< the remedies that fit in memory, fastest first
  /// The --set options of the first remedy that fits in memory but cannot be simulated, followed by
  /// the error message. Empty if there is no such remedy.
  std::string untimed = {};
};

/// Returns the memory-saving changes that each make the plan fit. Tries the framework's memory
/// options (Software::memory_options) and, for fine-tuning frameworks, settings such as 8-bit Adam
/// (economies()). If no single change is enough, returns one minimal combination of changes, or an
/// empty list if no combination fits. `progress` is called with each setting before it is tried.
MemoryRemedies find_memory_remedies(const Scenario& scenario,
                                    const std::function<void(const std::string&)>& progress = {});

/// Returns one indented line for each remedy, with its --set options, step time and memory.
std::vector<ProblemRemedy> remedy_lines(const MemoryRemedies& remedies);

}  // namespace stepcast

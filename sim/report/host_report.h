// Formats what a step needs of the host: its memory, and the time of a CPU optimizer.
#pragma once

#include <string>

#include "sim/base/answer/figures.h"
#include "sim/base/document/document.h"
#include "sim/predict/result/step_report.h"

namespace stepcast {

/// Returns the stage that needs the most host memory.
const StageMemory& fullest_on_host(const Report& report);

/// Returns "15.0 GiB on the host (90 %: 11.4 to 22.3 GiB)", with the capacity if it is below the
/// interval's end.
std::string host_memory_text(const StageMemory& stage);
/// Returns the parts of `on_host`, such as "12 GiB of tensors, 4 GiB for the process".
std::string host_parts_text(const StageMemory& stage);

/// Adds the lines of a short answer on the chance of running out of host memory, paging and the CPU
/// optimizer, where they apply.
void add_host_lines(Document& document, const Scenario& scenario, const Report& report);

/// Returns no figures for a stage that uses no host memory.
Figures host_memory_figures(const StageMemory& stage);

}  // namespace stepcast

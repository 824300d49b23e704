// Imports a nanotron run from its YAML config.
#pragma once

#include "sim/interop/frameworks/flag_list.h"
#include "sim/interop/frameworks/framework_run.h"

namespace stepcast {

FrameworkRun read_nanotron_run(FlagList& settings, const FrameworkOptions& options);

}  // namespace stepcast

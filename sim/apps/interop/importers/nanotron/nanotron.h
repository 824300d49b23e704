// Imports a nanotron run from its YAML config.
#pragma once

#include "sim/apps/interop/importers/framework_run.h"
#include "sim/apps/interop/settings/flag_list.h"

namespace stepcast {

FrameworkRun read_nanotron_run(FlagList& settings, const FrameworkOptions& options);

}  // namespace stepcast

#include "sim/interop/frameworks/launch.h"

#include "sim/interop/frameworks/accelerate_script.h"
#include "sim/interop/frameworks/megatron_command.h"
#include "sim/interop/frameworks/torchtitan_config.h"

namespace stepcast {

std::string launch_script(const Scenario& scenario, Launcher launcher) {
  switch (scenario.software.framework) {
    case Framework::kMegatron:
      return megatron_command(scenario, launcher);
    case Framework::kTorchtitan:
      return torchtitan_script(scenario, titan_version_for(scenario), launcher);
    case Framework::kAccelerate:
      return accelerate_script(scenario, launcher);
    case Framework::kAny:
      break;
  }
  throw Error(ErrorKind::kUnsupported,
              {{.file = scenario.file,
                .path = "stack",
                .message = "= \"" + scenario.stack.name +
                           "\" names no framework to launch; use megatron-core, megatron-bridge, "
                           "torchtitan or transformers",
                .unsupported = true}});
}

}  // namespace stepcast

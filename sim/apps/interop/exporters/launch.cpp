#include "sim/apps/interop/exporters/launch.h"

#include "sim/apps/interop/exporters/accelerate_script.h"
#include "sim/apps/interop/exporters/megatron_command.h"
#include "sim/apps/interop/exporters/read_back.h"
#include "sim/apps/interop/exporters/torchtitan_config.h"
#include "sim/frameworks/framework_rules.h"

namespace stepcast {

void require_launcher(const Scenario& scenario) {
  using enum Framework;
  const Framework framework = scenario.software.framework;
  if (has_exporter(framework)) return;
  const std::string reason =
      framework == kAny
          ? "names no framework to launch, since it or the scenario sets software.framework to "
            "\"any\"; set that with --set stack.software.framework=megatron-lm, or use the stack "
            "megatron-core, megatron-bridge, torchtitan or transformers as it is"
          : "is not exported, because stepcast writes no configuration for " +
                std::string(name_of(framework)) + "; use transformers or transformers-liger";
  throw Error(ErrorKind::kUnsupported, {{.file = scenario.file,
                                         .path = "stack",
                                         .message = "= \"" + scenario.stack.name + "\" " + reason,
                                         .unsupported = true}});
}

void require_exportable(const Scenario& scenario, const LaunchOptions& options) {
  require_launcher(scenario);
  const Framework framework = scenario.software.framework;
  raise_if_not_exportable(scenario, problems_outside_plan(scenario));
  if (framework == Framework::kTorchtitan)
    check_titan_files(scenario, titan_version_for(scenario), options);
  if (framework == Framework::kAccelerate) check_trainer_files(scenario, options);
}

bool has_launch_script(const Scenario& scenario, const LaunchOptions& options) {
  try {
    require_exportable(scenario, options);
  } catch (const Error&) {
    return false;
  }
  // An imported job may split its sequences in a way that the Trainer cannot.
  const Framework framework = scenario.software.framework;
  return framework != Framework::kAccelerate || scenario.plan.cp == 1 ||
         scenario.imported_from.empty() ||
         check_framework(framework, scenario, scenario.plan).empty();
}

std::string launch_script(const Scenario& scenario, const LaunchOptions& options) {
  require_launcher(scenario);
  const Framework framework = scenario.software.framework;
  if (framework == Framework::kMegatron) return megatron_command(scenario, options);
  if (framework == Framework::kAccelerate) return accelerate_script(scenario, options);
  return torchtitan_script(scenario, titan_version_for(scenario), options);
}

}  // namespace stepcast

#include "sim/scenario/framework_rules.h"

#include "sim/scenario/frameworks/accelerate_rules.h"
#include "sim/scenario/frameworks/megatron_rules.h"
#include "sim/scenario/frameworks/torchtitan_rules.h"

namespace stepcast {

std::vector<Problem> check_framework(Framework framework, const Scenario& scenario,
                                     const Plan& plan) {
  switch (framework) {
    case Framework::kMegatron:
      return check_megatron(scenario, plan);
    case Framework::kTorchtitan:
      return check_torchtitan(scenario, plan, titan_version_for(scenario));
    case Framework::kAccelerate:
      return check_accelerate(scenario, plan);
    case Framework::kAny:
      break;
  }
  return {};
}

}  // namespace stepcast

#include "sim/scenario/framework_rules.h"

namespace stepcast {

std::vector<Problem> check_framework(Framework, const Scenario&, const Plan&) { return {}; }

}  // namespace stepcast

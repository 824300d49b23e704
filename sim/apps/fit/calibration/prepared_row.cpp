#include "sim/apps/fit/calibration/prepared_row.h"

#include <utility>

namespace stepcast {

PreparedRow::PreparedRow(Scenario row)
    : scenario(std::move(row)), job(build_timed_programs(scenario)) {}

Seconds PreparedRow::predict(const StackProfile& stack, const NetworkProfile& network) const {
  Scenario changed = scenario;
  changed.stack = stack;
  changed.network_profile = network;
  return predict_step_time(changed, job);
}

}  // namespace stepcast

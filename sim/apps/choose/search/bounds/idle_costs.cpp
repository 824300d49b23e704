#include "sim/apps/choose/search/bounds/idle_costs.h"

#include <algorithm>

#include "sim/engine/op_costs.h"

namespace stepcast {

IdleCosts idle_costs(const Program& program, const std::vector<CostModel>& models) {
  const JobOps ops({&program, 1}, {});
  std::vector<OpCost> least = cost_ops(ops, models.front()).distinct;
  for (std::size_t model = 1; model < models.size(); ++model) {
    const std::vector<OpCost> others = cost_ops(ops, models[model]).distinct;
    for (std::size_t i = 0; i < least.size(); ++i) {
      least[i].duration = std::min(least[i].duration, others[i].duration);
      least[i].issue = std::min(least[i].issue, others[i].issue);
    }
  }
  IdleCosts costs;
  for (const std::vector<std::uint32_t>& block : ops.of_program(0)) {
    std::vector<double>& kernels = costs.kernels.emplace_back();
    std::vector<double>& issue = costs.issue.emplace_back();
    for (const std::uint32_t op : block) {
      kernels.push_back(least[op].duration);
      issue.push_back(least[op].issue);
    }
  }
  return costs;
}

}  // namespace stepcast

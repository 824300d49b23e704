#include "sim/report/doubt.h"

#include <cmath>

#include "sim/base/numerics/portable_math.h"

namespace stepcast {

double chance_of_better(const Contender& best, const Contender& plan) {
  const double share = best.communication_share - plan.communication_share;
  const double stack = share * plan.stack_sigma;
  const double network = share * plan.network_sigma;
  const double sigma = std::sqrt(stack * stack + network * network + 2 * kOwnSigma * kOwnSigma);
  return normal_below(-natural_log(plan.figure / best.figure) / sigma);
}

}  // namespace stepcast

#include "sim/model/layers/expert_routing.h"

#include <algorithm>
#include <cmath>

namespace stepcast {
namespace {

/// Returns the probability that `draws` different items out of `all` include none of `wanted`.
double chance_to_miss(double wanted, double all, std::int64_t draws) {
  double chance = 1;
  for (std::int64_t i = 0; i < draws; ++i)
    chance *= std::max(1 - wanted / (all - static_cast<double>(i)), 0.0);
  return chance;
}

}  // namespace

std::int64_t rows_per_expert(const Experts& experts, const ExpertShape& place,
                             std::int64_t tokens) {
  const auto even = static_cast<double>(tokens * experts.per_token);
  double factor = place.capacity_factor > 0 ? place.capacity_factor : 1;
  if (!place.pads) factor = std::min(factor, 1.0);
  return std::max<std::int64_t>(
      1, static_cast<std::int64_t>(std::ceil(even * factor / static_cast<double>(experts.count))));
}

double groups_reached(const Experts& experts, std::int64_t groups, bool round_robin) {
  const auto all = static_cast<double>(experts.count), count = static_cast<double>(groups);
  const std::int64_t k = experts.per_token, selected = experts.groups_per_token;
  if (round_robin) return std::max(1.0, static_cast<double>(k) * count / all);
  const double unlimited = count * (1 - chance_to_miss(all / count, all, k));
  if (selected >= std::min(experts.groups, k)) return unlimited;
  const auto expert_groups = static_cast<double>(experts.groups);
  const double covered = expert_groups / count,
               usable = static_cast<double>(selected) / expert_groups;
  const double reached =
      covered >= 1 ? 1 - chance_to_miss(covered, expert_groups, selected)
                   : usable * (1 - (1 - covered) *
                                       chance_to_miss(all / count,
                                                      all * usable - static_cast<double>(selected),
                                                      k - selected));
  return std::min(unlimited, count * reached);
}

}  // namespace stepcast

// Named presets for published methods of synchronizing sites (groups of replicas), such as DiLoCo.
// Each preset provides default values for BetweenSites.
#pragma once

#include <span>
#include <string_view>

#include "sim/plan/sites.h"

namespace stepcast {

struct SiteMethod {
  std::string_view name;
  BetweenSites rule;
  std::string_view description;
};

std::span<const SiteMethod> site_method_table();

}  // namespace stepcast

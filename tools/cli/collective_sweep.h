// The sweep of `stepcast collective`: one collective on one group, over a range of sizes.
#pragma once

#include <string>
#include <vector>

#include "tools/cli/collective_setup.h"

namespace stepcast::cli {

struct SweptSize {
  std::int64_t size = 0;
  FlowPlan plan;          ///< of the median ECMP seed; without its links
  Seconds low{}, high{};  ///< 90 % interval of the time on this kind of machine
  double algbw_gb_s = 0, busbw_gb_s = 0;
};

/// A bottleneck link at the largest size.
struct SweptLink {
  std::string place, name;
  std::int64_t alike = 0;
  double busy = 0;
};

struct Sweep {
  std::vector<SweptSize> sizes{};
  std::vector<SweptLink> hot_links{};
  int route_draws = 1;
};

Sweep run_sweep(const CollectiveSetup& setup);

}  // namespace stepcast::cli

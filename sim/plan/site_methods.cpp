#include "sim/plan/site_methods.h"

namespace stepcast {

std::span<const SiteMethod> site_method_table() {
  using enum BetweenSites::Pattern;
  using enum BetweenSites::Exchange;
  static const SiteMethod kMethods[] = {
      {"d_psgd",
       {.pattern = kGossip, .graph = "ring"},
       "averages weights with both neighbors on a ring [Lian et al. 2017]"},
      {"sgp", {.pattern = kGossip}, "sends weights to one peer per step [Assran et al. 2019]"},
      {"overlap_sgp",
       {.pattern = kGossip, .delay = 1},
       "sends weights to one peer per step, overlapped with the next step"},
      {"gossip_grad",
       {.pattern = kGossip, .exchange = kGradients},
       "sends gradients to one peer per step [Daily et al. 2018]"},
      {"local_sgd", {.period = 16}, "averages weights over all sites every 16 steps"},
      {"post_local_sgd",
       {.period = 16, .from_step = 1000},
       "all-reduces gradients until step 1,000, then runs local SGD"},
      {"diloco",
       {.period = 500, .exchange = kWeightChanges},
       "an outer optimizer step every 500 steps [Douillard et al. 2023]"},
      {"streaming_diloco",
       {.period = 100, .delay = 1, .fragments = 4, .exchange = kWeightChanges},
       "an outer step every 100 steps, in 4 fragments that overlap the next step [Douillard et al. "
       "2025]"},
  };
  return kMethods;
}

}  // namespace stepcast

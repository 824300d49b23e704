#include "sim/plan/site_methods.h"

namespace stepcast {

std::span<const SiteMethod> site_method_table() {
  using enum BetweenSites::Pattern;
  using enum BetweenSites::Exchange;
  static const SiteMethod kMethods[] = {
      {"d_psgd",
       {.pattern = kGossip, .graph = "ring"},
       "the mean of weights with both neighbours on a ring [Lian et al. 2017]"},
      {"sgp", {.pattern = kGossip}, "weights go to one peer a step [Assran et al. 2019]"},
      {"overlap_sgp", {.pattern = kGossip, .delay = 1}, "the same beside the next step"},
      {"gossip_grad",
       {.pattern = kGossip, .exchange = kGradients},
       "gradients go to one peer a step [Daily et al. 2018]"},
      {"local_sgd", {.period = 16}, "the mean of all weights every 16 steps"},
      {"post_local_sgd",
       {.period = 16, .from_step = 1000},
       "the same from step 1,000 on, and sums of gradients before it"},
      {"diloco",
       {.period = 500, .exchange = kWeightChanges},
       "an outer optimizer's step every 500 steps [Douillard et al. 2023]"},
      {"streaming_diloco",
       {.period = 100, .delay = 1, .fragments = 4, .exchange = kWeightChanges},
       "the same every 100 steps in 4 fragments, each beside the next step [Douillard et al. "
       "2025]"},
  };
  return kMethods;
}

}  // namespace stepcast

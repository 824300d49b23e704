#include "sim/plan/sites.h"

#include "sim/plan/fields/plan_objects.h"

namespace stepcast {

std::string_view name_of(BetweenSites::Wire wire) {
  return kSiteWires[static_cast<std::size_t>(wire)];
}

std::string to_text(const BetweenSites& rule) {
  if (rule.pattern == BetweenSites::Pattern::kServers) return "parameter servers, no waiting";
  std::string text(kSitePatterns[static_cast<std::size_t>(rule.pattern)]);
  if (rule.pattern == BetweenSites::Pattern::kGossip)
    text += rule.distances.empty() ? " " + rule.graph : " on a given graph";
  if (rule.exchange == BetweenSites::Exchange::kGradients) text += " of gradients";
  if (rule.own_tasks) text += " of trunks";
  if (rule.from_step > 1) text += " from step " + std::to_string(rule.from_step);
  if (rule.fragments > 1) text += " in " + std::to_string(rule.fragments) + " fragments";
  return text +
         (rule.period == 1 ? " in every step" : " every " + std::to_string(rule.period) + " steps");
}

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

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

}  // namespace stepcast

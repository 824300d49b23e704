// The number of tokens routed to each expert. The load is never perfectly balanced, and all ranks
// wait for the most loaded one.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string_view>
#include <vector>

#include "sim/base/json_fields.h"
#include "sim/model/experts.h"
#include "sim/plan/expert_plan.h"

namespace stepcast {

struct ExpertLoad {
  /// A preset for the imbalance of MoE routing. kBalanced forces equal loads, kTrained is a router
  /// trained with an auxiliary loss, and kUntrained has random weights. kRoundRobin forces equal
  /// loads by sending each token to consecutive experts.
  enum class Router : std::uint8_t { kBalanced, kTrained, kUntrained, kRoundRobin };

  /// The imbalance of MoE routing: (max load - mean load) / mean load over the experts (MaxVio of
  /// Wang et al. 2024, Auxiliary-Loss-Free Load Balancing Strategy for Mixture-of-Experts). The
  /// experts' loads are sampled from `seed`.
  double skew = 0;
  std::int64_t seed = 0;
  std::vector<double> tokens = {};    ///< measured count per expert; replaces the sampled load
  std::optional<Router> router = {};  ///< replaces `skew` and `seed`
};

/// The names of Router in a scenario.
inline constexpr std::array<std::string_view, 4> kRouterNames = {"balanced", "trained", "untrained",
                                                                 "round_robin"};

/// Parses the distribution of tokens over experts: {"router": "trained"},
/// {"skew": 0.7, "seed": 1} or {"tokens": [...]}.
ExpertLoad read_expert_load(const JsonValue& value, Problems& problems);

/// Returns the load of each expert relative to a balanced load, so the average is 1. Sampled shares
/// are log-normal. The load must have passed check_expert_load().
std::vector<double> expert_shares(const ExpertLoad& load, std::int64_t experts);

/// Returns the relative load of the most loaded of `ranks` ranks, which hold equal, contiguous
/// ranges of experts. Returns 1 if `load` is null. With a positive `capacity_factor`, experts drop
/// the tokens beyond it.
double fullest_rank(const ExpertLoad* load, std::int64_t experts, std::int64_t ranks,
                    double capacity_factor = 0);

/// Returns the relative load of the most loaded rank in an average layer of a model. That differs
/// from the function above for a `router`, whose layers each have their own sample of the load.
double fullest_rank(const ExpertLoad* load, const Experts& experts, std::int64_t ranks,
                    double capacity_factor = 0);

/// Returns the relative load of the rank that is most loaded on average over `layers` layers.
double fullest_rank_of_layers(const ExpertLoad* load, const Experts& experts, std::int64_t ranks,
                              double capacity_factor, std::int64_t layers);

/// Returns whether `load` is the preset of a trained or an untrained router, whose imbalance is an
/// estimate, unlike that of forced balance.
inline bool is_natural_routing(const ExpertLoad* load) {
  return load != nullptr && (load->router == ExpertLoad::Router::kTrained ||
                             load->router == ExpertLoad::Router::kUntrained);
}

/// Returns the reasons why the given distribution of tokens over experts does not fit the model or
/// the plan; none if `load` is null.
std::vector<Problem> check_expert_load(const ExpertLoad* load, const Experts& experts,
                                       const ExpertPlan& plan);

}  // namespace stepcast

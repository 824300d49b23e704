// Replicas in several places. Those of one site add up their gradients in every step, as data
// parallelism does; between sites holds a rule that keeps their weights together with less
// communication: a mean every so many steps (local SGD, DiLoCo), or one with a few neighbours
// (gossip).
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace stepcast {

struct BetweenSites {
  enum class Pattern : std::uint8_t {
    kAllReduce,  ///< the mean over all sites
    kGossip,     ///< with the neighbours of `graph`
    kServers,    ///< with parameter servers, of which none waits for another (plan/servers.h)
  };
  enum class Exchange : std::uint8_t {
    kWeights,        ///< sites take the mean of their weights
    kWeightChanges,  ///< an optimizer of its own steps along the mean of what they changed
    kGradients,      ///< sites take the mean of their gradients, before the optimizer's step
  };
  /// Elements as they travel. What is added up is fp32.
  enum class Wire : std::uint8_t { kFp32, kBf16, kFp16, kInt8 };
  enum class Optimizer : std::uint8_t { kNesterov, kSgd };

  Pattern pattern = Pattern::kAllReduce;
  std::string graph = "one_peer_exponential";  ///< a row of gossip_graphs.cpp
  /// Takes the place of `graph`: for each turn, how many places on a site's peers are.
  std::vector<std::vector<std::int64_t>> distances = {};
  std::int64_t period = 1;  ///< steps from one exchange to the next
  std::int64_t delay = 0;   ///< steps that what was sent may travel before it counts
  /// Of all_reduce: in so many parts, one after the other at equal distances within a period.
  std::int64_t fragments = 1;
  Exchange exchange = Exchange::kWeights;
  Wire wire = Wire::kFp32;
  /// Of Exchange::kWeightChanges; the defaults are DiLoCo's (Douillard et al. 2023, section 3).
  Optimizer optimizer = Optimizer::kNesterov;
  double learning_rate = 0.7, momentum = 0.9;
  /// Steps before this one sum their gradients over all sites (post-local SGD).
  std::int64_t from_step = 0;
  /// Each site trains one task of the model. Trunks are merged, and heads stay where they are.
  bool own_tasks = false;

  bool touches_gradients() const { return exchange == Exchange::kGradients || from_step > 1; }
};

/// "all_reduce every 500 steps", "gossip (ring)"
std::string to_text(const BetweenSites& rule);
/// As plans spell it.
std::string_view name_of(BetweenSites::Wire wire);

}  // namespace stepcast

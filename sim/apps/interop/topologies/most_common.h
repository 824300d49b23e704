// Finds the most common value of a property across a cluster, so that outliers can be reported.
#pragma once

#include <map>

namespace stepcast {

/// Returns the key with the highest weight. Ties go to the largest key. Returns Key{} if the map is
/// empty.
template <typename Key, typename Weight>
Key most_common(const std::map<Key, Weight>& weights) {
  Key best{};
  Weight highest{};
  for (const auto& [key, weight] : weights)
    if (weight >= highest) {
      best = key;
      highest = weight;
    }
  return best;
}

}  // namespace stepcast

// Chooses the families of plans for which a search computes lower bounds. Each family requires
// lowering a small model, which is too slow to do for all families of a large space.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <tuple>
#include <vector>

#include "sim/search/plan_space.h"

namespace stepcast {

/// A best-first walk over families, the sets of plans that differ only in their pipelines. It
/// begins at PlanSpace::starting_points(), and moves along one axis at a time from the families
/// with the best scores. Scores are bounds, whose tightness depends on the sharding of the weights,
/// so each is taken relative to the best one with the same sharding.
class FamilyWalk {
 public:
  /// Starts a best-first search over the parallelism plans of `space`. Keeps a reference to
  /// `space`.
  explicit FamilyWalk(const PlanSpace& space);

  /// Returns the unvisited family with the best expected score, or nothing if that is more than
  /// `slack` times the best score with its sharding.
  std::optional<PlanFamily> next_promising(double slack);
  /// Returns any unvisited plan family (plans that differ only in their pipelines), or nothing if
  /// all have been visited.
  std::optional<PlanFamily> next_of_rest();
  /// Records the score of `family`, the set of parallelism plans that this search returned last. A
  /// lower score is better; an empty score means that the set has no plans.
  void record(const PlanFamily& family, std::optional<double> score);

 private:
  using Change = std::tuple<std::size_t, std::size_t, std::size_t>;  ///< axis, old and new value
  struct Move {
    double expected = 0;
    PlanFamily to{};
    double from_score = 0;  ///< 0 for a starting point
    std::size_t from_sharding = 0;
    Change change{};
    auto operator<=>(const Move&) const = default;
  };

  /// Returns the expected score of the move's target, relative to the best score among families
  /// with the ZeRO stage of its origin.
  double expected_score(const Move& move) const;

  const PlanSpace& space_;
  std::set<Move> moves_;
  std::set<PlanFamily> visited_;
  std::optional<Move> last_;
  std::map<Change, double> ratios_;     ///< the best ratio of scores that each change has given
  std::map<std::size_t, double> best_;  ///< the best score for each value of kShardingAxis
  std::optional<PlanFamily> rest_ = PlanFamily{};
};

}  // namespace stepcast

// Chooses the plan families for which a search computes lower bounds. A family is a set of plans
// that differ only in their pipelines. Bounding a family requires generating a program for a small
// model, which is too slow to do for every family of a large search space.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <tuple>
#include <vector>

#include "sim/apps/choose/search/plan_space.h"

namespace stepcast {

/// A best-first search over plan families, which are sets of parallelism plans that differ only in
/// their pipeline settings. From the families of start_at(), it changes one setting of a
/// well-scoring family at a time. Scores are based on lower bounds, which are tighter for some ZeRO
/// stages than for others, so a score is compared only with the best score of the same ZeRO stage.
class FamilyWalk {
 public:
  /// Starts a best-first search over the parallelism plans of `space`. Keeps a reference to
  /// `space`.
  explicit FamilyWalk(const PlanSpace& space) : space_(space) {}

  /// Makes next_promising() return `family` before any move, unless it has been visited.
  void start_at(const PlanFamily& family) { moves_.insert({.to = family}); }

  /// Returns the unvisited plan family with the best expected score. Returns nullopt if that score
  /// exceeds `slack` times the best score with the same ZeRO stage.
  std::optional<PlanFamily> next_promising(double slack);
  /// Returns any unvisited plan family (plans that differ only in their pipelines), or nothing if
  /// all have been visited.
  std::optional<PlanFamily> next_of_rest();
  /// Records the score of `family`, the set of parallelism plans that this search returned last. A
  /// lower score is better; an empty score means that the set has no plans.
  void record(const PlanFamily& family, std::optional<double> score);

 private:
  /// A change to one setting of a parallelism plan: the indices of the setting, of its old value
  /// and of its new value.
  using Change = std::tuple<std::size_t, std::size_t, std::size_t>;
  struct Move {
    double expected = 0;
    PlanFamily to{};
    double from_score = 0;  ///< score of the family being changed; 0 for a starting point
    std::size_t from_sharding = 0;
    Change change{};
    auto operator<=>(const Move&) const = default;
  };

  /// Returns the expected score of the family `move.to`, as a ratio to the best score among
  /// families with the ZeRO stage `move.from_sharding`.
  double expected_score(const Move& move) const;

  const PlanSpace& space_;
  std::set<Move> moves_;
  std::set<PlanFamily> visited_;
  std::optional<Move> last_;
  /// For each change of a setting, the lowest ratio of new score to old score seen so far.
  std::map<Change, double> ratios_;
  std::map<std::size_t, double> best_;  ///< the best score for each ZeRO stage (kShardingAxis)
  std::optional<PlanFamily> rest_ = PlanFamily{};
};

}  // namespace stepcast

#include "sim/apps/choose/search/family_walk.h"

#include <algorithm>
#include <utility>

namespace stepcast {
namespace {

/// The search remembers how changing each setting affected the score, as the ratio new score / old
/// score. This cap on the ratio ensures that a change that hurt one plan family can still be tried
/// on others. The value is a tuning choice.
constexpr double kWorstRatio = 1.15;
/// Makes the search explore less promising ZeRO stages later. If a stage's best score is a fraction
/// g worse than the overall best score, the expected scores of moves from that stage are multiplied
/// by 1 + g times this weight (lower is better). The value is a tuning choice.
constexpr double kWeightOfOtherShardings = 0.25;

}  // namespace

double FamilyWalk::expected_score(const Move& move) const {
  if (move.from_score == 0) return 0;
  const auto known = ratios_.find(move.change);
  const double own_best = best_.at(move.from_sharding);
  double best = own_best;
  for (const auto& [sharding, score] : best_) best = std::min(best, score);
  const double handicap = 1 + kWeightOfOtherShardings * (own_best / best - 1);
  return move.from_score / own_best * handicap * (known == ratios_.end() ? 1 : known->second);
}

std::optional<PlanFamily> FamilyWalk::next_promising(double slack) {
  while (!moves_.empty()) {
    Move move = *moves_.begin();
    if (move.expected > slack) break;
    moves_.erase(moves_.begin());
    if (visited_.contains(move.to)) continue;
    if (const double now = expected_score(move); now > move.expected) {
      move.expected = now;
      moves_.insert(move);
      continue;
    }
    last_ = move;
    return move.to;
  }
  return std::nullopt;
}

std::optional<PlanFamily> FamilyWalk::next_of_rest() {
  while (rest_ && visited_.contains(*rest_))
    if (!space_.next(*rest_)) rest_.reset();
  return rest_;
}

void FamilyWalk::record(const PlanFamily& family, std::optional<double> score) {
  visited_.insert(family);
  const std::optional<Move> move = std::exchange(last_, std::nullopt);
  if (move && move->from_score > 0) {
    const double ratio =
        score ? std::clamp(*score / move->from_score, 0.7, kWorstRatio) : kWorstRatio;
    double& known = ratios_.try_emplace(move->change, ratio).first->second;
    known = std::min(known, ratio);
  }
  if (!score || *score <= 0) return;
  double& best = best_.try_emplace(family[kShardingAxis], *score).first->second;
  best = std::min(best, *score);
  for (std::size_t axis = 0; axis < kNumLayerAxes; ++axis)
    for (const std::size_t value : space_.values_near(axis, family[axis])) {
      Move next{.to = space_.moved(family, axis, value),
                .from_score = *score,
                .from_sharding = family[kShardingAxis],
                .change = {axis, family[axis], value}};
      next.expected = expected_score(next);
      if (!visited_.contains(next.to)) moves_.insert(next);
    }
}

}  // namespace stepcast

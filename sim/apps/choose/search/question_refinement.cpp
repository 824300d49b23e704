// The phases of a QuestionSearch that follow its branch and bound. They try variants of the best
// plan, and the plans that a recommendation may prefer to it.
#include <algorithm>
#include <utility>

#include "sim/apps/choose/search/question_search.h"
#include "sim/apps/choose/search/ranking.h"
#include "sim/plan/schedules/schedules.h"
#include "sim/plan/stage_plan.h"

namespace stepcast {
namespace {

constexpr std::int64_t kMaxSwitchWork = 400'000;  // the work budget of try_switches()
/// The most plans of each kind that try_cautious_plans() simulates.
constexpr int kCautiousTrials = 4;

/// Returns whether two plans differ in at most one setting. The pipeline counts as one, and the
/// microbatch may grow with the ranks that split it.
bool are_neighbors(const Plan& a, const Plan& b) {
  const ExpertPlan &x = a.experts, &y = b.experts;
  const auto is_uneven = [](const Plan& plan) {
    return plan.stages && plan.stages->places_layers();
  };
  const bool differences[] = {
      a.tp != b.tp || a.tp_overlap != b.tp_overlap || x.tensor_ranks != y.tensor_ranks,
      a.cp != b.cp || a.cp_exchange != b.cp_exchange,
      a.micro_batch_size != b.micro_batch_size &&
          a.micro_batch_size * b.tp * b.cp != b.micro_batch_size * a.tp * a.cp,
      a.pp != b.pp || a.virtual_stages != b.virtual_stages || a.schedule != b.schedule ||
          is_uneven(a) != is_uneven(b),
      x.ranks != y.ranks,
      x.dispatcher != y.dispatcher,
      x.overlap != y.overlap,
      a.zero_stage != b.zero_stage || a.replicas.shard_group != b.replicas.shard_group,
      a.recompute != b.recompute || a.recompute_detail != b.recompute_detail,
      a.replicas.offload != b.replicas.offload,
      a.replicas.offload_activations != b.replicas.offload_activations};
  return std::ranges::count(differences, true) <= 1;
}

}  // namespace

/// Simulates `plan`, unless it has been tried or the caller excludes it.
void QuestionSearch::try_variant(const Plan& plan) {
  if (tried_.contains(to_text(plan)) || (options_.admits && !options_.admits(plan))) return;
  const auto order = static_cast<std::size_t>(result_.counts.plans++);
  const Candidate candidate = candidate_of(plan, placed(plan).bounds.of(plan), order);
  if (candidate.bound.memory_share > memory_limit_)
    ++result_.counts.too_large;
  else
    simulate(candidate);
}

/// Simulates `candidate`, or queues it again with tighter bounds. Returns false if there is none.
bool QuestionSearch::advance(std::optional<Candidate> candidate) {
  if (!candidate) return false;
  if (candidate->is_sharp)
    simulate(*candidate);
  else if (sharpen(*candidate))
    queue_.push(std::move(*candidate));
  return true;
}

/// Returns whether the estimate of `plan` is better than that of the best plan.
bool QuestionSearch::promises_gain(const Plan& plan) {
  constexpr double kLeastGain = 0.002;
  PlanBounds& bounds = placed(plan).bounds;
  const PlanBound bound = bounds.sharpened(plan, bounds.of(plan));
  const FoundPlan& best = result_.plans[*best_];
  return candidate_of(plan, bound, 0).likely <
         candidate_of(best.plan, best.bound, 0).likely * (1 - kLeastGain);
}

/// Tries to improve the best plan by changing one minor option at a time, such as
/// reshard_after_forward. Whenever this finds a better plan, it starts over from that plan.
void QuestionSearch::try_switches() {
  // A switch gains too little to be worth a trial of several times this phase's budget.
  if (exceeds_short_budget(work_of_best_) || has_spent(2 * kMaxSwitchWork, work() - work_of_best_))
    return;
  const std::int64_t begin = work();
  for (std::optional<std::size_t> from; best_ != from;) {
    from = best_;
    for (const Plan& plan : space_.with_one_switch_changed(result_.plans[*from].plan)) {
      result_.complete &= !deadline_.has_passed();
      if (!result_.complete || has_spent(kMaxSwitchWork, begin)) return;
      if (options_.aim != SearchAim::kNearBest || promises_gain(plan)) try_variant(plan);
      if (best_ != from) break;
    }
  }
}

/// Returns the least fraction by which a simulated variant of `plan` has exceeded its estimate.
std::optional<double> QuestionSearch::least_excess(const Plan& plan) {
  std::optional<double> least;
  for (const FoundPlan& found : result_.plans)
    if (CandidateQueue::are_variants(found.plan, plan))
      least =
          std::min(least.value_or(kInfinity),
                   found.simulated_figure() / candidate_of(found.plan, found.bound, 0).likely - 1);
  return least;
}

/// Moves from the best plan to a better one that differs in one setting, until there is none. The
/// queue corrects its estimates by all simulated plans, which can be far off for these few. Here a
/// neighbor is only taken to exceed its estimate by a part of what the most similar plans did.
void QuestionSearch::try_neighbors() {
  constexpr double kExcessOfVariant = 1 - kErrorOfEstimates,
                   kExcessOfOther = 0.5;  // tuning choices
  const std::int64_t begin = work();
  for (std::optional<std::size_t> from; best_ != from;) {
    if (from) try_switches();
    from = best_;
    const FoundPlan best = result_.plans[*best_];
    const double excess = least_excess(best.plan).value_or(0), time = best.simulated_figure();
    const double memory_headroom = memory_limit_ + kMemoryBoundGap - best.memory_share;
    const auto suits = [&](const Candidate& other) {
      if (other.least > time * (1 - kLeastGainNearBest) || !are_neighbors(other.plan, best.plan) ||
          other.bound.likely_memory_share() > best.bound.likely_memory_share() + memory_headroom)
        return false;
      const std::optional<double> own = least_excess(other.plan);
      return other.likely * (1 + (own ? *own * kExcessOfVariant : excess * kExcessOfOther)) <
                 time &&
             !tried_.contains(to_text(other.plan));
    };
    while (best_ == from && !has_spent(kMaxSimulationWork, begin) && !deadline_.has_passed())
      if (!advance(queue_.pop_best(suits, kInfinity, kInfinity))) break;
  }
}

/// If the best plan has uneven pipeline stages, also simulates it with evenly split layers. Users
/// want to compare the two, and the search may have skipped the even plan because of its estimate.
void QuestionSearch::try_even_stages() {
  if (!best_ || queue_.size() == 0 || !result_.complete) return;
  Plan even = result_.plans[*best_].plan;
  if (!even.stages || !even.stages->places_layers()) return;
  even.stages = for_any_stages(question_.plan.stages);
  int tries = 2;
  for (; even.virtual_stages > 0 && tries > 0; --even.virtual_stages) {
    if (even.virtual_stages == 1 && schedule_properties(even.schedule).chunks == kAnyChunks)
      even.schedule = kDefaultSchedule;
    const std::optional<Plan> plan = space_.resized(even);
    if (!plan) continue;
    --tries;
    try_variant(*plan);
  }
}

/// Simulates the most promising plans that `suits`, as long as they might come within the margin of
/// caution, and beat the plans of that kind that are known.
void QuestionSearch::try_near_best(bool must_be_safe, const PlanSpace::PlanTest& suits) {
  const std::int64_t begin = work();
  for (int trials = 0; trials < kCautiousTrials && !deadline_.has_passed() &&
                       (trials == 0 || !has_spent(kMaxSimulationWork / 2, begin));) {
    const FoundPlan& best = result_.plans[*best_];
    const double margin = best.figure * (1 + options_.caution_within());
    double most = limit(options_.caution_within() + kMaxEstimateSlack);
    // A corrected estimate inherits the exposed communication of similar plans, which a plan that
    // recomputes more may hide. Until a safe plan is known, only uncorrected estimates exclude one.
    bool trusts_corrections = !must_be_safe || options_.caution == Caution::kMemory;
    for (const FoundPlan& found : result_.plans) {
      if (found.figure > margin || (must_be_safe && !found.is_safe())) continue;
      trusts_corrections = true;
      if (suits(found.plan))
        most = std::min(most, found.simulated_figure() * (1 - kLeastGainNearBest));
    }
    // A plan is safe if the upper end of its memory's 90 % interval fits.
    const StageMemory& stage = best.report->memory[best.report->fullest_stage];
    const double safe_share = (stage.reserved + stage.releasable) / stage.reserved_high;
    std::optional<Candidate> candidate = queue_.pop_best(
        [&](const Candidate& queued) {
          return queued.least <= queue_limit() && (trusts_corrections || queued.likely <= most) &&
                 suits(queued.plan) && !tried_.contains(to_text(queued.plan));
        },
        trusts_corrections ? most : kInfinity,
        must_be_safe ? std::min(safe_share, memory_limit_) : memory_limit_);
    trials += candidate && candidate->is_sharp ? 1 : 0;
    if (!advance(std::move(candidate))) return;
  }
}

/// The search so far has aimed at the fastest plan. This adds those that the ranking prefers to it:
/// a safe one, one without unmeasured options, and one that does not split the dense layers.
void QuestionSearch::try_cautious_plans() {
  if (!result_.plans[*best_].is_safe()) try_near_best(true, [](const Plan&) { return true; });
  // A step that waits for sharded weights is less certain, which a buyer has to budget for.
  if (options_.caution == Caution::kMemory && result_.plans[*best_].plan.zero_stage > 1)
    try_near_best(false, [](const Plan& plan) { return plan.zero_stage < 2; });
  if (options_.caution == Caution::kMemory || exceeds_short_budget(work_of_best_)) return;
  const bool has_safe = std::ranges::any_of(result_.plans, [&](const FoundPlan& found) {
    return found.is_safe() &&
           found.figure <= result_.plans[*best_].figure * (1 + options_.caution_within());
  });
  const auto is_measured = [&](const Plan& plan) { return options_.unmeasured(plan) == 0; };
  try_near_best(has_safe, is_measured);
  try_near_best(has_safe, [&](const Plan& plan) {
    return plan.dp == plan.world_size() && is_measured(plan);
  });
  // Estimates rank the variants of a plan poorly, so those of the choice are simulated.
  if (!options_.shortlist.empty() || (result_.is_exact && queue_.size() == 0)) return;
  const Plan chosen = recommended(result_, result_.plans[*best_], options_).plan;
  const std::int64_t begin = work();
  for (const Plan& plan : space_.with_one_option_off(chosen))
    if (!has_spent(kMaxSwitchWork, begin) && !deadline_.has_passed()) try_variant(plan);
}

/// Looks for a clearly faster plan among those that lack the headroom, as tuned recipes often do.
void QuestionSearch::try_without_headroom() {
  const FoundPlan& best = result_.plans[*best_];
  const double to_beat = candidate_of(best.plan, best.bound, 0).likely / (1 + kEqualWithin);
  std::erase_if(crowded_, [&](const Candidate& candidate) {
    return candidate.likely > to_beat || candidate.bound.likely_memory_share() > kDoesNotFitFrom;
  });
  std::ranges::stable_sort(crowded_, {}, &Candidate::likely);
  int trials = 0;
  const std::int64_t begin = work();
  for (const Candidate& candidate : crowded_) {
    if (result_.riskier || ++trials > kLastTries || deadline_.has_passed() ||
        has_spent(kMaxSimulationWork / 2, begin))
      return;
    // The rules were not checked if the plan's weights alone seemed too large.
    if (!space_.resized(candidate.plan)) continue;
    try {
      result_.riskier = run_trial(candidate.plan, kDoesNotFitFrom).found;
    } catch (const Error& error) {
      if (error.kind() != ErrorKind::kUnsupported) throw;
    }
    if (result_.riskier && result_.riskier->figure * (1 + kEqualWithin) > best.figure)
      result_.riskier.reset();
    if (result_.riskier) result_.riskier->bound = candidate.bound;
  }
}

}  // namespace stepcast

#include "sim/apps/choose/search/question_search.h"

#include <algorithm>
#include <cmath>
#include <tuple>
#include <utility>

#include "sim/apps/choose/search/family_walk.h"
#include "sim/engine/steady_state.h"
#include "sim/frameworks/framework_rules.h"
#include "sim/plan/rules/feasibility.h"
#include "sim/predict/programs.h"
#include "sim/scenario/rank_placement.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

/// The tolerance factor for comparing a lower bound with a simulated time. The two add up the same
/// times in different orders, so their rounding errors differ.
constexpr double kRounding = 1 + 1e-9;

// Work budgets of the search's phases, such as computing bounds and simulating. One unit of work is
// the cost of generating one program op. A phase examines every plan until its kThorough* budget is
// spent, and then only promising plans until its kMax* budget is spent. All values are tuning
// choices.
constexpr std::int64_t kThoroughBounding = 250'000, kMaxBoundingWork = 3'000'000;
constexpr std::int64_t kMaxWorkWithoutFit = 600'000;
/// Lower bounds are computed for at least this many plan families (sets of plans that differ only
/// in their pipelines), even after the kThoroughBounding budget is spent. Large MoE layers can
/// spend that budget on only a few families.
constexpr double kThoroughFamilies = 300;
/// The search tries at least this many plans before it dismisses the remaining plans on the basis
/// of their estimated costs.
constexpr std::size_t kThoroughTrials = 6;
/// Fewer suffice with SearchAim::kNearBest, and in a shortened search for a framework that has only
/// data parallelism, whose plans differ in few ways.
constexpr std::size_t kFewTrials = 3;
/// With SearchAim::kNearBest, the search ends after this many simulations without a real gain.
constexpr std::ptrdiff_t kFruitlessTrials = 4;
constexpr std::int64_t kWorkOfFamily = 30, kWorkOfPlan = 15, kExecutedOpsPerWork = 8;

/// A plan family (plans that differ only in their pipelines) is promising if its expected score is
/// within this factor of the best score with the same ZeRO stage. The search computes lower bounds
/// for the promising families.
constexpr double kFamilySlack = 1.1;
/// With SearchAim::kNearBest, or once half of the budget kThoroughSimulation is spent, a plan that
/// differs only in details from simulated plans is skipped unless it might beat the best plan by
/// this fraction.
constexpr double kLeastGainOfVariant = 0.005;

/// Returns the fewest GPUs that can hold the job's ranks, which may share them.
std::int64_t least_gpus_in_use(const Scenario& scenario) {
  return (scenario.num_gpus - 1) / scenario.topology.ranks_per_gpu + 1;
}

/// Returns one DeviceUse per device type, with that type's GPU count and with `compute` as its
/// kernel time per step.
std::vector<DeviceUse> devices_busy_for(const Scenario& scenario, Seconds compute) {
  std::vector<DeviceUse> devices(scenario.further_devices.size() + 1);
  for (DeviceUse& device : devices) device.compute = compute;
  if (devices.size() == 1)
    devices.front().gpus = least_gpus_in_use(scenario);
  else
    for (const std::uint32_t device : scenario.device_of_rank) ++devices[device].gpus;
  return devices;
}

double figure_of(const SearchOptions& options, Seconds step_time, Dollars rent) {
  if (options.goal == Goal::kTime) return step_time.value();
  return (rent + options.value_per_day * (step_time.value() / 86400)).value();
}

double least_figure(const Scenario& scenario, const SearchOptions& options, Seconds step_time,
                    Seconds compute) {
  if (options.goal == Goal::kEnergy)
    return energy_of_step(scenario, step_time, devices_busy_for(scenario, compute)).value();
  const auto gpus = static_cast<double>(least_gpus_in_use(scenario) + idle_gpus(scenario));
  return figure_of(options, step_time, scenario.topology.price_per_gpu_hour * step_time * gpus);
}

std::int64_t work_of_simulating(const Job& job, std::size_t ranks) {
  const std::size_t programs = job.programs.size();
  return static_cast<std::int64_t>(count_ops(job) * std::max(ranks, programs) / programs) /
         kExecutedOpsPerWork;
}

PlanMemory memory_of_plan(const Job& job, const Report& report) {
  PlanMemory memory{.fullest = report.memory[report.fullest_stage],
                    .never_fits = report.fit >= Fit::kMayFit};
  for (const StageMemory& stage : report.memory)
    memory.occupied_share = std::max(memory.occupied_share, stage.occupied_share());
  for (const Program& program : job.programs) memory.work += count_block_ops(program);
  return memory;
}

/// Returns a key for all plans that differ from `plan` only in their activations, and thus offload
/// the same weights and optimizer state.
std::string key_of_offloaded_state(Plan plan) {
  plan.micro_batch_size = 1;
  plan.recompute = Recompute::kNone;
  plan.recompute_detail = {};
  plan.replicas.offload_activations = false;
  return "state of " + to_text(plan);
}

}  // namespace

QuestionSearch::QuestionSearch(const Scenario& question, std::size_t index, SearchOptions options,
                               const Deadline& deadline)
    : question_(question),
      index_(index),
      options_(std::move(options)),
      deadline_(deadline),
      memory_limit_(kDoesNotFitFrom - options_.headroom),
      space_(question, options_.pattern, options_.techniques),
      queue_(memory_limit_) {}

/// Returns the simulator and the lower-bound calculator for the rank placement of `plan`. They are
/// cached by the number of GPUs per node that the plan uses, and by whether FSDP's offload decides
/// the threads of the optimizer.
QuestionSearch::Placed& QuestionSearch::placed(const Plan& plan) {
  const bool sets_threads = plan.replicas.offload == Offload::kWeights &&
                            question_.software.framework != Framework::kAccelerate;
  std::unique_ptr<Placed>& known = placed_[{gpus_per_node(question_, plan), sets_threads}];
  if (!known) {
    Scenario scenario = question_;
    scenario.plan = plan;
    place_ranks(scenario);
    scenario.plan = question_.plan;
    if (sets_threads) scenario.plan.replicas.offload = Offload::kWeights;
    known = std::make_unique<Placed>(std::move(scenario), options_);
  }
  return *known;
}

std::int64_t QuestionSearch::work() const {
  std::int64_t work = work_;
  for (const auto& [gpus, on] : placed_) work += on->bounds.work();
  return work;
}

bool QuestionSearch::has_spent(std::int64_t budget, std::int64_t since) const {
  return !options_.exhaustive &&
         static_cast<double>(work() - since) > static_cast<double>(budget) * options_.effort;
}

/// Returns the pruning threshold: a plan whose lower bound exceeds it is discarded. Plans are
/// ranked by expected time (simulated time times a correction factor), but the bounds apply to
/// simulated time. The best result is therefore divided by the smallest correction factor seen so
/// far.
double QuestionSearch::limit(double within) const {
  if (options_.exhaustive) return kInfinity;
  if (!best_) return options_.to_beat.value_or(kInfinity);
  return result_.plans[*best_].figure / least_correction_ * (1 + within) * kRounding;
}

void QuestionSearch::reject_for_memory(const Candidate& candidate, double memory_share) {
  ++result_.counts.too_large;
  least_memory_ = std::min(least_memory_, memory_share);
  if (options_.finds_supported && options_.top > 1 && memory_share <= kDoesNotFitFrom)
    crowded_.push_back(candidate);
}

Candidate QuestionSearch::candidate_of(const Plan& plan, const PlanBound& bound,
                                       std::size_t order) {
  const Scenario& scenario = placed(plan).scenario;
  return {.plan = plan,
          .bound = bound,
          .least = least_figure(scenario, options_, bound.step_time, bound.compute),
          .likely =
              least_figure(scenario, options_, bound.step_time + bound.likely_delay, bound.compute),
          .order = order};
}

/// Computes the lower bounds of `plan`, queues it for simulation if it may fit in memory, and
/// returns its score (lower is better). The local search (FamilyWalk) explores the neighbors of
/// plans with good scores, so the score includes a penalty for excess memory to steer it towards
/// plans that fit.
double QuestionSearch::bound_plan(const Plan& plan) {
  const auto order = static_cast<std::size_t>(result_.counts.plans++);
  Candidate candidate = candidate_of(plan, placed(plan).bounds.of(plan), order);
  const double memory = candidate.bound.likely_memory_share() + kMemoryBoundGap;
  constexpr double kWithoutTime = 1e30;
  const double score = candidate.bound.step_time == Seconds(0) && !candidate.bound.may_fit()
                           ? kWithoutTime * memory
                           : candidate.likely * (1 + 2 * std::max(memory - memory_limit_, 0.0));
  if (candidate.bound.memory_share <= memory_limit_)
    queue_.push(std::move(candidate));
  else
    reject_for_memory(candidate, candidate.bound.memory_share);
  return score;
}

/// Computes lower bounds for all plans of `family`, which differ only in their pipeline settings,
/// and queues those that may fit in memory. Returns their lowest (best) score from bound_plan(), or
/// nullopt if the family has no plans.
std::optional<double> QuestionSearch::bound_family(const PlanFamily& family) {
  std::optional<double> score;
  const auto add = [&](const Plan& member) {
    if (options_.admits && !options_.admits(member)) return;
    work_ += kWorkOfPlan;
    const std::optional<Plan> plan =
        member.recompute == Recompute::kToFit
            ? placed(member).bounds.with_layers_recomputed(member, memory_limit_ - kMemoryBoundGap)
            : member;
    if (plan) score = std::min(score.value_or(kInfinity), bound_plan(*plan));
  };
  work_ += kWorkOfFamily;
  space_.for_each_plan(family, add, [&](const Plan& member) {
    return placed(member).bounds.weights_exceed_memory(member);
  });
  return score;
}

void QuestionSearch::bound_shortlist() {
  std::set<std::string> seen;
  for (const Plan& listed : options_.shortlist)
    if (const auto plan = space_.resized(listed); plan && seen.insert(to_text(*plan)).second)
      bound_plan(*plan);
  result_.is_exact = false;
}

/// Returns whether the plans of `family` use offloading and should be postponed until
/// try_offload(). On one GPU, offloading helps only if memory is short. A search that needs only
/// the best plan therefore tries the plans without offloading first.
bool QuestionSearch::is_deferred(const PlanFamily& family) const {
  return question_.num_gpus == 1 && options_.within == 0 && options_.pattern.fields.empty() &&
         !options_.exhaustive && (family[kOffloadAxis] > 0 || family[kActivationOffloadAxis] > 0);
}

/// Searches the plans with offloading, which is_deferred() postponed. Does nothing if the best plan
/// fits without recomputation, because offloading helps only if memory is short.
void QuestionSearch::try_offload() {
  if (question_.num_gpus > 1 || (best_ && result_.plans[*best_].plan.recompute == Recompute::kNone))
    return;
  const std::int64_t plans = result_.counts.plans;
  for (PlanFamily family{}; space_.next(family);)
    if (is_deferred(family)) bound_family(family);
  if (result_.counts.plans > plans) simulate_candidates();
}

void QuestionSearch::bound_families() {
  if (!has_precision(question_.topology, question_.num_gpus, question_.training)) return;
  FamilyWalk walk(space_);
  for (const Plan& seed : options_.seeds) walk.start_at(space_.family_like(seed));
  bool trusts_seeds = options_.aim == SearchAim::kNearBest && !options_.seeds.empty();
  const auto add_starting_points = [&] {
    for (const PlanFamily& family : space_.starting_points(!trusts_seeds)) walk.start_at(family);
  };
  add_starting_points();
  for (double families = 0;
       !has_spent(queue_.size() == 0 ? kMaxWorkWithoutFit : kMaxBoundingWork);) {
    if (options_.aim == SearchAim::kFirstFit && queue_.size() > 0 && has_spent(kThoroughBounding))
      break;
    // Stop at half of the time limit, to leave time for simulations. Continue if no plan has been
    // found yet, since the search would otherwise have no result.
    if (deadline_.has_passed(0.5) && result_.counts.plans > 0) {
      result_.complete = false;
      break;
    }
    std::optional<PlanFamily> family = walk.next_promising(kFamilySlack);
    if (!family && trusts_seeds) {
      if (queue_.size() > 0) break;
      trusts_seeds = false;
      add_starting_points();
      continue;
    }
    const bool is_thorough = !has_spent(kThoroughBounding) || queue_.size() == 0 ||
                             families < kThoroughFamilies * options_.effort;
    if (!family && is_thorough && !options_.techniques.every_switch)
      family = walk.next_promising(kInfinity);
    if (!family && (is_thorough || options_.techniques.every_switch)) family = walk.next_of_rest();
    if (!family) break;
    const std::optional<double> score = is_deferred(*family) ? std::nullopt : bound_family(*family);
    families += score ? 1 : 0;
    walk.record(*family, score);
    if (options_.progress) options_.progress(static_cast<std::size_t>(result_.counts.plans), 0);
  }
  result_.is_exact = !walk.next_of_rest();
}

/// Returns whether one trial that costs `work` exceeds the whole simulation budget of a shortened
/// search, as a very deep pipeline can.
bool QuestionSearch::exceeds_short_budget(std::int64_t work) const {
  return options_.effort < 1 && !options_.exhaustive &&
         static_cast<double>(work) > kMaxSimulationWork * options_.effort;
}

/// Returns whether a plan that fits need not be simulated, because no other plan has been and none
/// would be afterwards. The conditions exclude the phases that follow simulate_candidates() with
/// separate budgets, and the searches with memory-saving settings, which compare times.
bool QuestionSearch::is_unrivaled(std::int64_t work_of_trial) const {
  return !options_.needs_time && !best_ && exceeds_short_budget(work_of_trial) &&
         question_.num_gpus > 1 && !options_.finds_supported && options_.economies.empty();
}

QuestionSearch::Trial QuestionSearch::run_trial(const Plan& plan, double memory_limit) {
  const std::string key = to_text(plan);
  if (const auto known = known_memory_.find(key);
      known != known_memory_.end() && !known->second.fits(memory_limit)) {
    work_ += known->second.work;
    return {known->second};
  }
  Placed& on = placed(plan);
  Scenario& scenario = on.scenario;
  scenario.plan = plan;
  const std::int64_t work_before = work_, simulations_before = on.timer.simulations();
  Job job = write_programs(scenario);
  Report memory = naming_file(scenario, [&] { return memory_without_warnings(scenario, job); });
  Trial trial{known_memory_[key] = memory_of_plan(job, memory)};
  work_ += trial.memory.work;
  if (!trial.memory.fits(memory_limit)) return trial;
  if (memory_risk(memory.memory) < kSafeChance &&
      is_unrivaled(trial.memory.work + work_of_simulating(job, job.programs.size()))) {
    result_.unrivaled = plan;
    return trial;
  }
  if (options_.verifies) memory = with_memory_warnings(scenario, std::move(memory));
  FoundPlan& found = trial.found.emplace();
  found.question = index_;
  found.plan = plan;
  found.memory_share = trial.memory.fullest.share();
  found.risk = memory_risk(memory.memory);
  const Report& report = found.report.emplace(on.timer.report_by_tiles(scenario, job, memory));
  found.step_time = report.step_time;
  found.expected_step_time = report.expected_step_time;
  least_correction_ = std::min(least_correction_, 1 / report.expected_speed());
  // The budgets are set for whole steps. Only a step that would exhaust one counts as shortened.
  const bool is_long = work_of_simulating(job, job.programs.size()) > kThoroughSimulation;
  work_ += std::llround((is_long ? on.timer.simulated_share() : 1) *
                        static_cast<double>(work_of_simulating(job, on.timer.simulated_ranks())));
  // With variable-length samples, a plan takes one simulation per microbatch shape. Count the extra
  // simulations in the reported work (result_.work) but not in `work_`, so that they do not use up
  // this search's budgets.
  if (const std::int64_t shapes = on.timer.simulations() - simulations_before; shapes > 1)
    result_.work += (shapes - 1) * (work_ - work_before);
  found.figure = options_.goal == Goal::kEnergy
                     ? report.energy_per_step.value()
                     : figure_of(options_, report.expected_step_time, report.rent_per_step);
  return trial;
}

void QuestionSearch::simulate(const Candidate& candidate) {
  tried_.insert(to_text(candidate.plan));
  // The bounds ignore host memory. A state that exceeds it does so with any activations.
  const std::string state = key_of_offloaded_state(candidate.plan);
  if (known_memory_.contains(state)) return reject_for_memory(candidate, kInfinity);
  try {
    const std::int64_t work_before = work_;
    Trial trial = run_trial(candidate.plan, memory_limit_);
    if (result_.unrivaled) return;
    least_memory_ = std::min(least_memory_, trial.memory.fullest.share());
    if (!options_.exhaustive)
      queue_.learn(candidate,
                   trial.found ? std::optional(trial.found->simulated_figure()) : std::nullopt,
                   trial.memory.occupied_share);
    if (!trial.found) {
      // Below ZeRO-3, the host's gradient buffers can depend on the number of microbatches.
      if (const StageMemory& stage = trial.memory.fullest;
          candidate.plan.zero_stage == 3 && !stage.fits_on_host() &&
          !candidate.plan.replicas.offload_activations &&
          stage.host_parts.tensors > stage.host_capacity)
        known_memory_[state] = trial.memory;
      reject_for_memory(candidate, trial.memory.fullest.share());
      return retry_with_more_recomputed(candidate);
    }
    ++result_.counts.simulated;
    trial.found->bound = candidate.bound;
    if (!best_ || trial.found->figure < result_.plans[*best_].figure) {
      best_ = result_.plans.size();
      work_of_best_ = work_ - work_before;
    }
    trial.found->order = candidate.order;
    result_.plans.push_back(std::move(*trial.found));
  } catch (const Error& error) {
    // Skip a plan that stepcast does not support, and record the first such error in the result.
    if (error.kind() != ErrorKind::kUnsupported) throw;
    if (result_.counts.failed++ == 0)
      result_.failure = to_text(candidate.plan) + ": " + error.what();
  }
}

/// If a plan that recomputes its first N layers did not fit in memory, queues it again with N + 1,
/// because N was only an estimate.
void QuestionSearch::retry_with_more_recomputed(const Candidate& candidate) {
  Plan plan = candidate.plan;
  if (plan.recompute != Recompute::kBlock || !options_.techniques.refinements) return;
  const std::int64_t layers = ++plan.recompute_detail.layers;
  if (layers * plan.pp * plan.virtual_stages >= question_.model.num_layers ||
      !matches(options_.pattern, plan, question_))
    return;
  queue_.push(candidate_of(plan, placed(plan).bounds.of(plan),
                           static_cast<std::size_t>(result_.counts.plans++)));
}

/// Returns whether `candidate` cannot beat the best plan by kLeastGainOfVariant. Its cost is
/// extrapolated from each simulated variant, and the spread of these extrapolations serves as the
/// error margin.
bool QuestionSearch::cannot_gain(const Candidate& candidate) {
  std::vector<double> estimates;
  bool has_room = options_.aim == SearchAim::kNearBest;
  for (const FoundPlan& found : result_.plans) {
    if (!CandidateQueue::are_variants(found.plan, candidate.plan)) continue;
    if (const double likely = candidate_of(found.plan, found.bound, 0).likely; likely > 0)
      estimates.push_back(found.figure * candidate.likely / likely);
    // Keep the candidate if all of its simulated variants nearly fill the GPU's memory and the
    // candidate needs less memory than they do. It is then useful even if it is slower.
    has_room |= found.memory_share <= kTightFrom ||
                found.bound.likely_memory_share() <= candidate.bound.likely_memory_share();
  }
  if (!best_ || estimates.size() < 2 || !has_room) return false;
  const auto [least, most] = std::ranges::minmax(estimates);
  return least - (most - least) > result_.plans[*best_].figure * (1 - kLeastGainOfVariant);
}

/// Returns the highest estimated cost at which a plan is still worth simulating: the best result so
/// far plus a margin. The margin is smaller if the best plan's estimate was close to its simulated
/// cost.
double QuestionSearch::highest_promising_estimate() {
  const FoundPlan& best = result_.plans[*best_];
  const double missed = best.simulated_figure() / candidate_of(best.plan, best.bound, 0).likely - 1;
  const double slack = std::min(kErrorOfEstimates * std::abs(missed), kMaxEstimateSlack);
  return best.figure / least_correction_ * (1 + slack);
}

/// Returns whether the search can stop simulating. `estimate` is the next plan's estimated cost,
/// `trials` the number of plans tried, and `begin` the work counter before the first of them.
bool QuestionSearch::has_enough(double estimate, std::size_t trials, std::int64_t begin) {
  if (options_.aim == SearchAim::kNearBest) {
    if (loses(estimate)) return true;
    if (!best_) return false;
    const auto first_good = std::ranges::find_if(result_.plans, [&](const FoundPlan& found) {
      return found.figure < result_.plans[*best_].figure * (1 + kLeastGainOfVariant);
    });
    return result_.plans.end() - first_good > kFruitlessTrials ||
           (trials >= kFewTrials &&
            estimate > highest_promising_estimate() * (1 + kLeastGainNearBest));
  }
  const bool ranks_well =
      options_.effort < 1 && is_data_parallel_only(options_.techniques.framework);
  return best_ && trials >= (ranks_well ? kFewTrials : kThoroughTrials) &&
         has_spent(kThoroughSimulation, begin) && estimate > highest_promising_estimate();
}

/// Replaces the candidate's quick lower bounds with tighter, more expensive ones. Returns whether
/// its plan may still fit in memory.
bool QuestionSearch::sharpen(Candidate& candidate) {
  const PlanBound bound = placed(candidate.plan).bounds.sharpened(candidate.plan, candidate.bound);
  candidate = candidate_of(candidate.plan, bound, candidate.order);
  candidate.is_sharp = true;
  if (bound.memory_share <= memory_limit_) return true;
  reject_for_memory(candidate, bound.memory_share);
  return false;
}

void QuestionSearch::simulate_candidates() {
  std::vector<Candidate> skipped;
  const std::int64_t begin = work();
  int last_tries = 0;
  for (std::size_t done = 0;
       const std::optional<double> estimate = queue_.best_estimate(queue_limit());) {
    const bool is_late = deadline_.has_passed();
    const bool is_over = is_late || has_spent(kMaxSimulationWork, begin);
    result_.complete &= !is_late;
    if (result_.unrivaled || (best_ && options_.aim == SearchAim::kFirstFit)) break;
    if (is_over ? best_ || last_tries == kLastTries : has_enough(*estimate, done, begin)) break;
    Candidate candidate = queue_.pop();
    if (candidate.least > limit(options_.within)) {  // Only try_cautious_plans() may need it.
      skipped.push_back(std::move(candidate));
      continue;
    }
    if (!candidate.is_sharp) {
      if (!sharpen(candidate)) continue;
      if (!is_over && !options_.exhaustive) {
        queue_.push(std::move(candidate));
        continue;
      }
    }
    if ((options_.aim == SearchAim::kNearBest || has_spent(kThoroughSimulation / 2, begin)) &&
        cannot_gain(candidate)) {
      skipped.push_back(std::move(candidate));
      continue;
    }
    if (options_.progress) options_.progress(done, done + 1 + queue_.size());
    ++done;
    last_tries += is_over ? 1 : 0;
    simulate(candidate);
    if (!options_.exhaustive) queue_.prune(queue_limit());
  }
  for (Candidate& candidate : skipped) queue_.push(std::move(candidate));
}

SearchResult QuestionSearch::run(KnownMemory known) {
  known_memory_ = std::move(known);
  const bool is_open = options_.shortlist.empty();
  is_open ? bound_families() : bound_shortlist();
  simulate_candidates();
  const bool refines = !best_ || (options_.aim != SearchAim::kFirstFit &&
                                  !loses(result_.plans[*best_].simulated_figure()));
  if (is_open && refines) try_offload();
  if (is_open && refines && best_) {
    try_switches();
    if (options_.effort >= 1 && options_.aim == SearchAim::kBest) try_neighbors();
  }
  if (is_open && options_.finds_supported) try_even_stages();
  if (best_ && refines && options_.caution_within() > 0) try_cautious_plans();
  if (best_) try_without_headroom();
  result_.work += work();
  for (const auto& [gpus, on] : placed_)
    result_.uses_one_route_draw |= on->timer.uses_one_route_draw();
  const std::optional<double> least_left = queue_.prune(limit(options_.within));
  result_.counts.bounded = queue_.num_discarded();
  (result_.complete ? result_.counts.estimated : result_.counts.left) =
      static_cast<std::int64_t>(queue_.size());
  // Report a lower bound for the unsimulated plans only if all plan families were visited
  // (is_exact), because an unvisited family has no bound.
  if (!result_.complete && result_.is_exact)
    result_.least_left =
        least_left.value_or(limit(options_.within)) * (best_ ? least_correction_ : 1);
  result_.is_exact &= !least_left;
  return std::move(result_);
}

OwnPlan QuestionSearch::try_own_plan() {
  OwnPlan own{.refused = plan_problems(placed(question_.plan).scenario, question_.plan)};
  if (!own.refused.empty()) return own;
  Trial trial = run_trial(question_.plan, kDoesNotFitFrom);
  own.found = std::move(trial.found);
  if (!own.found) own.too_large = std::move(trial.memory.fullest);
  return own;
}

void QuestionSearch::verify_programs(const Plan& plan) {
  Scenario& scenario = placed(plan).scenario;
  scenario.plan = plan;
  build_timed_programs(scenario);
}

}  // namespace stepcast

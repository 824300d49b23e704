#include "sim/apps/choose/search/search.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <functional>
#include <iterator>
#include <memory>
#include <utility>

#include "sim/apps/choose/search/question_search.h"
#include "sim/apps/choose/search/ranking.h"
#include "sim/apps/choose/search/support.h"
#include "sim/base/messages/problem_codes.h"
#include "sim/base/plain_text.h"
#include "sim/frameworks/framework_rules.h"
#include "sim/model/parts.h"
#include "sim/plan/teacher.h"

namespace stepcast {
namespace {

/// Returns the exponent of the largest power of two that divides `number`.
int twos(std::int64_t number) { return std::countr_zero(static_cast<std::uint64_t>(number)); }

/// Returns the scenario to search. If the user has not chosen how layers are assigned to pipeline
/// stages (stage_balance), this picks a default. The embedding and the loss count as one layer each
/// if that allows more pipeline depths: for example, 126 layers become 128. A model composed of
/// unequal modules is balanced by their compute cost.
Scenario searched(const OpenScenario& open, const OptionalSearchAxes& axes) {
  Scenario scenario = open.scenario;
  const std::int64_t layers = scenario.model.num_layers;
  if (open.has_plan || scenario.plan.stage_balance ||
      scenario.traits.stage_balance != StageBalance::kUniform)
    return scenario;
  if (!is_layer_stack(scenario.model))
    scenario.plan.stage_balance = scenario.traits.stage_balance = StageBalance::kByComputeCost;
  else if (!axes.refinements && twos(layers + 2) > twos(layers))
    scenario.plan.stage_balance = scenario.traits.stage_balance = StageBalance::kEndsMinusOne;
  return scenario;
}

void require_prices(const Scenario& scenario, Goal goal) {
  if (goal != Goal::kRent) return;
  if (scenario.topology.price_per_gpu_hour == DollarsPerHour{})
    throw Error(
        ErrorKind::kInput,
        {{.file = scenario.file,
          .path = "prices.price_per_gpu_hour",
          .message = ": missing, but the search goal is rent; set it, or search with --goal time",
          .code = problem_code::kMissing}});
}

/// Throws Error(kUnsupported) if the scenario uses a feature that the plan search cannot handle.
/// The search prunes plans with lower bounds on the step time, which assume that all steps are
/// identical and that gradients are reduced without compression.
void require_plain_sums(const Scenario& scenario) {
  if (const char* const other = unsearchable_field(scenario))
    throw Error(ErrorKind::kUnsupported,
                {{.file = scenario.file,
                  .path = other,
                  .message = "is not supported by search; remove it, search, then add it back "
                             "and predict the resulting plan"}});
}

/// Throws Error(kInfeasible) to explain why the search found no valid plan. The error lists the
/// problems of one representative plan: the user's plan, or else pure data parallelism, with
/// options.pattern applied.
[[noreturn]] void refuse(const Scenario& scenario, bool has_plan, const SearchOptions& options) {
  Plan plan = has_plan ? scenario.plan : Plan{};
  plan.sequence_parallel |=
      options.pattern.applied_to(plan).tp > 1 && scenario.model.experts.are_used();
  plan = plan_on_gpus(options.pattern, plan, scenario.num_gpus);
  std::vector<Problem> found = plan_problems(scenario, plan);
  if (found.empty()) found = reasons_not_to_run(options.techniques.framework, scenario, plan);
  Problems problems;
  for (Problem& problem : found) {
    problem.file = scenario.file;
    problems.add(std::move(problem));
  }
  problems.raise_if_any(ErrorKind::kInfeasible);
  const char* const reason =
      options.pattern.fields.empty()
          ? " can train this batch; change num_gpus or training.global_batch_size"
          : " that the search tries has the fixed fields; fix fewer, or use `stepcast predict`";
  throw Error(ErrorKind::kInfeasible,
              scenario.file + ": no plan for " + counted(scenario.num_gpus, "GPU") + reason);
}

/// The search result for one scenario, with the QuestionSearch that produced it, which is needed
/// later to verify the best plan.
struct Outcome {
  std::unique_ptr<QuestionSearch> search;
  SearchResult result;
  /// If memory-saving settings were enabled, this owns the modified scenario that `search`
  /// references.
  std::unique_ptr<Scenario> changed = {};

  bool has_plan() const { return !result.plans.empty() || result.unrivaled; }
};

const FoundPlan& fastest_of(const Outcome& answer) {
  return *std::ranges::min_element(answer.result.plans, {}, &FoundPlan::figure);
}

bool fits_like(const Outcome& answer, const Scenario& scenario, const Plan& plan) {
  const auto capacity = static_cast<double>(memory_of_rank(scenario, 0).value());
  return fits_in_memory(scenario, plan,
                        Bytes(std::llround(capacity * answer.search->memory_limit())));
}

/// Returns whether the fastest single-GPU plan uses CPU offload although it would fit without it.
/// Such a plan can be the fastest because offload also enables FSDP's mixed precision, but that
/// side effect is no reason to recommend offload.
bool offloads_needlessly(const Scenario& question, const Outcome& answer) {
  if (question.num_gpus > 1 || answer.result.plans.empty()) return false;
  Plan plan = fastest_of(answer).plan;
  if (std::exchange(plan.replicas.offload, Offload::kNone) == Offload::kNone) return false;
  plan.replicas.offload_activations = false;
  plan = canonical(std::move(plan), question);
  return plan_problems(question, plan).empty() && fits_like(answer, question, plan);
}

/// Searches for the best plans of one scenario. If no plan fits in memory, it searches again
/// without headroom, and then with optimizer offloading. For the Hugging Face Trainer, the last
/// resort is context parallelism and activation offloading instead.
Outcome answer_question(const Scenario& question, std::size_t index, SearchOptions options,
                        const Deadline& deadline, KnownMemory known = {}) {
  while (true) {
    Outcome answer{std::make_unique<QuestionSearch>(question, index, options, deadline), {}};
    answer.result = answer.search->run(std::move(known));
    known = answer.search->known_memory();
    answer.result.headroom = options.headroom;
    answer.result.techniques = options.techniques;
    if (options.techniques.varies_offload && options.pattern.fields.empty() &&
        offloads_needlessly(question, answer)) {
      options.techniques.varies_offload = false;
      continue;
    }
    if (answer.has_plan() || answer.result.counts.plans == 0 || !options.relaxes ||
        deadline.has_passed())
      return answer;
    if (answer.search->memory_limit() < kDoesNotFitFrom &&
        answer.search->least_memory_share() <= kDoesNotFitFrom) {
      options.headroom = 0;
      continue;
    }
    OptionalSearchAxes& axes = options.techniques;
    if (axes.framework == Framework::kAccelerate && !axes.context_parallel)
      axes.context_parallel = true;
    else if (can_offload_optimizer(question, axes) && !axes.offload)
      axes.offload = true;
    else
      return answer;
    Outcome last_resort = answer_question(question, index, options, deadline, std::move(known));
    if (last_resort.has_plan()) return last_resort;
    answer.result.is_exact &= last_resort.result.is_exact;
    return answer;
  }
}

void add_part(SearchResult& all, SearchResult part) {
  for (const auto count : {&SearchCounts::plans, &SearchCounts::too_large, &SearchCounts::bounded,
                           &SearchCounts::estimated, &SearchCounts::simulated,
                           &SearchCounts::failed, &SearchCounts::left})
    all.counts.*count += part.counts.*count;
  if (!part.complete)
    all.least_left = all.complete ? part.least_left : std::min(all.least_left, part.least_left);
  all.work += part.work;
  all.complete &= part.complete;
  all.is_exact &= part.is_exact;
  all.uses_one_route_draw |= part.uses_one_route_draw;
  if (all.failure.empty()) all.failure = part.failure;
  if (!part.plans.empty()) all.headroom = std::min(all.headroom, part.headroom);
  all.techniques.offload |= part.techniques.offload;
  if (part.riskier && (!all.riskier || part.riskier->figure < all.riskier->figure))
    all.riskier = std::move(part.riskier);
  if (part.unrivaled) all.unrivaled = std::move(part.unrivaled);
  for (FoundPlan& plan : part.plans) all.plans.push_back(std::move(plan));
}

/// The most costly memory-saving technique that a fine-tuning search's fastest plan uses.
enum class Burden : std::uint8_t { kNone, kSharding, kSplitSequences, kOffload, kDoesNotFit };

/// Returns whether the modified scenario `changed` violates more rules than the original,
/// `question`. Both are checked with a plain data-parallel plan, first for validity and then
/// against the training framework's restrictions.
bool adds_problems(Scenario question, Scenario changed, const SearchOptions& options) {
  question.plan = changed.plan = Plan{.dp = question.num_gpus};
  return plan_problems(changed, changed.plan).size() >
             plan_problems(question, question.plan).size() ||
         adds_framework_problem(options.techniques.framework, question, changed);
}

/// Repeats a plan search as long as its best plan needs sharding or offload, or no plan fits. Each
/// repetition enables one more memory-saving setting (Economy), such as a different loss
/// implementation.
class EconomySearch {
 public:
  EconomySearch(const Scenario& question, std::size_t index, const SearchOptions& options,
                const Deadline& deadline, Outcome first)
      : question_(question),
        index_(index),
        options_(options),
        deadline_(deadline),
        rival_(to_beat(first)),
        best_(std::move(first)) {}

  /// Returns the search result that needs the least sharding or offloading (the lowest Burden).
  /// Settings that are not needed to reach that result are disabled again.
  Outcome run() && {
    std::vector<const Economy*> tried, adopted;
    std::optional<FoundPlan> beaten;
    for (const Economy& economy : options_.economies) {
      if (burden_of(best_) == Burden::kNone) break;
      if (Scenario changed = with(tried);
          !economy.apply(changed) || adds_problems(question_, changed, options_))
        continue;
      tried.push_back(&economy);
      if (!adopts(tried, std::less<>())) continue;
      adopted = tried;
      beaten = std::exchange(rival_, to_beat(best_));
    }
    rival_ = std::move(beaten);
    for (std::size_t i = adopted.size(); i-- > 1;) {
      std::vector<const Economy*> fewer = adopted;
      fewer.erase(fewer.begin() + static_cast<std::ptrdiff_t>(i - 1));
      if (adopts(fewer, std::less_equal<>())) adopted = std::move(fewer);
    }
    return std::move(best_);
  }

 private:
  static Burden burden_of(const Plan& plan) {
    if (plan.replicas.offload != Offload::kNone) return Burden::kOffload;
    if (plan.cp > 1) return Burden::kSplitSequences;
    return plan.zero_stage > 0 && plan.sharers() > 1 ? Burden::kSharding : Burden::kNone;
  }

  static Burden burden_of(const Outcome& answer) {
    return answer.result.plans.empty() ? Burden::kDoesNotFit : burden_of(fastest_of(answer).plan);
  }

  static std::optional<FoundPlan> to_beat(const Outcome& answer) {
    return answer.result.plans.empty() ? std::nullopt : std::optional(fastest_of(answer));
  }

  Scenario with(const std::vector<const Economy*>& chosen) const {
    Scenario changed = question_;
    for (const Economy* economy : chosen) economy->apply(changed);
    return changed;
  }

  /// Returns whether the fastest plan of `answer` needs the last memory-saving setting in `chosen`
  /// to fit in memory. Without this check, a setting that is incompatible with sharding, such as
  /// 8-bit Adam, would seem to make sharding unnecessary merely because it rules out all sharded
  /// plans.
  bool needs_last(const Outcome& answer, const std::vector<const Economy*>& chosen) const {
    const Scenario without = with({chosen.begin(), chosen.end() - 1});
    return !fits_like(answer, without, fastest_of(answer).plan);
  }

  Outcome answer_for(const Scenario& changed, const SearchOptions& options) {
    Outcome answer = answer_question(changed, index_, options, deadline_);
    best_.result.work += answer.result.work;
    answer.result.work = best_.result.work;
    return answer;
  }

  /// Returns whether `answer` takes at most `factor` times as long as `rival_`, if there is one,
  /// without giving up memory headroom.
  bool is_within(double factor, const Outcome& answer) const {
    return !answer.result.plans.empty() &&
           (!rival_ || (fastest_of(answer).figure <= factor * rival_->figure &&
                        answer.result.headroom >= best_.result.headroom));
  }

  /// Searches with the memory-saving settings in `chosen`. Stores the result in best_ and returns
  /// true if all of these hold:
  /// - It needs less sharding or offload (Burden) than best_, as judged by `compares`.
  /// - It beats `rival_`, if there is one, by the fraction kSearchMargin, without
  /// giving up memory headroom.
  /// - Its fastest plan needs the last setting in `chosen` to fit in memory.
  template <typename Compare>
  bool adopts(const std::vector<const Economy*>& chosen, Compare compares) {
    if (deadline_.has_passed()) return false;
    auto changed = std::make_unique<Scenario>(with(chosen));
    const auto is_lighter = [&](const Plan& plan) {
      return compares(burden_of(plan), burden_of(best_));
    };
    // Usually no lighter plan fits, or it is slow, which the most promising one of them shows.
    SearchOptions lighter = options_;
    lighter.admits = is_lighter;
    lighter.aim = SearchAim::kFirstFit;
    if (rival_ && plan_problems(*changed, fastest_of(best_).plan).empty()) {
      // The best plan so far still fits, so the search below would not resort to more than it did.
      lighter.relaxes = false;
      lighter.headroom = best_.result.headroom;
      lighter.techniques = best_.result.techniques;
    }
    if (rival_ && !is_within(1 + kSearchMargin, answer_for(*changed, lighter))) return false;
    Outcome answer = answer_for(*changed, options_);
    // No measured pair of runs supports context parallelism here, so it gets no margin.
    const bool avoids_cp =
        rival_ && !answer.result.plans.empty() && fastest_of(answer).plan.cp < rival_->plan.cp;
    if (!is_within(avoids_cp ? 1 : 1 / (1 + kSearchMargin), answer) ||
        !is_lighter(fastest_of(answer).plan) || !needs_last(answer, chosen))
      return false;
    answer.changed = std::move(changed);
    best_ = std::move(answer);
    return true;
  }

  const Scenario& question_;
  const std::size_t index_;
  const SearchOptions& options_;
  const Deadline& deadline_;
  std::optional<FoundPlan> rival_;  ///< the plan that a further setting has to beat
  Outcome best_;
};

/// Finds measured runs whose workload resembles that of `winner`, and runs a short search
/// restricted to each run's parallel layout. Returns the plans found, which may be much slower than
/// `winner`.
std::vector<FoundPlan> plans_like_measured(const SearchResult& result, const FoundPlan& winner,
                                           SearchOptions options, const Deadline& deadline) {
  const Scenario& question = result.questions[winner.question];
  const std::vector<PlanPattern> layouts =
      measured_layouts(winner.report->regime, question.software.measured_runs, options.pattern);
  options.headroom = result.headroom;
  options.exhaustive = false;
  options.effort /= 4;
  options.finds_supported = options.relaxes = false;
  options.caution = Caution::kAmongListed;
  options.within = 0;
  std::vector<FoundPlan> plans;
  for (const PlanPattern& layout : layouts) {
    if (deadline.has_passed()) break;
    options.pattern = layout;
    SearchResult part = answer_question(question, winner.question, options, deadline).result;
    std::ranges::move(part.plans, std::back_inserter(plans));
  }
  return plans;
}

/// Ranks the plans. If no similar measured run backs the winner's prediction, also sets
/// result.supported to the best plan on the same GPU count that has such evidence.
void rank_with_support(SearchResult& result, const SearchOptions& options,
                       const Deadline& deadline) {
  std::vector<FoundPlan> all = result.plans;
  rank_plans(result, options);
  if (all.empty() || is_supported(*result.plans.front().report)) return;
  const double least = std::ranges::min_element(all, {}, &FoundPlan::figure)->figure;
  std::vector<FoundPlan> further =
      plans_like_measured(result, result.plans.front(), options, deadline);
  // `further` holds plans that copy the layouts of measured runs. Add those that could be
  // recommended, and rank again. The main search may have skipped them because it estimated them to
  // be slow.
  result.plans = all;
  for (const FoundPlan& plan : further) {
    if (plan.figure >= least * (1 + options.caution_within()) ||
        std::ranges::any_of(result.plans,
                            [&](const FoundPlan& known) { return is_same_choice(known, plan); }))
      continue;
    result.plans.push_back(plan);
    ++result.counts.plans, ++result.counts.simulated;
  }
  rank_plans(result, options);
  const FoundPlan& best = result.plans.front();
  if (is_supported(*best.report)) return;
  std::ranges::move(further, std::back_inserter(all));
  std::erase_if(all, [&](const FoundPlan& plan) {
    return plan.question != best.question || !is_supported(*plan.report);
  });
  if (all.empty()) return;
  result.supported = std::move(*std::ranges::min_element(all, {}, &FoundPlan::figure));
  bill_whole_run(result, options, *result.supported);
  compare_with_best(result, *result.supported);
  std::erase_if(result.alternatives, [&](const FoundPlan& found) {
    return same_plan(found.plan, result.supported->plan);
  });
}

}  // namespace

const char* unsearchable_field(const Scenario& scenario) {
  const Plan& plan = scenario.plan;
  const Teacher* const teacher = scenario.training.teacher.get();
  if (plan.servers.are_used()) return "plan.servers";
  if (plan.sites > 1) return "plan.sites";
  if (plan.gradient_compression.is_used()) return "plan.gradient_compression";
  if (teacher && teacher->own_ranks) return "teacher.on";
  return nullptr;
}

Scenario with_harmless_economies(Scenario question, const SearchOptions& options) {
  if (!is_data_parallel_only(question.software.framework)) return question;
  for (const Economy& economy : options.economies) {
    if (!economy.is_harmless) continue;
    Scenario changed = question;
    if (economy.apply(changed) && !adds_problems(question, changed, options))
      question = std::move(changed);
  }
  return question;
}

SearchResult search(const std::vector<OpenScenario>& questions, const SearchOptions& options) {
  STEPCAST_CHECK(!questions.empty(), "a search needs a question");
  const Deadline deadline(options.time_limit);
  SearchResult result;
  result.goal = options.goal;
  result.value_per_day = options.value_per_day;
  result.within = options.within;
  result.techniques = options.techniques;
  result.headroom = options.headroom;
  for (const OpenScenario& open : questions) {
    require_prices(open.scenario, options.goal);
    require_plain_sums(open.scenario);
    result.questions.push_back(searched(open, options.techniques));
  }
  std::vector<Outcome> answers;
  for (std::size_t i = 0; i < questions.size(); ++i) {
    Scenario& question = result.questions[i];
    const Scenario asked = question;
    if (questions[i].has_plan && !result.own)
      result.own = QuestionSearch(asked, i, options, deadline).try_own_plan();
    question = with_harmless_economies(asked, options);
    SearchOptions seeded = options;
    if (questions[i].has_plan) seeded.seeds.push_back(asked.plan);
    Outcome answer = answer_question(question, i, std::move(seeded), deadline);
    if (is_data_parallel_only(question.software.framework))
      answer = EconomySearch(question, i, options, deadline, std::move(answer)).run();
    result.economies.push_back(
        settings_between(asked, answer.changed ? *answer.changed : question));
    if (answer.changed) question = *answer.changed;
    add_part(result, std::move(answer.result));
    answers.push_back(std::move(answer));
  }
  if (result.counts.plans == 0) refuse(result.questions.front(), result.own.has_value(), options);
  if (options.finds_supported)
    rank_with_support(result, options, deadline);
  else
    rank_plans(result, options);
  if (options.verifies && !result.plans.empty())
    answers[result.plans.front().question].search->verify_programs(result.plans.front().plan);
  result.seconds = deadline.elapsed();
  return result;
}

std::optional<SmallestFit> smallest_fit(const Scenario& question, SearchOptions options) {
  if (!question.further_devices.empty()) return std::nullopt;
  const Deadline deadline(options.time_limit);
  const std::int64_t node = question.topology.node.gpus, all = question.topology.num_gpus();
  // Any plan that fits in memory is enough, so search with no headroom and a tenth of the effort.
  options.within = options.headroom = 0;
  options.exhaustive = false;
  options.effort /= 10;
  std::vector<std::int64_t> counts;
  for (std::int64_t added = 1; added <= 4; ++added)
    counts.push_back((question.num_gpus / node + added) * node);
  for (std::int64_t gpus = 2 * question.num_gpus; gpus < 2 * all; gpus *= 2)
    if (std::min(gpus, all) > counts.back()) counts.push_back(std::min(gpus, all));
  Scenario larger = question;
  for (const std::int64_t gpus : counts) {
    if (gpus > all || deadline.has_passed()) break;
    larger.num_gpus = gpus;
    const SearchResult result = QuestionSearch(larger, 0, options, deadline).run();
    if (!result.plans.empty())
      return SmallestFit{gpus, std::ranges::min(result.plans, {}, &FoundPlan::figure).plan};
  }
  return std::nullopt;
}

}  // namespace stepcast

#include "sim/apps/rl/rl/rl_search.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <numeric>
#include <utility>

#include "sim/apps/choose/offers/contenders.h"
#include "sim/apps/choose/offers/run_pricing.h"
#include "sim/apps/choose/offers/size_search.h"
#include "sim/apps/choose/search/bounds/memory_bounds.h"
#include "sim/apps/choose/search/ranking.h"
#include "sim/apps/choose/search/simple_plans.h"
#include "sim/apps/choose/search/training_changes.h"
#include "sim/apps/rl/rl/rl_evidence.h"
#include "sim/apps/rl/rl/rl_prediction.h"
#include "sim/apps/rl/rl/rl_report.h"
#include "sim/base/messages/audience.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/shown_unit.h"
#include "sim/frameworks/framework_rules.h"
#include "sim/plan/stage_plan.h"

namespace stepcast {
namespace {

// The following limits are heuristics that keep the search small.

/// The most tokens per GPU in one microbatch that the search tries. Larger microbatches are assumed
/// to be no more efficient.
constexpr std::int64_t kMaxTokensPerGpu = 32768;
/// The search tries microbatch token limits that are multiples of this value times the
/// context-parallel size.
constexpr std::int64_t kTokenBudgetUnit = 1024;
constexpr std::int64_t kMaxTrainerTp = 8, kMaxTrainerPp = 16, kMaxTrainerCp = 8;
/// The number of tensor-parallel sizes that are tried for the generation engines, starting with the
/// smallest that fits in memory.
constexpr std::int64_t kTriedEngineSizes = 3;

/// Returns a layer assignment for the case that `pp` does not divide `layers`, and null otherwise.
/// The first and last stages get fewer layers, because they also hold the embedding and the head.
std::shared_ptr<const StagePlan> uneven_stages(std::int64_t layers, std::int64_t pp) {
  if (layers % pp == 0) return nullptr;
  const std::int64_t at_ends = layers - (pp - 2) * (layers / pp + 1);
  StagePlan stages;
  stages.first_stage_layers = (at_ends + 1) / 2;
  stages.last_stage_layers = at_ends / 2;
  return std::make_shared<const StagePlan>(std::move(stages));
}

/// Returns the candidate parallelism plans for the RL trainer, ordered by increasing model
/// parallelism. They use verl's Megatron-Core backend if the scenario's framework is Megatron, and
/// otherwise its FSDP backend with Ulysses sequence parallelism. Sizes start at those of `least`.
std::vector<Plan> trainer_plans(const RlScenario& question, const Plan& least) {
  const Scenario& trainer = question.trainer;
  const bool is_megatron = trainer.software.framework == Framework::kMegatron;
  const std::int64_t gpus = trainer.num_gpus,
                     node = std::min<std::int64_t>(trainer.topology.node.gpus, kMaxTrainerTp);
  const std::int64_t max_tp = is_megatron ? std::max(node, least.tp) : 1;
  const std::int64_t max_pp = is_megatron ? std::max(kMaxTrainerPp, least.pp) : 1;
  const std::int64_t max_cp = std::max(kMaxTrainerCp, least.cp);
  std::vector<Plan> plans;
  for (std::int64_t tp = least.tp; tp <= max_tp; tp *= 2)
    for (std::int64_t pp = least.pp; pp <= max_pp; pp *= 2)
      for (std::int64_t cp = least.cp; cp <= max_cp && gpus % (tp * pp * cp) == 0; cp *= 2) {
        Plan plan{.tp = tp,
                  .pp = pp,
                  .dp = gpus / (tp * pp * cp),
                  .cp = cp,
                  .sequence_parallel = tp > 1,
                  .zero_stage = is_megatron ? 1 : 3,
                  .says_recompute = true};
        if (plan.dp * question.rl.minibatches > question.rl.sequences()) continue;
        plan.stages = uneven_stages(trainer.model.num_layers, pp);
        if (plan.stages && plan.stages->last_stage_layers < 1) continue;
        if (cp > 1)
          plan.cp_exchange = is_megatron ? ContextExchange::kRing : ContextExchange::kUlysses;
        if (!is_megatron) plan.replicas.defer_grad_sync = false;
        plans.push_back(plan);
        if (!is_megatron || !trainer.model.experts.are_used()) continue;
        // Try two expert-parallel sizes: one node, and all GPUs of a pipeline stage.
        const std::int64_t widest = std::gcd(gpus / pp, trainer.model.experts.count);
        plans.back().experts.tensor_ranks = 1;
        plans.back().experts.ranks = std::gcd(widest, trainer.topology.node.gpus);
        if (widest == plans.back().experts.ranks) continue;
        plans.push_back(plans.back());
        plans.back().experts.ranks = widest;
      }
  std::ranges::stable_sort(
      plans, {}, [](const Plan& plan) { return std::pair(plan.tp * plan.pp * plan.cp, plan.cp); });
  return plans;
}

/// Returns whether verl rejects the plan's context parallelism, or Megatron-Core its ring
/// attention.
bool cannot_export_cp(const RlScenario& scenario, const Plan& plan) {
  if (scenario.rl.padded && plan.cp > 1) return true;
  const Scenario& trainer = scenario.trainer;
  return trainer.software.framework == Framework::kMegatron &&
         std::ranges::any_of(
             reasons_not_to_run(Framework::kMegatron, trainer, plan),
             [](const Problem& problem) { return problem.path == "plan.cp_exchange"; });
}

/// Returns the GPU memory that any phase may use: `capacity` minus a safety margin.
Bytes memory_limit(Bytes capacity, double headroom) {
  return capacity - std::max(kRlMemoryRisk,
                             Bytes(std::llround(headroom * static_cast<double>(capacity.value()))));
}

class RlSearch {
 public:
  RlSearch(const RlScenario& question, const RlSearchOptions& options)
      : tried_(question),
        pattern_(options.pattern),
        kept_tp_(options.keeps_engine_tp ? question.rl.engine.tp : 0),
        limit_(memory_limit(question.trainer.topology.device.memory_capacity, options.headroom)),
        responses_(response_lengths(question.rl.responses, question.rl.prompts,
                                    question.rl.samples_per_prompt)),
        lengths_(sequence_moments(question.rl, responses_)) {
    tried_.has_plan = true;
    tried_.rl.measured = {};
    tried_.rl.engine.cuda_graphs = true;
    tried_.rl.log_prob_token_budget = tried_.rl.log_prob_micro_batch_size = 0;
  }

  void add_choices(std::size_t count, std::vector<RlChoice>& choices) {
    std::vector<Plan> plans = trainer_plans(tried_, pattern_.applied_to(Plan{}));
    // Plans that cannot divide the batch must not use up `count`.
    std::stable_partition(plans.begin(), plans.end(), [&](const Plan& plan) {
      return tried_.rl.sequences() % (plan.dp * tried_.rl.minibatches) == 0;
    });
    for (const Plan& plan : plans) {
      if (!same_plan(pattern_.applied_to(plan), plan)) continue;
      if (cannot_export_cp(tried_, plan) && pattern_.applied_to(Plan{}).cp == 1) continue;
      std::optional<RlChoice> best;
      tried_.trainer.plan = plan;
      // Try full recomputation first: if the plan does not fit with it, it cannot fit without.
      for (const Recompute recompute : {Recompute::kFull, Recompute::kNone}) {
        tried_.trainer.plan.recompute = recompute;
        const std::optional<TrainerMemory> memory = take_largest_budget();
        if (!memory) break;
        try_engines(*memory, trainer_times(tried_, lengths_), best);
      }
      if (!best) continue;
      choices.push_back(std::move(*best));
      if (--count == 0) return;
    }
  }

 private:
  /// Returns whether the layers' training state alone exceeds the memory, on the mean stage.
  bool weights_exceed_memory(const Plan& plan) {
    if (!is_layer_stack(tried_.trainer.model)) return false;
    double bytes = 0;
    for (const ModelCut::Part& part : cuts_.of(plan).parts)
      bytes += floor_.bytes(plan, part.layers);
    return bytes > static_cast<double>(plan.pp * limit_.value());
  }

  /// Sets `tried_.rl.token_budget` (tokens per microbatch) to the largest useful value that fits in
  /// memory, and returns the trainer's memory use with it. Returns nullopt if no budget fits.
  std::optional<TrainerMemory> take_largest_budget() {
    RlSettings& rl = tried_.rl;
    const Plan& plan = tried_.trainer.plan;
    const std::int64_t unit = kTokenBudgetUnit * plan.cp,
                       least = (rl.longest_sequence() + unit - 1) / unit * unit;
    const double needed = lengths_.mean * static_cast<double>(rl.sequences()) /
                          static_cast<double>(rl.minibatches * plan.dp);
    std::optional<TrainerMemory> fitting;
    std::int64_t chosen = least;
    for (rl.token_budget = least;; rl.token_budget *= 2) {
      const Scenario update = update_scenario(tried_, lengths_);
      if (!plan_problems(update, update.plan).empty() || weights_exceed_memory(plan)) break;
      const TrainerMemory memory = trainer_memory(tried_, lengths_);
      if (memory.update > limit_ || memory.weights + memory.forward > limit_) break;
      fitting = memory;
      chosen = rl.token_budget;
      // With pipeline parallelism, stop at the smallest token limit per microbatch. A larger limit
      // gives fewer microbatches and thus a larger pipeline bubble.
      if (plan.pp > 1 || static_cast<double>(chosen) >= needed ||
          2 * chosen > kMaxTokensPerGpu * plan.cp)
        break;
    }
    rl.token_budget = chosen;
    return fitting;
  }

  void try_engines(const TrainerMemory& memory, const TrainerTimes& times,
                   std::optional<RlChoice>& best) {
    RlSettings& rl = tried_.rl;
    const std::int64_t max_tp = kept_tp_ > 0 ? kept_tp_ : tried_.engine_gpus();
    for (const bool offload : {false, true})
      for (std::int64_t tp = std::max<std::int64_t>(kept_tp_, 1), fitting = 0;
           fitting < kTriedEngineSizes && tp <= max_tp; tp *= 2) {
        if (!why_not_engine_tp(tried_, tp).empty()) break;
        rl.offload = offload;
        rl.engine.tp = tp;
        rl.engine.memory_utilization = largest_share(memory);
        if (rl.engine.memory_utilization <= 0) break;
        const Rollout& rollout = current_rollout();
        const RlMemory needed = rl_memory(tried_, rollout.decoder(), memory);
        if (needed.fit != Fit::kFits || needed.phases[needed.peak_phase] > limit_) continue;
        ++fitting;
        RlWork work{lengths_, rollout, memory, times};
        const Seconds time = estimate_step(tried_, phase_times(tried_, work, rl.costs)).step_time;
        if (!best || time < best->step_time) best = RlChoice{tried_, std::move(work), time};
      }
  }

  /// Returns the largest gpu_memory_utilization that leaves space for the trainer, in steps of 0.05
  /// and at most vLLM's default of 0.9.
  double largest_share(const TrainerMemory& memory) const {
    constexpr double kStepsPerGpu = 20, kMaxSteps = 18;
    // The assumed GPU memory that the inference engine needs beyond its gpu_memory_utilization
    // limit, such as for the CUDA context.
    constexpr Bytes kAllowance{std::int64_t{2} << 30};
    const Bytes capacity = tried_.trainer.topology.device.memory_capacity;
    Bytes outside = capacity - limit_ + std::max(kAllowance, tried_.trainer.stack.context_memory);
    if (tried_.rl.pool_gpus == 0 && !tried_.rl.offload) outside += memory.state + memory.reference;
    return std::min(std::floor(kStepsPerGpu * (1 - outside / capacity)), kMaxSteps) / kStepsPerGpu;
  }

  const Rollout& current_rollout() {
    const std::pair key(tried_.rl.engine.tp, tried_.rl.engine.memory_utilization);
    if (!rollouts_.contains(key)) rollouts_.emplace(key, rollout_of(tried_, responses_));
    return rollouts_.at(key);
  }

  RlScenario tried_;
  const PlanPattern& pattern_;
  // The tensor-parallel size of the inference engines, or 0 if the search chooses it.
  const std::int64_t kept_tp_;
  const Bytes limit_;
  std::vector<std::int64_t> responses_;
  SequenceMoments lengths_;
  CutTable cuts_{tried_.trainer};
  const ResidentFloor floor_{tried_.trainer};
  std::map<std::pair<std::int64_t, double>, Rollout> rollouts_;
};

class RlSizeSearch {
 public:
  RlSizeSearch(const OfferQuestion& question, const RlSearchOptions& options,
               const Library& library, OfferComparison& comparison)
      : question_(question), options_(options), library_(library), comparison_(comparison) {
    options_.plans = 1;
  }

  void add_choices(std::size_t offer) {
    if (question_.searches_sizes) return add_sizes(offer);
    for (const std::int64_t gpus :
         question_.gpus.empty() ? std::vector<std::int64_t>{0} : question_.gpus)
      comparison_.plans.push_back(priced(offer, gpus));
  }

 private:
  /// Loads the scenario on `gpus` GPUs of an offer. If the scenario has dedicated generation GPUs,
  /// half of `gpus` are assigned to generation. If `gpus` is 0, the scenario's GPU counts are kept.
  RlScenario loaded(std::size_t offer, std::int64_t gpus) {
    std::vector<std::string> changes;
    if (!question_.keeps_topology)
      changes.push_back("topology=" + comparison_.offers[offer].topology);
    const auto load = [&] { return load_rl_scenario(question_.scenario, library_, changes); };
    if (gpus == 0) return load();
    if (!has_pool_) has_pool_ = load().rl.pool_gpus > 0;
    if (*has_pool_ && gpus == 1) {  // answer() refuses it
      RlScenario scenario = load();
      scenario.rl.pool_gpus = 1;
      scenario.trainer.num_gpus = 0;
      return scenario;
    }
    // The counts decide which of NCCL's variables apply, so the scenario is loaded with them.
    changes.push_back("num_gpus=" + std::to_string(gpus));
    if (*has_pool_) changes.push_back("rl.generation.gpus=" + std::to_string(gpus / 2));
    return load();
  }

  void answer(const RlScenario& scenario, ClusterAnswer& answer) const {
    const Topology& topology = scenario.trainer.topology;
    answer.num_gpus = scenario.num_gpus();
    answer.scenario = billed_scenario(scenario);
    answer.refused = topology.name + " has " + counted(topology.num_gpus(), "GPU");
    if (answer.num_gpus > topology.num_gpus()) return;
    answer.refused =
        options_.headroom > 0 ? "no settings leave --headroom free" : "no settings fit in memory";
    if (options_.headroom > 0) answer.refused_for_buyer = "no settings leave enough memory free";
    if (scenario.trainer.num_gpus < 1) return;
    const std::vector<RlChoice> choices = search_rl(scenario, options_);
    if (choices.empty()) return;
    const RlChoice& best = choices.front();
    // A batch that does not divide into its minibatches fails on any GPUs, which the report says.
    const bool has_valid_batch = scenario.rl.prompts % scenario.rl.minibatches == 0;
    answer.refused = has_valid_batch ? why_not_verl_batch(best.scenario) : "";
    if (!answer.refused.empty()) {
      answer.refused_for_buyer = "verl cannot divide the batch among these GPUs";
      return;
    }
    answer.settings = changes_to(best.scenario);
    answer.best =
        found_plan(best.scenario.trainer.plan, finish_prediction(best.scenario, best.work).report);
  }

  PricedPlan priced(std::size_t offer, std::int64_t gpus) {
    ClusterAnswer found{.topology = comparison_.offers[offer].topology, .num_gpus = gpus};
    if (question_.now) question_.now(found.topology + ", " + counted(gpus, "GPU"));
    try {
      answer(loaded(offer, gpus), found);
    } catch (const Error& error) {
      if (error.kind() != ErrorKind::kUnsupported) throw;
      found.refused = found.refused_for_buyer = error.problems().front().text();
    }
    comparison_.answers.push_back(std::move(found));
    return priced_plan(comparison_, offer, comparison_.answers.size() - 1);
  }

  /// Searches for the best GPU count of `offer`, and adds it to the comparison. The count is
  /// doubled as long as the result ranks better and the run speeds up by more than the factor
  /// kClearSpeedup. The first count that fails this test is added too, if it meets the deadline and
  /// the budget.
  void add_sizes(std::size_t offer) {
    const Offer& terms = comparison_.offers[offer];
    std::optional<PricedPlan> best;
    for (std::int64_t gpus = 1;; gpus *= 2) {
      PricedPlan plan = priced(offer, gpus);
      const std::optional<Scenario>& scenario = comparison_.answers[plan.answer].scenario;
      const bool is_last =
          !scenario || 2 * gpus > scenario->topology.num_gpus() || !terms.has_price();
      if (!plan.refused.empty() && !best && !is_last) continue;
      const bool improves = !best || (is_better(plan, *best) &&
                                      plan.bill.run.time * kClearSpeedup < best->bill.run.time);
      if (!improves && plan.meets_limits()) comparison_.plans.push_back(plan);
      if (improves) best = std::move(plan);
      if (!improves || is_last) return comparison_.plans.push_back(best_near(std::move(*best)));
    }
  }

  bool is_better(const PricedPlan& plan, const PricedPlan& other) const {
    return ranking_key(comparison_, plan) < ranking_key(comparison_, other);
  }

  /// Refines `doubled`, the best result among the power-of-two GPU counts, by trying the counts
  /// between half and twice its own. Returns the best result.
  PricedPlan best_near(PricedPlan doubled) {
    if (!doubled.refused.empty()) return doubled;
    const ClusterAnswer& known = comparison_.answers[doubled.answer];
    const std::int64_t middle = known.num_gpus;
    const Topology& topology = known.scenario->topology;
    // Do not use `known` or `topology` in the loop body: priced() appends to comparison_.answers,
    // which invalidates both references.
    for (const std::int64_t gpus : gpu_counts(topology.node.installed_gpus(),
                                              std::min(2 * middle - 1, topology.num_gpus()), 1))
      if (2 * gpus > middle && gpus != middle)
        if (PricedPlan plan = priced(doubled.offer, gpus); is_better(plan, doubled))
          doubled = std::move(plan);
    return doubled;
  }

  const OfferQuestion& question_;
  RlSearchOptions options_;
  const Library& library_;
  OfferComparison& comparison_;
  std::optional<bool> has_pool_;  // whether the scenario has dedicated generation GPUs
};

}  // namespace

std::vector<RlChoice> search_rl(const RlScenario& question, const RlSearchOptions& options) {
  const std::size_t plans = options.is_exhaustive ? SIZE_MAX : options.plans;
  const std::int64_t gpus = question.num_gpus();
  std::vector<std::int64_t> pools = {question.rl.pool_gpus};
  if (question.rl.pool_gpus > 0)
    for (const std::int64_t quarters : {gpus, 2 * gpus, 3 * gpus})
      if (quarters % 4 == 0 && quarters / 4 != pools.front()) pools.push_back(quarters / 4);
  std::vector<RlChoice> choices;
  for (const std::int64_t pool : pools) {
    RlScenario divided = question;
    divided.rl.pool_gpus = pool;
    divided.trainer.num_gpus = gpus - pool;
    RlSearch(divided, options).add_choices(std::max<std::size_t>(plans / pools.size(), 1), choices);
  }
  const auto is_rejected = [](const RlChoice& choice) {
    return !why_not_verl_batch(choice.scenario).empty();
  };
  // Drop the choices whose batch size verl would reject. If it would reject every choice, keep them
  // all, so that the report can suggest a valid batch size.
  if (!std::ranges::all_of(choices, is_rejected)) std::erase_if(choices, is_rejected);
  std::ranges::stable_sort(choices, {}, &RlChoice::step_time);
  return choices;
}

std::size_t recommended_choice(const std::vector<RlChoice>& choices) {
  const auto chosen = std::ranges::min_element(choices, {}, [&](const RlChoice& choice) {
    return std::pair(choice.step_time > choices.front().step_time * (1 + kEqualWithin),
                     complexity_of(choice.scenario.trainer.plan));
  });
  return static_cast<std::size_t>(chosen - choices.begin());
}

std::vector<std::string> changes_to(const RlScenario& chosen) {
  const RlSettings& rl = chosen.rl;
  return {"num_gpus=" + std::to_string(chosen.num_gpus()),
          plan_setting(chosen.trainer.plan),
          "rl.generation.tp=" + std::to_string(rl.engine.tp),
          "rl.generation.gpu_memory_utilization=" + number_text(rl.engine.memory_utilization),
          "rl.generation.gpus=" + std::to_string(rl.pool_gpus),
          "rl.generation.cuda_graphs=true",
          rl.offload ? "rl.offload=true" : "rl.offload=false",
          "rl.token_budget=" + std::to_string(rl.token_budget),
          "rl.log_prob_token_budget=null",
          "rl.log_prob_micro_batch_size=null",
          "rl.measured=null"};
}

Figures rl_search_figures(const std::vector<RlChoice>& choices) {
  const auto row = [](const RlChoice& choice) {
    return Figures{{"expected_step_time_s", choice.step_time},
                   {"engines", engine_settings_key(choice.scenario)},
                   {"trainer", trainer_settings_key(choice.scenario)},
                   {"settings", changes_to(choice.scenario)}};
  };
  return {{"choices", list_of(choices, row)}, {"chosen", recommended_choice(choices)}};
}

Document rl_search_document(const RlScenario& question, const std::vector<RlChoice>& choices,
                            const RlScenario& best, const RlPrediction& prediction, Detail detail) {
  Document document(detail);
  add_rl_answer(document, best, prediction);
  const std::size_t recommended = recommended_choice(choices);
  const ShownUnit unit = unit_of_step(choices.front().step_time);
  Table table{.columns = {"row", "step", "engines", text_column("training")}, .wraps = true};
  for (const RlChoice& choice : choices) {
    const RlScenario& chosen = choice.scenario;
    const bool is_best = table.rows.size() == recommended;
    table
        .add_choice(table.rows.size() + 1, is_best,
                    {unit.text(choice.step_time.value()),
                     std::to_string(chosen.engine_gpus() / chosen.rl.engine.tp) + " x TP " +
                         std::to_string(chosen.rl.engine.tp),
                     trainer_summary(chosen)})
        .need = is_best || &choice == &choices.front() ? Need::kEssential : Need::kHigh;
  }
  document.table(std::move(table));
  if (recommended > 0)
    document.paragraph("Row " + std::to_string(recommended + 1) + " is the simplest within " +
                       number_text(100 * kEqualWithin) + " % of the best.");
  if (!document.shows(Detail::kVerbose)) return document;
  add_rl_details(document, best, prediction);
  document.gap();
  document.page_heading("Other settings");
  document.paragraph(
      "The best settings for each simulated plan; batches, lengths and staleness are unchanged:");
  for (const RlChoice& choice : choices) {
    document.line(to_text(choice.step_time), shown_fields(trainer_settings_key(choice.scenario)),
                  ", ");
    document.line("", engine_settings_key(choice.scenario), ", ");
  }
  if (const Seconds measured = question.rl.measured.step_time; measured > Seconds(0))
    document.paragraph("Your run took " + to_text(measured) + " per step.");
  document.paragraph(
      question.rl.pool_gpus > 0
          ? "Pools of 1/4, 1/2 and 3/4 of the GPUs are tried too, if the batch divides."
          : "--generation-gpus tries a separate pool, whose responses are one step old.");
  return document;
}

OfferComparison compare_rl_offers(const OfferQuestion& question, const RlSearchOptions& options,
                                  const Library& library) {
  const RlScenario asked = load_rl_scenario(question.scenario, library);
  OfferComparison comparison = empty_comparison(question, asked.trainer.run);
  if (!comparison.run.has_length())
    throw Error(ErrorKind::kUsage,
                "the cost of an offer depends on the length of the run; add --rl-steps");
  comparison.workload.evidence =
      "The intervals come from published RL runs alone, and RL memory is not validated.";
  if (asked.rl.pool_gpus > 0)
    comparison.workload.evidence += " No measured run tests the size of a separate pool.";
  const std::string lengths =
      " The log also shows the real length of the responses, on which the time depends most.";
  comparison.workload.trial = {
      "Run three steps of this choice, whose script --launch prints, and add its log with "
      "--measured." +
          lengths,
      "Run three steps of this choice with its launch script, and add its log as a measured run." +
          lengths};
  add_choices(question, comparison, [&](const OfferQuestion& offers, OfferComparison& part) {
    RlSizeSearch search(offers, options, library, part);
    for (std::size_t offer = 0; offer < offers.offers.size(); ++offer) search.add_choices(offer);
  });
  add_cheapest_answer(comparison);
  rank_by_money(comparison);
  return comparison;
}

}  // namespace stepcast

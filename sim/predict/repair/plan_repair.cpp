// Repairs a plan by local search. A move changes one field, and its cost reflects how much the
// change would surprise the user. descend() repeatedly applies the cheapest move that reduces the
// rule violations.
//
// Some repairs must begin with a move that does not reduce them. For example, zero_stage 3 allows
// offloaded weights, but conflicts with the overlap settings. So descend() is run after every
// possible first move, and the best result is kept. This repeats until the violations stop
// decreasing.
#include "sim/predict/repair/plan_repair.h"

#include <algorithm>
#include <cstdint>
#include <limits>
#include <numeric>
#include <type_traits>
#include <utility>

#include "sim/base/copy_json.h"
#include "sim/base/plain_text.h"
#include "sim/base/words.h"
#include "sim/frameworks/framework_rules.h"
#include "sim/plan/fields/adapter_fields.h"
#include "sim/plan/fields/fields.h"
#include "sim/plan/rules/divisors.h"
#include "sim/plan/rules/feasibility.h"
#include "sim/plan/rules/schedule_rules.h"
#include "sim/plan/schedules/schedules.h"
#include "sim/plan/stage_plan.h"
#include "sim/scenario/rank_placement.h"
#include "sim/scenario/scenario_reader.h"

namespace stepcast {
namespace {

constexpr std::string_view kPlanPrefix = "plan.";

// The cost of changing one field, by kind of field. The values are a design choice: they are a
// factor of ten apart, so that several small changes are preferred to one larger change.
constexpr std::int64_t kSwitchCost = 100;  ///< toggling a boolean, or removing an optional field
constexpr std::int64_t kSettingCost = 1'000;
constexpr std::int64_t kDegreeCost = 10'000;  ///< changing the tp, pp or cp degree
constexpr std::int64_t kGpuCountCost = 100'000;
/// The extra cost of overriding one of the user's edits. It is multiplied by the edit's position (1
/// for the oldest), so older edits are overridden first.
constexpr std::int64_t kUndoCost = 1'000'000;

/// A plan that no repair helps would otherwise cost the square of the moves in each round.
constexpr std::size_t kMaxJudgedPlans = 3'000;

struct PlanMove {
  std::string path, value;
  std::int64_t cost = 0;
};

/// Measures how far a plan is from being valid. A default-constructed value means valid.
/// Comparisons consider `excess_factor` and `has_uneven_batch` before `problems`, because
/// check_plan() skips or misjudges other rules without a valid dp.
struct PlanViolations {
  /// The factor by which tp * cp * pp must shrink to divide the GPU count.
  std::int64_t excess_factor = 1;
  bool has_uneven_batch = false;
  std::size_t problems = 0;  ///< the number of errors that check_plan() reports
  /// The number of fields that the plan parser rejects, such as a bucket_size in a plan without
  /// gradient buckets. Removing such a field fixes the error.
  std::size_t rejected_fields = 0;
  std::size_t objections = 0;  ///< of the framework, which is asked only about valid plans
  auto operator<=>(const PlanViolations&) const = default;
  bool is_valid() const { return *this == PlanViolations{.objections = objections}; }
};

struct RepairAttempt {
  PlanSettings followed = {};
  PlanViolations violations = {};
  std::int64_t cost = 0;
};

std::string path_of_field(std::string_view key) { return std::string(kPlanPrefix).append(key); }

std::int64_t gpus_of_replica(const Plan& plan) { return plan.tp * plan.cp * plan.pp; }

/// Returns the divisors of `whole` that are nearest to `size` by their ratio, and then 1. The
/// smaller one of two equally near divisors comes first. None is `size`, or above `most`.
std::vector<std::string> nearest_divisors(std::int64_t whole, std::int64_t size,
                                          std::int64_t most) {
  constexpr std::size_t kTried = 5;
  std::vector<std::int64_t> sizes = divisors(std::max<std::int64_t>(whole, 1));
  std::erase_if(sizes, [&](std::int64_t other) { return other == size || other > most; });
  std::ranges::stable_sort(sizes, {}, [&](std::int64_t other) {
    return static_cast<double>(std::max(other, size)) / static_cast<double>(std::min(other, size));
  });
  std::vector<std::string> values;
  for (const std::int64_t other : sizes)
    if (values.size() < kTried || other == 1) values.push_back(std::to_string(other));
  return values;
}

/// Returns the integers from `number` - 1 down to `least`, and then from `number` + 1 up to `most`.
std::vector<std::string> nearest_integers(std::int64_t number, std::int64_t least,
                                          std::int64_t most) {
  std::vector<std::string> values;
  for (std::int64_t below = std::min(number - 1, most); below >= least; --below)
    values.push_back(std::to_string(below));
  for (std::int64_t above = number + 1; above <= most; ++above)
    values.push_back(std::to_string(above));
  return values;
}

/// Returns the default pipeline schedule, and the first schedule in schedule_table() that supports
/// virtual stages.
std::vector<std::string> plain_schedules() {
  const auto chunked = std::ranges::find_if(schedule_table(), takes_chunks, &Schedule::name);
  return {Plan().schedule, std::string(chunked->name)};
}

/// Returns the offload levels that move less state to the host than `offload` does, in decreasing
/// order.
std::vector<std::string> lesser_offloads(Offload offload) {
  std::vector<std::string> names;
  for (int level = static_cast<int>(offload) - 1; level >= 0; --level)
    names.emplace_back(name_of(static_cast<Offload>(level)));
  return names;
}

/// Returns the largest GPU count, at most that of the scenario and its cluster, for which the
/// data-parallel size divides the global batch size. Never returns fewer GPUs than one model
/// replica needs.
std::int64_t fitting_gpu_count(const Scenario& scenario) {
  const std::int64_t replica = gpus_of_replica(scenario.plan);
  std::int64_t gpus = replica;
  for (const std::int64_t replicas : divisors(scenario.training.global_batch_size))
    if (replicas <= std::min(scenario.num_gpus, scenario.topology.num_gpus()) / replica)
      gpus = replicas * replica;
  return gpus;
}

JsonValue written_plan(const Plan& plan) {
  JsonWriter json(JsonWriter::Layout::kOneLine);
  write_plan(json, plan);
  return parse_json(json.text(), "plan").root();
}

class PlanRepair {
 public:
  PlanRepair(Scenario& scenario, const RepairRequest& request)
      : scenario_(scenario),
        request_(request),
        edits_(request.edits),
        first_schedule_(scenario.plan.schedule),
        first_balance_(scenario.traits.stage_balance) {
    const JsonValue stated = request.stated ? *request.stated : written_plan(scenario.plan);
    for (const std::string& key : stated.keys())
      edited_.emplace(path_of_field(key), *stated.member(key));
    edited_.emplace("num_gpus", parse_json_or_text(std::to_string(scenario_.num_gpus)));
    for (const PlanEdit& edit : edits_)
      edited_.insert_or_assign(edit.path, parse_json_or_text(edit.value));
    edited_.erase("plan.dp");
  }

  RepairedPlan run() && {
    // First look only for repairs that keep all of the user's edits. The search is greedy, so it
    // would otherwise undo an edit that a repair with more changes could keep.
    RepairAttempt attempt = repair_below(kUndoCost);
    if (!attempt.violations.is_valid() && edits_.size() > 1 && !request_.is_minor)
      attempt = repair_below(std::numeric_limits<std::int64_t>::max());
    // A later move can make an earlier one unnecessary.
    for (const auto& [path, value] : PlanSettings(attempt.followed)) {
      attempt.followed.erase(path);
      if (apply(attempt.followed) != attempt.violations) attempt.followed[path] = value;
    }
    apply(attempt.followed);
    return {std::move(attempt.followed), attempt.violations.is_valid(),
            attempt.violations == PlanViolations()};
  }

 private:
  RepairAttempt repair_below(std::int64_t cost_limit) {
    judged_.clear();
    RepairAttempt attempt{.violations = apply({})};
    while (attempt.violations != PlanViolations()) {
      RepairAttempt next = best_descent(attempt, cost_limit);
      if (next.violations == attempt.violations) break;
      attempt = std::move(next);
    }
    return attempt;
  }

  /// Runs one greedy search (descend()) from `start` for each possible first change. Returns the
  /// attempt with the fewest violations, breaking ties by cost.
  RepairAttempt best_descent(const RepairAttempt& start, std::int64_t cost_limit) {
    RepairAttempt best = start;
    for (const PlanMove& move : moves_after(start.followed)) {
      // Once a repair is complete, only a cheaper one can be better.
      if (best.violations == PlanViolations()) cost_limit = best.cost;
      if (start.cost + move.cost >= cost_limit) break;
      RepairAttempt attempt = moved(start, move);
      if (attempt.violations < start.violations || judged_.size() < kMaxJudgedPlans)
        attempt = descend(std::move(attempt), cost_limit);
      if (std::pair(attempt.violations, attempt.cost) < std::pair(best.violations, best.cost))
        best = std::move(attempt);
    }
    return best;
  }

  RepairAttempt descend(RepairAttempt attempt, std::int64_t cost_limit) {
    if (attempt.violations == PlanViolations()) return attempt;
    for (const PlanMove& move : moves_after(attempt.followed)) {
      if (attempt.cost + move.cost >= cost_limit) break;
      if (RepairAttempt next = moved(attempt, move); next.violations < attempt.violations)
        return descend(std::move(next), cost_limit);
    }
    return attempt;
  }

  RepairAttempt moved(RepairAttempt attempt, const PlanMove& move) {
    attempt.followed[move.path] = move.value;
    attempt.cost += move.cost;
    const auto [known, is_new] = judged_.try_emplace(attempt.followed);
    if (is_new) known->second = apply(attempt.followed);
    attempt.violations = known->second;
    return attempt;
  }

  /// Applies the user's edits and then the candidate repair `followed` to the plan of `scenario_`,
  /// and returns the remaining violations. Reloads only the plan, because loading the whole
  /// scenario for each candidate would be too slow.
  PlanViolations apply(const PlanSettings& followed) {
    std::map<std::string, JsonValue> values = edited_;
    for (const auto& [path, text] : followed)
      values.insert_or_assign(path, parse_json_or_text(text));
    if (values.contains("plan.schedule") &&
        values.at("plan.schedule").as_string() != first_schedule_)
      values.erase("plan.schedule_rows");
    const auto size_at = [&](const char* path) {
      const std::int64_t size =
          values.contains(path) ? values.at(path).as_integer().value_or(1) : 1;
      return std::max<std::int64_t>(size, 1);
    };
    scenario_.num_gpus = size_at("num_gpus");
    JsonWriter json(JsonWriter::Layout::kOneLine);
    json.begin_object();
    json.member("dp", std::max<std::int64_t>(scenario_.num_gpus / size_at("plan.tp") /
                                                 size_at("plan.cp") / size_at("plan.pp"),
                                             1));
    for (const auto& [path, value] : values) {
      if (!path.starts_with(kPlanPrefix) || value.is_null()) continue;
      json.key(path.substr(kPlanPrefix.size()));
      copy_json(json, value);
    }
    json.end_object();
    Problems problems;
    Plan& plan = scenario_.plan;
    plan = read_plan(parse_json(json.text(), "plan").root(), problems);
    scenario_.traits.stage_balance = plan.stage_balance.value_or(first_balance_);
    const std::int64_t replica = gpus_of_replica(plan);
    if (scenario_.num_gpus % replica != 0)
      return {.excess_factor = replica / std::gcd(replica, scenario_.num_gpus)};
    place_ranks(scenario_);
    take_node_of_experts(scenario_);
    PlanViolations found{.has_uneven_batch = !batch_divides(plan, scenario_.training),
                         .problems = plan_problems(scenario_, plan).size(),
                         .rejected_fields = problems.all().size()};
    if (!found.is_valid()) return found;
    for (const Problem& objection : objections_to_plan(scenario_))
      if (std::ranges::count(request_.tolerated, objection.path, &Problem::path) == 0)
        ++found.objections;
    return found;
  }

  /// Returns the single-field changes that can extend the partial repair `followed`, cheapest
  /// first. Excludes the fields that the repair has already changed, and the field that the user
  /// edited last.
  std::vector<PlanMove> moves_after(const PlanSettings& followed) {
    apply(followed);
    std::vector<PlanMove> allowed;
    for (PlanMove& move : possible_moves()) {
      if (followed.contains(move.path) || (!edits_.empty() && move.path == edits_.back().path) ||
          (request_.is_minor && move.cost >= kSettingCost))
        continue;
      const auto edit = std::ranges::find(edits_, move.path, &PlanEdit::path);
      if (edit != edits_.end()) move.cost += kUndoCost * (edit - edits_.begin() + 1);
      allowed.push_back(std::move(move));
    }
    std::ranges::stable_sort(allowed, {}, &PlanMove::cost);
    return allowed;
  }

  /// Returns the single-field changes (moves) that a repair can try on the current plan. Each
  /// move's index is added to its cost, so ties go to the move that is listed first.
  std::vector<PlanMove> possible_moves() const {
    constexpr std::int64_t kMaxTriedChunks = 16;
    const Plan& plan = scenario_.plan;
    const Model& model = scenario_.model;
    // The product of invalid degrees can be too large to factorize.
    const std::int64_t gpus = std::min(scenario_.num_gpus, scenario_.topology.num_gpus());
    std::vector<PlanMove> moves;
    const auto add = [&](const std::string& path, std::int64_t cost,
                         const std::vector<std::string>& values) {
      for (const std::string& value : values)
        moves.push_back({path, value, cost + std::ssize(moves)});
    };
    for (const FieldRow<Plan>& row : plan_fields()) {
      const std::string path = path_of_field(row.spec.key);
      if (is_listed(row.spec.key, "sequence_parallel overlap_grad_reduce overlap_param_gather"))
        add(path, kSwitchCost, {row.get(plan) == FieldValue(true) ? "false" : "true"});
      else if (edited_.contains(path) && !is_listed(row.spec.key, kNeverRemoved))
        add(path, is_listed(row.spec.key, kOfTheTraining) ? 2 * kGpuCountCost : kSwitchCost,
            {"null"});
    }
    if (plan.pp > 1) add("plan.stage_balance", kSwitchCost, {"balanced", "uniform"});
    if (plan.cp > 1) add("plan.cp_exchange", kSwitchCost, {"ring", "ulysses"});
    if (plan.tp > 1 && model.experts.are_used()) add("plan.etp", kSwitchCost, {"1"});
    add("plan.micro_batch_size", kSettingCost,
        nearest_divisors(scenario_.training.global_batch_size, plan.micro_batch_size,
                         plan.micro_batch_size));
    // A larger microbatch helps only if a step has too many to simulate.
    const std::int64_t batch =
        std::max<std::int64_t>(scenario_.training.global_batch_size / plan.dp, 1);
    const std::int64_t most =
        std::min(kMaxMicrobatches, kMaxLayerPasses / std::max<std::int64_t>(model.num_layers, 1));
    if (batch / plan.micro_batch_size > most)
      for (const std::int64_t size : divisors(batch))
        if (batch / size <= most)
          add("plan.micro_batch_size", kSettingCost, {std::to_string(size)});
    add("plan.ep", kSettingCost,
        nearest_divisors(model.experts.are_used() ? std::gcd(gpus, model.experts.count) : 1,
                         plan.experts.ranks, gpus));
    add("plan.schedule", kSettingCost, plain_schedules());
    add("plan.virtual_stages", kSettingCost,
        nearest_integers(plan.virtual_stages, 1,
                         std::clamp<std::int64_t>(plan.virtual_stages, 2, kMaxTriedChunks)));
    add("plan.offload", kSettingCost, lesser_offloads(plan.replicas.offload));
    add("plan.zero_stage", kSettingCost, nearest_integers(plan.zero_stage, 0, 3));
    if (plan.recompute != Recompute::kNone) add("plan.recompute", kSettingCost, {"full", "none"});
    add("plan.cp", kDegreeCost, nearest_divisors(gpus, plan.cp, plan.cp));
    // A degree that the plan does not use is raised last, and only in software that has it. Stages
    // communicate less than tensor-parallel ranks.
    const auto add_degree = [&](const char* path, std::int64_t degree, MemoryOption option,
                                std::int64_t weight, const std::vector<std::string>& values) {
      if (degree > 1 || !edits_.empty() || scenario_.software.memory_options.contains(option))
        add(path, (degree > 1 ? 1 : weight) * kDegreeCost, values);
    };
    add_degree("plan.pp", plan.pp, MemoryOption::kPipelineParallel, 2,
               nearest_divisors(gpus, plan.pp, model.num_layers));
    add_degree("plan.tp", plan.tp, MemoryOption::kTensorParallel, 3,
               nearest_divisors(std::gcd(gpus, model.num_heads), plan.tp,
                                std::max(plan.tp, scenario_.topology.node.gpus)));
    if (plan.sites > 1)
      add("plan.sites", kSettingCost, nearest_divisors(plan.dp, plan.sites, plan.dp));
    if (const std::int64_t fitting = fitting_gpu_count(scenario_);
        fitting < scenario_.num_gpus || (fitting > scenario_.num_gpus && !edits_.empty()))
      add("num_gpus", kGpuCountCost, {std::to_string(fitting)});
    return moves;
  }

  /// The plan fields that a repair never removes, since a reset to the default would be a large
  /// change. A repair may still set them to other values.
  static constexpr std::string_view kNeverRemoved =
      "tp pp cp ep micro_batch_size schedule schedule_rows virtual_stages offload zero_stage "
      "recompute stage_balance";
  /// The optional fields that change the result of the training. Removing one is the last resort.
  static constexpr std::string_view kOfTheTraining =
      "sites servers gradient_compression capacity_factor";

  Scenario& scenario_;  ///< holds the plan and the GPU count of the last candidate tried
  const RepairRequest& request_;
  const std::vector<PlanEdit>& edits_;
  const std::string first_schedule_;
  const StageBalance first_balance_;
  /// The scenario's plan fields and num_gpus after the user's edits, keyed by a path such as
  /// "plan.tp".
  std::map<std::string, JsonValue> edited_;
  std::map<PlanSettings, PlanViolations> judged_;
};

template <typename Owner>
void add_settings(const std::string& prefix, FieldTable<Owner> table, const Owner& before,
                  const Owner& after, std::vector<std::string>& settings) {
  constexpr bool kIsPlan = std::is_same_v<Owner, Plan>;
  for (const FieldRow<Owner>& row : table) {
    // The plan's own stage_balance sets the trait of that name.
    if (row.spec.key == kAdaptersField.spec.key || (!kIsPlan && row.spec.key == "stage_balance"))
      continue;
    const std::string path = prefix + std::string(row.spec.key);
    if (kIsPlan && !row.applies(after)) {
      if (row.applies(before) && (row.spec.pinnable || !has_default(row, before)))
        settings.push_back(path + "=null");
    } else if (!same_value(row, before, after)) {
      // Write a plan field that has its default value as `null`, except for those that users state
      // anyway: "tp=1" is clearer than "tp=null".
      const bool is_unset =
          kIsPlan && has_default(row, after) &&
          !is_listed(row.spec.key,
                     "tp pp dp cp ep virtual_stages micro_batch_size zero_stage recompute");
      std::string text = field_text(row, after);
      if (text.ends_with('\n')) text.pop_back();  // A list or an object is a JSON document.
      settings.push_back(path + "=" + (is_unset || text.empty() ? "null" : text));
    }
  }
}

}  // namespace

RepairedPlan repair_plan(Scenario& scenario, const RepairRequest& request) {
  return PlanRepair(scenario, request).run();
}

std::vector<Problem> objections_to_plan(const Scenario& scenario) {
  Plan plan = scenario.plan;
  // Whoever studies these methods has changed the framework, so its rules do not apply.
  if (plan.sites > 1 || plan.servers.are_used() || plan.gradient_compression.is_used()) return {};
  if (plan.recompute == Recompute::kToFit) plan.recompute = Recompute::kFull;
  return reasons_not_to_run(scenario.software.framework, scenario, plan);
}

std::vector<std::string> settings_between(const Scenario& before, const Scenario& after) {
  std::vector<std::string> settings;
  if (after.num_gpus != before.num_gpus)
    settings.push_back("num_gpus=" + std::to_string(after.num_gpus));
  add_settings("plan.", plan_fields(), before.plan, after.plan, settings);
  add_settings("training.", training_fields(), before.training, after.training, settings);
  add_settings<Training>("training.adapters.", kAdapterFields, before.training, after.training,
                         settings);
  add_settings("stack.traits.", trait_fields(), before.traits, after.traits, settings);
  return settings;
}

}  // namespace stepcast

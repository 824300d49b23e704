// Repairs a plan that the user's edits have made invalid, by local search. A move changes one
// field, and its cost reflects how much the change would surprise the user. descend() repeatedly
// applies the cheapest move that reduces the rule violations.
//
// Some repairs must begin with a move that does not reduce them. For example, zero_stage 3 allows
// offloaded weights, but conflicts with the overlap settings. So descend() is run after every
// possible first move, and the best result is kept. This repeats until the violations stop
// decreasing.
#include "tools/cli/serve/plan_repair.h"

#include <algorithm>
#include <cstdint>
#include <limits>
#include <numeric>
#include <utility>

#include "sim/base/plain_text.h"
#include "sim/frameworks/framework_rules.h"
#include "sim/plan/fields/fields.h"
#include "sim/plan/rules/divisors.h"
#include "sim/plan/rules/schedule_rules.h"
#include "sim/plan/schedules/schedules.h"
#include "sim/plan/stage_plan.h"
#include "sim/predict/load/load_scenario.h"

namespace stepcast::cli {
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
  /// gradient buckets. This has the lowest priority in comparisons, since removing such a field
  /// fixes the error.
  std::size_t rejected_fields = 0;
  auto operator<=>(const PlanViolations&) const = default;
};

struct RepairAttempt {
  PlanSettings followed = {};
  PlanViolations violations = {};
  std::int64_t cost = 0;
};

std::string path_of_field(std::string_view key) { return std::string(kPlanPrefix).append(key); }

std::int64_t gpus_of_replica(const Plan& plan) { return plan.tp * plan.cp * plan.pp; }

/// Returns the divisors of `number` that are less than it, the largest first.
std::vector<std::string> lower_divisors(std::int64_t number) {
  std::vector<std::string> values;
  for (const std::int64_t divisor : divisors(number))
    if (divisor < number) values.insert(values.begin(), std::to_string(divisor));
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

/// Returns the largest GPU count, at most scenario.num_gpus, for which the data-parallel size
/// divides the global batch size. Never returns fewer GPUs than one model replica needs.
std::int64_t fitting_gpu_count(const Scenario& scenario) {
  const std::int64_t replica = gpus_of_replica(scenario.plan);
  std::int64_t gpus = replica;
  for (const std::int64_t replicas : divisors(scenario.training.global_batch_size))
    if (replicas <= scenario.num_gpus / replica) gpus = replicas * replica;
  return gpus;
}

std::vector<std::string> idle_fields_of(const Scenario& scenario) {
  const Plan& plan = scenario.plan;
  const bool can_split =
      scenario.num_gpus > 1 && !is_data_parallel_only(scenario.software.framework);
  const bool has_replicas = plan.dp * plan.cp > 1;
  const std::pair<std::string_view, bool> is_useful[] = {
      {"tp", plan.tp > 1 || can_split},
      {"pp", plan.pp > 1 || can_split},
      {"cp", plan.cp > 1 || can_split},
      {"ep", plan.experts.ranks > 1 || (can_split && scenario.model.experts.are_used())},
      {"schedule", plan.pp > 1},
      {"virtual_stages", plan.pp > 1},
      {"zero_stage", has_replicas},
      {"overlap_grad_reduce", has_replicas && plan.zero_stage < 2},
      {"overlap_param_gather", has_replicas}};
  std::vector<std::string> paths;
  for (const FieldRow<Plan>& row : plan_fields())
    if ((row.is_idle && row.is_idle(plan)) ||
        std::ranges::count(is_useful, std::pair(row.spec.key, false)) > 0)
      paths.push_back(path_of_field(row.spec.key));
  return paths;
}

class PlanRepair {
 public:
  /// `first` is the scenario before the user's edits, and `stated` is the "plan" object in its
  /// file. `scenario` has only the edits to non-plan fields applied, such as num_gpus.
  PlanRepair(const Scenario& first, Scenario scenario, const JsonValue& stated,
             const std::vector<PlanEdit>& edits)
      : scenario_(std::move(scenario)),
        first_(first.plan),
        first_objections_(reasons_not_to_run(first.software.framework, first, first.plan)),
        stack_balance_(scenario_.traits.stage_balance),
        edits_(edits) {
    for (const std::string& key : stated.keys())
      edited_.emplace(path_of_field(key), *stated.member(key));
    edited_.emplace("num_gpus", parse_json_or_text(std::to_string(scenario_.num_gpus)));
    for (const PlanEdit& edit : edits)
      edited_.insert_or_assign(edit.path, parse_json_or_text(edit.value));
    edited_.erase("plan.dp");
  }

  RepairedPlan run() {
    PlanSettings followed = edits_.empty() ? PlanSettings() : best_repair();
    apply(followed);
    return {std::move(followed), idle_fields_of(scenario_), scenario_.plan.dp};
  }

 private:
  PlanSettings best_repair() {
    // First look only for repairs that keep all of the user's edits. The search is greedy, so it
    // would otherwise undo an edit that a repair with more changes could keep.
    RepairAttempt attempt = repair_below(kUndoCost);
    if (attempt.violations != PlanViolations() && edits_.size() > 1)
      attempt = repair_below(std::numeric_limits<std::int64_t>::max());
    if (attempt.violations == PlanViolations()) suit_framework(attempt.followed);
    return attempt.followed;
  }

  RepairAttempt repair_below(std::int64_t cost_limit) {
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
      RepairAttempt attempt = descend(moved(start, move), cost_limit);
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

  /// If the plan is valid but the scenario's framework cannot run it, tries to fix that by
  /// extending the repair `followed`. Only toggles booleans and removes optional fields: the plan
  /// can be predicted anyway, so a larger change is not justified.
  void suit_framework(PlanSettings& followed) {
    // Ignore the framework's errors that the plan already had before the user's edits.
    const auto is_new = [&](const Problem& problem) {
      return std::ranges::count(first_objections_, problem.path, &Problem::path) == 0;
    };
    const auto count_objections = [&] {
      return std::ranges::count_if(
          reasons_not_to_run(scenario_.software.framework, scenario_, scenario_.plan), is_new);
    };
    apply(followed);
    auto objections = count_objections();
    for (const PlanMove& move : moves_after(followed)) {
      if (objections == 0 || move.cost >= kSettingCost) return;
      PlanSettings tried = followed;
      tried[move.path] = move.value;
      if (apply(tried) != PlanViolations() || count_objections() >= objections) continue;
      objections = count_objections();
      followed = std::move(tried);
    }
  }

  /// Applies the user's edits and then the candidate repair `followed` to the plan of `scenario_`,
  /// and returns the remaining violations. Reloads only the plan, because loading the whole
  /// scenario for each candidate would be too slow.
  PlanViolations apply(const PlanSettings& followed) {
    std::map<std::string, JsonValue> values = edited_;
    for (const auto& [path, text] : followed)
      values.insert_or_assign(path, parse_json_or_text(text));
    if (values.contains("plan.schedule") &&
        values.at("plan.schedule").as_string() != first_.schedule)
      values.erase("plan.schedule_rows");
    JsonWriter json(JsonWriter::Layout::kOneLine);
    json.begin_object();
    for (const auto& [path, value] : values) {
      if (!path.starts_with(kPlanPrefix) || value.is_null()) continue;
      json.key(path.substr(kPlanPrefix.size()));
      copy_json(json, value);
    }
    json.end_object();
    Problems problems;
    Plan& plan = scenario_.plan;
    plan = read_plan(parse_json(json.text(), "plan").root(), problems);
    scenario_.traits.stage_balance = plan.stage_balance.value_or(stack_balance_);
    scenario_.num_gpus = std::max<std::int64_t>(values.at("num_gpus").as_integer().value_or(1), 1);
    take_node_of_experts(scenario_);
    const std::int64_t replica = gpus_of_replica(plan);
    plan.dp = std::max<std::int64_t>(scenario_.num_gpus / replica, 1);
    if (scenario_.num_gpus % replica != 0)
      return {.excess_factor = replica / std::gcd(replica, scenario_.num_gpus)};
    return {.has_uneven_batch = !batch_divides(plan, scenario_.training),
            .problems = plan_problems(scenario_, plan).size(),
            .rejected_fields = problems.all().size()};
  }

  /// Returns the single-field changes that can extend the partial repair `followed`, cheapest
  /// first. Excludes the fields that the repair has already changed, and the field that the user
  /// edited last.
  std::vector<PlanMove> moves_after(const PlanSettings& followed) {
    apply(followed);
    std::vector<PlanMove> allowed;
    for (PlanMove& move : possible_moves()) {
      if (followed.contains(move.path) || move.path == edits_.back().path) continue;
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
        add(path, kSwitchCost, {"null"});
    }
    add("plan.stage_balance", kSwitchCost, {std::string(name_of(StageBalance::kBalanced))});
    add("plan.micro_batch_size", kSettingCost, lower_divisors(plan.micro_batch_size));
    add("plan.ep", kSettingCost, lower_divisors(plan.experts.ranks));
    add("plan.schedule", kSettingCost, plain_schedules());
    add("plan.virtual_stages", kSettingCost,
        nearest_integers(plan.virtual_stages, 1,
                         std::clamp<std::int64_t>(plan.virtual_stages, 2, kMaxTriedChunks)));
    add("plan.offload", kSettingCost, lesser_offloads(plan.replicas.offload));
    add("plan.zero_stage", kSettingCost, nearest_integers(plan.zero_stage, 0, 3));
    add("plan.cp", kDegreeCost, lower_divisors(plan.cp));
    add("plan.pp", kDegreeCost, lower_divisors(plan.pp));
    // If pp is odd, also try pp + 1: the schedule that the user chose may need at least two stages,
    // or an even number of them.
    const bool edits_schedule = std::ranges::any_of(edits_, [](const PlanEdit& edit) {
      return is_listed(edit.path, "plan.schedule plan.virtual_stages");
    });
    if (plan.pp % 2 != 0 && edits_schedule)
      add("plan.pp", kDegreeCost, {std::to_string(plan.pp + 1)});
    add("plan.tp", kDegreeCost, lower_divisors(plan.tp));
    if (scenario_.num_gpus % gpus_of_replica(plan) != 0)
      add("num_gpus", kGpuCountCost, {std::to_string(fitting_gpu_count(scenario_))});
    return moves;
  }

  /// The plan fields that a repair never removes, since a reset to the default would be a large
  /// change. A repair may still set them to other values, except for `recompute`.
  static constexpr std::string_view kNeverRemoved =
      "tp pp cp ep micro_batch_size schedule schedule_rows virtual_stages offload zero_stage "
      "recompute";

  Scenario scenario_;  ///< holds the plan and the GPU count of the last candidate tried
  const Plan first_;   ///< the plan before the edits
  /// Why the training framework cannot run the plan as it was before the edits.
  const std::vector<Problem> first_objections_;
  const StageBalance stack_balance_;
  const std::vector<PlanEdit>& edits_;
  /// The scenario's plan fields and num_gpus after the user's edits, keyed by a path such as
  /// "plan.tp".
  std::map<std::string, JsonValue> edited_;
  std::map<PlanSettings, PlanViolations> judged_;
};

}  // namespace

RepairedPlan repair_plan(const std::string& file, const std::vector<PlanEdit>& edits,
                         const Library& library) {
  const std::optional<JsonValue> stated = read_json_file(file).root().member("plan");
  if (!stated) return {};  // A scenario captured from a PyTorch script has no plan.
  // Load the scenario without plan.stage_balance, which would overwrite the software stack's
  // default. The repair needs that default for candidate plans that omit the field.
  std::vector<std::string> changes = {"plan.stage_balance=null"};
  for (const PlanEdit& edit : edits)
    if (edit.path == "num_gpus" || edit.path.starts_with("training."))
      changes.push_back(edit.path + "=" + edit.value);
  try {
    return PlanRepair(load_scenario(file, library),
                      load_changed_open_scenario(file, library, changes).scenario, *stated, edits)
        .run();
  } catch (const Error&) {
    if (edits.empty()) throw;
    // An edit has an invalid value. Return no repairs, and let the prediction report the error.
    return repair_plan(file, {}, library);
  }
}

}  // namespace stepcast::cli

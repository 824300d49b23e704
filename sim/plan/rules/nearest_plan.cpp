// Implements nearest_feasible_plan(). Most plan rules are divisibility rules, so the candidate
// parallel sizes are divisors of the model and batch dimensions. check_plan() validates each
// candidate, which avoids duplicating the rules here.
#include <algorithm>
#include <tuple>
#include <utility>

#include "sim/plan/fields/fields.h"
#include "sim/plan/rules/divisors.h"
#include "sim/plan/rules/expert_rules.h"
#include "sim/plan/rules/feasibility.h"
#include "sim/plan/rules/replica_rules.h"
#include "sim/plan/rules/schedule_rules.h"
#include "sim/plan/stage_plan.h"

namespace stepcast {
namespace {

constexpr std::int64_t kMaxStages = 1024;
/// The maximum number of candidates whose memory is checked. Each check lowers the plan, which
/// takes a few milliseconds.
constexpr int kMaxMemoryChecks = 60;

/// The distance between two plans, compared lexicographically: first the number of changed fields,
/// then the sum of their relative changes. The candidate's tp, pp, virtual_stages and
/// micro_batch_size break ties, so that the result does not depend on the order of the candidates.
using Distance = std::tuple<int, double, std::int64_t, std::int64_t, std::int64_t, std::int64_t>;

Distance distance(const Plan& from, const Plan& to) {
  int changed = 0;
  double relative = 0;
  const auto number = [&](std::int64_t a, std::int64_t b) {
    if (a == b) return;
    ++changed;
    relative += static_cast<double>(std::max(a, b)) /
                    static_cast<double>(std::max<std::int64_t>(std::min(a, b), 1)) -
                1;
  };
  number(from.tp, to.tp);
  number(from.pp, to.pp);
  // More than doubling tp counts as a second change, because its traffic may then cross nodes.
  if (to.tp > 2 * from.tp) ++changed;
  // A change of dp counts only if the requested tp * pp * cp divides the number of GPUs. Otherwise
  // no dp was valid, and the requested one is not worth preserving.
  if (to.world_size() % std::max<std::int64_t>(from.tp * from.pp * from.cp, 1) == 0)
    number(from.dp, to.dp);
  number(from.cp, to.cp);
  number(from.experts.ranks, to.experts.ranks);
  number(from.virtual_stages, to.virtual_stages);
  number(from.micro_batch_size, to.micro_batch_size);
  number(from.zero_stage, to.zero_stage);
  if (from.schedule != to.schedule) ++changed;
  if (from.stages != to.stages) ++changed;
  if (from.sequence_parallel != to.sequence_parallel) ++changed;
  if (from.replicas != to.replicas) ++changed;
  return {changed, relative, to.tp, to.pp, to.virtual_stages, to.micro_batch_size};
}

/// Returns whether `plan` needs at least as much memory as `other`, because its shards are no
/// smaller and it has at least as many sequences in flight.
bool needs_no_less(const Plan& plan, const Plan& other) {
  return plan.tp <= other.tp && plan.pp <= other.pp && plan.dp <= other.dp &&
         plan.virtual_stages >= other.virtual_stages &&
         plan.micro_batch_size >= other.micro_batch_size &&
         (!plan.sequence_parallel || other.sequence_parallel);
}

class Search {
 public:
  Search(const Model& model, const Plan& plan, const Training& training, const Topology& topology,
         std::int64_t num_gpus, const Traits& traits, const FitsInMemory& fits)
      : model_(model),
        wanted_(plan),
        training_(training),
        topology_(topology),
        limit_(std::min(num_gpus, topology.num_gpus())),
        traits_(traits),
        fits_(fits) {}

  std::optional<Plan> run() {
    std::vector<Plan> grids = all_grids();
    std::stable_sort(grids.begin(), grids.end(),
                     [](const Plan& a, const Plan& b) { return a.world_size() > b.world_size(); });
    for (auto grid = grids.begin(); grid != grids.end();) {
      const std::int64_t gpus = grid->world_size();
      candidates_.clear();
      for (; grid != grids.end() && grid->world_size() == gpus; ++grid) add_variants(*grid);
      if (auto nearest = nearest_that_works()) return nearest;
    }
    return std::nullopt;
  }

 private:
  /// Returns a plan for each combination of tp, pp and dp that the divisibility rules allow. The
  /// other fields are taken from the requested plan.
  std::vector<Plan> all_grids() const {
    std::vector<Plan> grids;
    Plan plan = wanted_;
    plan.zero_stage =
        std::clamp<std::int64_t>(plan.zero_stage, 0, plan.overlap_grad_reduce ? 1 : 3);
    for (const std::int64_t tp : divisors(model_.num_heads))
      for (const std::int64_t pp : stage_counts())
        for (const std::int64_t dp : replica_counts_) {
          plan.tp = tp;
          plan.pp = pp;
          plan.dp = dp;
          for (const std::int64_t cp : shares()) {
            plan.cp = cp;
            plan.cp_exchange = cp > 1 ? wanted_.cp_exchange : ContextExchange::kAllGather;
            if (tp * pp > limit_ / dp / cp) continue;
            grids.push_back(plan);
            fit_experts(model_, grids.back());
          }
        }
    return grids;
  }

  /// Returns the context-parallel sizes to try: the requested one, and 1.
  std::vector<std::int64_t> shares() const {
    if (wanted_.cp <= 1) return {1};
    return {wanted_.cp, 1};
  }

  std::vector<std::int64_t> stage_counts() const {
    if (traits_.stage_balance == StageBalance::kUniform) return divisors(model_.num_layers);
    std::vector<std::int64_t> counts;
    for (std::int64_t pp = 1; pp <= std::min(model_.num_layers, kMaxStages); ++pp)
      counts.push_back(pp);
    return counts;
  }

  /// Adds the candidates with the parallel sizes of `grid`. An explicit layer layout or schedule
  /// file may fit only the requested number of stages, so variants without it are added too.
  void add_variants(const Plan& grid) {
    add_chunks_and_batches(grid);
    if (!grid.stages) return;
    Plan plain = grid;
    plain.stages = for_any_stages(grid.stages);
    if (grid.stages->schedule) plain.schedule = "one_f_one_b";
    add_chunks_and_batches(plain);
  }

  void add_chunks_and_batches(const Plan& grid) {
    for (const std::int64_t chunks : chunk_counts(grid))
      for (const std::int64_t micro_batch : divisors(training_.global_batch_size / grid.dp))
        for (const bool sequence_parallel :
             {wanted_.sequence_parallel, model_.experts.are_used() && grid.tp > 1}) {
          Plan plan = grid;
          plan.virtual_stages = chunks;
          if (chunks > 1 && !takes_chunks(plan.schedule)) plan.schedule = "interleaved";
          if (chunks == 1 && takes_chunks(plan.schedule)) plan.schedule = "one_f_one_b";
          plan.micro_batch_size = micro_batch;
          plan.sequence_parallel = sequence_parallel;
          drop_what_does_not_apply(plan, traits_);
          candidates_.emplace_back(distance(wanted_, plan), plan);
        }
  }

  std::vector<std::int64_t> chunk_counts(const Plan& grid) const {
    if (wanted_.virtual_stages <= 1 && !takes_chunks(wanted_.schedule)) return {1};
    if (grid.pp > model_.num_layers) return {1};
    const bool ends_minus_one = traits_.stage_balance == StageBalance::kEndsMinusOne;
    return divisors((model_.num_layers + (ends_minus_one ? 2 : 0)) / grid.pp);
  }

  std::optional<Plan> nearest_that_works() {
    std::ranges::stable_sort(candidates_, {}, &std::pair<Distance, Plan>::first);
    for (const auto& [far, plan] : candidates_)
      if (check_plan(model_, plan, training_, topology_, plan.world_size(), traits_).empty() &&
          fits(plan))
        return plan;
    return std::nullopt;
  }

  bool fits(const Plan& plan) {
    if (!fits_) return true;
    const auto is_hopeless = [&](const Plan& other) { return needs_no_less(plan, other); };
    if (asked_ == kMaxMemoryChecks || std::ranges::any_of(too_large_, is_hopeless)) return false;
    ++asked_;
    if (fits_(plan)) return true;
    too_large_.push_back(plan);
    return false;
  }

  const Model& model_;
  const Plan& wanted_;
  const Training& training_;
  const Topology& topology_;
  std::int64_t limit_;
  const Traits& traits_;
  const std::vector<std::int64_t> replica_counts_ = divisors(training_.global_batch_size);
  const FitsInMemory& fits_;
  // The candidate plans for the GPU count being examined, each with its distance from the requested
  // plan.
  std::vector<std::pair<Distance, Plan>> candidates_;
  std::vector<Plan> too_large_;
  int asked_ = 0;
};

/// Returns whether the scenario has a problem that no plan can solve. This validates the scenario
/// with the simplest plan (one GPU, microbatch size 1), and looks for errors in fields other than
/// the plan's.
bool wrong_without_plan(const Model& model, const Training& training, const Topology& topology,
                        const Traits& traits) {
  for (const Problem& problem : check_plan(model, Plan{}, training, topology, 1, traits))
    if (!problem.path.starts_with("plan") && problem.path != "training.global_batch_size")
      return true;
  return training.global_batch_size < 1;
}

/// Tries to fix `plan` by resetting to its default each boolean or enum field that
/// `problems_of(plan)` complains about. A reset is kept only if it reduces the number of problems.
/// Returns whether `plan` changed.
template <typename ProblemsOf>
bool reset_rejected_switches(Plan& plan, const ProblemsOf& problems_of) {
  bool has_changed = false;
  for (const Problem& problem : problems_of(plan))
    for (const FieldRow<Plan>& row : plan_fields()) {
      const std::string path = "plan." + std::string(row.spec.key);
      const bool is_switch =
          row.spec.type == FieldType::kChoice || row.spec.type == FieldType::kBoolean;
      const bool is_named = problem.path == path || std::ranges::count(problem.related, path) > 0;
      if (!is_switch || !is_named) continue;
      Plan reset = plan;
      row.set(reset, row.get(Plan{}));
      if (problems_of(reset).size() >= problems_of(plan).size()) continue;
      plan = std::move(reset);
      has_changed = true;
    }
  return has_changed;
}

}  // namespace

std::optional<Plan> nearest_feasible_plan(const Model& model, const Plan& plan,
                                          const Training& training, const Topology& topology,
                                          std::int64_t num_gpus, const Traits& traits,
                                          const FitsInMemory& fits) {
  if (wrong_without_plan(model, training, topology, traits)) return std::nullopt;
  if (auto nearest = Search(model, plan, training, topology, num_gpus, traits, fits).run())
    return nearest;
  Plan plainer = plan;
  const auto problems_of = [&](const Plan& tried) {
    return check_plan(model, tried, training, topology, num_gpus, traits);
  };
  if (!reset_rejected_switches(plainer, problems_of)) return std::nullopt;
  return Search(model, plainer, training, topology, num_gpus, traits, fits).run();
}

}  // namespace stepcast

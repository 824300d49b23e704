#include "sim/search/search.h"

#include <algorithm>
#include <bit>
#include <chrono>
#include <exception>
#include <functional>
#include <limits>
#include <map>
#include <memory>
#include <queue>
#include <utility>

#include "sim/plan/rules/feasibility.h"
#include "sim/plan/teacher.h"
#include "sim/report/doubt.h"
#include "sim/scenario/rank_placement.h"
#include "sim/scenario/stack_domain.h"
#include "sim/search/plan_timer.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

/// Sums in another order than the engine's.
constexpr double kRounding = 1 + 1e-9;

/// A question on the GPUs that some of its plans are placed on, with what bounds and times those
/// plans. `bounds` refers to `scenario`, so it must not be moved.
struct PlacedQuestion {
  PlacedQuestion(Scenario placed, std::uint32_t number)
      : scenario(std::move(placed)), question(number), timer(scenario), bounds(scenario) {}

  Scenario scenario;
  std::uint32_t question;  ///< the index into SearchResult::questions
  PlanTimer timer;
  PlanBounds bounds;
};

struct Candidate {
  double figure = 0;  ///< no simulation gives a lower one
  PlacedQuestion* placed = nullptr;
  std::uint32_t order = 0;  ///< in which plans were visited: settles ties
  PlanBound bound;
  Plan plan;
};

class Clock {
 public:
  explicit Clock(std::optional<double> limit) : limit_(limit) {}
  bool is_up() const {
    const std::chrono::duration<double> passed = std::chrono::steady_clock::now() - start_;
    return limit_ && passed.count() > *limit_;
  }

 private:
  std::chrono::steady_clock::time_point start_ = std::chrono::steady_clock::now();
  std::optional<double> limit_;
};

/// GPUs by device, each busy for so long in a step.
std::vector<DeviceUse> devices_busy_for(const Scenario& scenario, Seconds compute) {
  std::vector<DeviceUse> devices(scenario.further_devices.size() + 1);
  for (DeviceUse& device : devices) device.compute = compute;
  const std::int64_t shared = scenario.topology.ranks_per_gpu;
  if (devices.size() == 1)
    devices.front().gpus = (scenario.num_gpus + shared - 1) / shared;
  else
    for (const std::uint32_t device : scenario.device_of_rank) ++devices[device].gpus;
  return devices;
}

double figure_of(const Scenario& scenario, const SearchOptions& options, Seconds step_time,
                 Seconds compute) {
  switch (options.goal) {
    case Goal::kTime:
      return step_time.value();
    case Goal::kRent:
      return (scenario.topology.price_per_gpu_hour * step_time *
                  static_cast<double>(scenario.num_gpus + idle_gpus(scenario)) +
              options.value_per_day * (step_time.value() / 86400))
          .value();
    case Goal::kEnergy:
      return energy_of_step(scenario, step_time, devices_busy_for(scenario, compute)).value();
  }
  STEPCAST_CHECK(false, "goal out of range");
}

/// How often 2 divides it.
int twos(std::int64_t number) { return std::countr_zero(static_cast<std::uint64_t>(number)); }

/// The question as it is searched. 126 layers divide into few pipelines, and 128 into many: where
/// nobody says how layers lie, embedding and loss count as one each, if that gives more choice.
/// The unequal pieces of a composed model are balanced by their cost.
Scenario searched(const OpenScenario& open) {
  Scenario scenario = open.scenario;
  const std::int64_t layers = scenario.model.num_layers;
  if (open.has_plan || scenario.plan.stage_balance ||
      scenario.traits.stage_balance != StageBalance::kUniform)
    return scenario;
  if (scenario.model.composition)
    scenario.plan.stage_balance = scenario.traits.stage_balance = StageBalance::kByComputeCost;
  else if (twos(layers + 2) > twos(layers))
    scenario.plan.stage_balance = scenario.traits.stage_balance = StageBalance::kEndsMinusOne;
  return scenario;
}

class Search {
 public:
  Search(const std::vector<OpenScenario>& questions, const SearchOptions& options)
      : options_(options), clock_(options.time_limit) {
    result_.goal = options.goal;
    result_.value_per_day = options.value_per_day;
    result_.within = options.within;
    result_.techniques = options.techniques;
    for (const OpenScenario& open : questions) result_.questions.push_back(searched(open));
    // A question that needs more GPUs than its cluster has is rejected here.
    for (std::size_t id = 0; id < questions.size(); ++id) placed(id, result_.questions[id].plan);
    const auto own = std::ranges::find(questions, true, &OpenScenario::has_plan);
    if (own == questions.end()) return;
    own_question_ = static_cast<std::size_t>(own - questions.begin());
    result_.own.emplace();
  }

  SearchResult run() && {
    require_prices();
    require_plain_sums();
    bound_all();
    if (candidates_.empty() && result_.counts.plans == 0) refuse();
    if (result_.own) try_own();
    simulate_in_order();
    finish();
    return std::move(result_);
  }

 private:
  /// Returns the question as `plan` is placed. Most questions have one placement for all plans.
  PlacedQuestion& placed(std::size_t question, const Plan& plan) {
    const Scenario& asked = result_.questions[question];
    std::unique_ptr<PlacedQuestion>& known = placed_[{question, gpus_per_node(asked, plan)}];
    if (!known) {
      Scenario scenario = asked;
      scenario.plan = plan;
      place_ranks(scenario);
      scenario.plan = asked.plan;
      known = std::make_unique<PlacedQuestion>(std::move(scenario),
                                               static_cast<std::uint32_t>(question));
    }
    return *known;
  }

  void require_prices() const {
    if (options_.goal != Goal::kRent) return;
    for (const Scenario& scenario : result_.questions)
      if (scenario.topology.price_per_gpu_hour == DollarsPerHour{})
        throw Error(
            ErrorKind::kInput,
            {{.file = scenario.file,
              .path = "prices.price_per_gpu_hour",
              .message =
                  ": missing, but the search goal is rent; set it, or search with --goal time"}});
  }

  /// Bounds are of steps that are all alike, and of gradients that are summed as they are.
  void require_plain_sums() const {
    for (const Scenario& scenario : result_.questions) {
      const Plan& plan = scenario.plan;
      const Teacher* const teacher = scenario.training.teacher.get();
      const char* const other = plan.servers.are_used()               ? "plan.servers"
                                : plan.sites > 1                      ? "plan.sites"
                                : plan.gradient_compression.is_used() ? "plan.gradient_compression"
                                : teacher && teacher->own_ranks       ? "teacher.on"
                                                                      : nullptr;
      if (other != nullptr)
        throw Error(ErrorKind::kUnsupported,
                    {{.file = scenario.file,
                      .path = other,
                      .message = " is not supported by search; remove it, search, then add it back "
                                 "and predict the resulting plan"}});
    }
  }

  void bound_all() {
    for (std::uint32_t id = 0; id < result_.questions.size(); ++id) {
      const Scenario& scenario = result_.questions[id];
      for_each_plan(scenario, options_.pattern, options_.techniques, [&](const Plan& plan) {
        if (++result_.counts.plans % 1024 == 0 && options_.progress)
          options_.progress(static_cast<std::size_t>(result_.counts.plans), 0);
        PlacedQuestion& on = placed(id, plan);
        const PlanBound bound = on.bounds.of(plan);
        if (!bound.may_fit()) {
          ++result_.counts.too_large;
          return;
        }
        candidates_.push_back(
            {.figure = figure_of(on.scenario, options_, bound.step_time, bound.compute),
             .placed = &on,
             .order = static_cast<std::uint32_t>(candidates_.size()),
             .bound = bound,
             .plan = plan});
      });
    }
    for (std::uint32_t i = 0; i < candidates_.size(); ++i) order_.push_back(i);
    std::ranges::sort(order_, {}, [&](std::uint32_t i) {
      return std::pair(candidates_[i].figure, candidates_[i].order);
    });
  }

  /// What is wrong with the plan that comes nearest to what was asked for.
  [[noreturn]] void refuse() const {
    const Scenario& scenario = result_.questions.front();
    Plan plan = result_.own ? scenario.plan : Plan{};
    if (!result_.own) plan.dp = scenario.num_gpus;
    plan = options_.pattern.applied_to(plan);
    Problems problems;
    for (Problem problem : check_plan(scenario.model, plan, scenario.training, scenario.topology,
                                      scenario.num_gpus, scenario.traits)) {
      problem.file = scenario.file;
      problems.add(std::move(problem));
    }
    problems.raise_if_any(ErrorKind::kInfeasible);
    throw Error(ErrorKind::kInfeasible, scenario.file + ": no plan for " +
                                            std::to_string(scenario.num_gpus) +
                                            " GPUs can train this batch; change num_gpus or "
                                            "training.global_batch_size");
  }

  /// Nothing where the plan does not fit; throws Error(kUnsupported) where it can't be timed.
  std::optional<FoundPlan> simulated(Scenario& scenario, const Candidate& candidate,
                                     std::optional<StageMemory>* too_large = nullptr) {
    const Job job = write_programs(scenario);
    const Report memory = predict_memory(scenario, job);
    if (memory.fit == Fit::kDoesNotFit) {
      if (too_large) *too_large = memory.memory[memory.fullest_stage];
      return std::nullopt;
    }
    FoundPlan found{.question = candidate.placed->question,
                    .plan = scenario.plan,
                    .step_time = Seconds(0),
                    .bound = candidate.bound};
    if (options_.goal == Goal::kEnergy) {
      const Report report = candidate.placed->timer.report(scenario, job);
      found.step_time = report.step_time;
      found.figure = report.energy_per_step.value();
    } else {
      found.step_time = candidate.placed->timer.step_time(scenario, job);
      found.figure = figure_of(scenario, options_, found.step_time, Seconds(0));
    }
    return found;
  }

  void try_own() {
    PlacedQuestion& on = placed(own_question_, result_.questions[own_question_].plan);
    Scenario scenario = on.scenario;
    for (const Problem& problem : check_plan(scenario.model, scenario.plan, scenario.training,
                                             scenario.topology, scenario.num_gpus, scenario.traits))
      result_.own->refused.push_back(problem);
    if (!result_.own->refused.empty()) return;
    Candidate candidate;
    candidate.placed = &on;
    result_.own->found = simulated(scenario, candidate, &result_.own->too_large);
  }

  double limit() const {
    return options_.exhaustive ? std::numeric_limits<double>::infinity()
                               : best_ * (1 + options_.within) * kRounding;
  }

  /// Plans wait in the order of their bounds. The first one is simulated if its bound is sharp, or
  /// waits again with a sharper one.
  void simulate_in_order() {
    std::size_t done = 0;
    while (const std::optional<Waiting> first = next_waiting()) {
      if (first->figure > limit()) break;
      if (clock_.is_up() && !result_.plans.empty()) {
        result_.complete = false;
        result_.least_left = first->figure;
        break;
      }
      if (first->is_sharp || options_.exhaustive) {
        if (options_.progress) options_.progress(done, done + likely_more());
        ++done;
        take(*first);
        try_one(candidates_[order_[first->place]], first->place);
      } else {
        take(*first);
        sharpened_.push({.figure = sharper_figure(candidates_[order_[first->place]]),
                         .place = first->place,
                         .is_sharp = true});
      }
    }
    const auto rest = static_cast<std::int64_t>(order_.size() - next_ + sharpened_.size());
    (result_.complete ? result_.counts.bounded : result_.counts.left) = rest;
  }

  /// A candidate by its place in order_.
  struct Waiting {
    double figure = 0;
    std::size_t place = 0;
    bool is_sharp = false;
    bool operator>(const Waiting& other) const {
      return std::pair(figure, place) > std::pair(other.figure, other.place);
    }
  };

  std::optional<Waiting> next_waiting() const {
    std::optional<Waiting> first;
    if (!sharpened_.empty()) first = sharpened_.top();
    if (next_ == order_.size()) return first;
    const Waiting other{.figure = candidates_[order_[next_]].figure, .place = next_};
    return !first || *first > other ? other : first;
  }

  void take(const Waiting& first) { first.is_sharp ? sharpened_.pop() : void(++next_); }

  double sharper_figure(const Candidate& candidate) {
    const PlanBound bound = candidate.placed->bounds.sharpened(candidate.plan, candidate.bound);
    return std::max(candidate.figure, figure_of(candidate.placed->scenario, options_,
                                                bound.step_time, bound.compute));
  }

  /// Plans that would be simulated if none was better than the best so far, and no bound sharper.
  std::size_t likely_more() const {
    const auto begin = order_.begin() + static_cast<std::ptrdiff_t>(next_);
    if (result_.plans.empty()) return order_.size() - next_;
    const auto end = std::ranges::upper_bound(
        begin, order_.end(), limit(), {}, [&](std::uint32_t i) { return candidates_[i].figure; });
    return static_cast<std::size_t>(end - begin) + sharpened_.size();
  }

  void try_one(const Candidate& candidate, std::size_t place) {
    Scenario& scenario = candidate.placed->scenario;
    const Plan own = std::exchange(scenario.plan, candidate.plan);
    try {
      if (std::optional<FoundPlan> found = simulated(scenario, candidate)) {
        ++result_.counts.simulated;
        found->order = place;
        best_ = std::min(best_, found->figure);
        result_.plans.push_back(std::move(*found));
      } else {
        ++result_.counts.too_large;
      }
    } catch (const std::exception& error) {
      // One plan less, whatever is wrong with it; the answer says how many.
      if (result_.counts.failed++ == 0)
        result_.failure = to_text(candidate.plan) + ": " + error.what();
    }
    scenario.plan = own;
  }

  void finish() {
    std::erase_if(result_.plans, [&](const FoundPlan& plan) {
      return plan.figure > best_ * (1 + options_.within);
    });
    std::ranges::sort(result_.plans, {},
                      [](const FoundPlan& plan) { return std::pair(plan.figure, plan.order); });
    for (std::size_t i = 0; i < std::min(options_.top, result_.plans.size()); ++i)
      report(result_.plans[i]);
    if (result_.own && result_.own->found) report(*result_.own->found);
    if (result_.plans.empty()) return;
    const FoundPlan& best = result_.plans.front();
    for (FoundPlan& plan : result_.plans) compare(best, plan);
    if (result_.own && result_.own->found) compare(best, *result_.own->found);
  }

  /// Of the best, builds the programs again, with the proof that they are sound.
  void report(FoundPlan& found) {
    PlacedQuestion& on = placed(found.question, found.plan);
    Scenario& scenario = on.scenario;
    const Plan own = std::exchange(scenario.plan, found.plan);
    const bool is_best = result_.plans.empty() || &found == &result_.plans.front();
    found.report = on.timer.report(
        scenario, is_best ? build_timed_programs(scenario) : write_programs(scenario));
    scenario.plan = own;
  }

  void compare(const FoundPlan& best, FoundPlan& plan) const {
    if (!plan.report || !best.report) return;
    const Scenario& scenario = result_.questions[best.question];
    const auto contender = [&](const FoundPlan& found) {
      return Contender{.figure = found.figure,
                       .communication_share = found.report->communication_share,
                       .stack_sigma = stack_sigma(scenario),
                       .network_sigma = scenario.network_profile.relative_sigma};
    };
    plan.chance = chance_of_better(contender(best), contender(plan));
    plan.tied = plan.chance >= kTiedFrom;
  }

  const SearchOptions& options_;
  const Clock clock_;
  // The key is the number of the question and the GPUs used per node.
  std::map<std::pair<std::size_t, std::int64_t>, std::unique_ptr<PlacedQuestion>> placed_;
  SearchResult result_;
  std::size_t own_question_ = 0;  // with the scenario's own plan
  std::vector<Candidate> candidates_;
  std::vector<std::uint32_t> order_;  // of candidates, best bound first
  std::size_t next_ = 0;              // in order_: those before it have been looked at
  std::priority_queue<Waiting, std::vector<Waiting>, std::greater<>> sharpened_;
  double best_ = std::numeric_limits<double>::infinity();
};

}  // namespace

SearchResult search(const std::vector<OpenScenario>& questions, const SearchOptions& options) {
  STEPCAST_CHECK(!questions.empty(), "a search needs a question");
  return Search(questions, options).run();
}

std::optional<SmallestFit> smallest_fit(const Scenario& question, const PlanPattern& pattern,
                                        const OptionalSearchAxes& techniques) {
  if (!question.further_devices.empty()) return std::nullopt;
  const std::int64_t node = question.topology.node.gpus, all = question.topology.num_gpus();
  for (std::int64_t gpus = (question.num_gpus / node + 1) * node; gpus <= all; gpus += node) {
    Scenario larger = question;
    larger.num_gpus = gpus;
    PlanBounds bounds(larger);
    std::vector<std::pair<double, Plan>> plans;
    for_each_plan(larger, pattern, techniques, [&](const Plan& plan) {
      if (const PlanBound bound = bounds.of(plan); bound.may_fit())
        plans.emplace_back(bound.memory_share, plan);
    });
    std::ranges::stable_sort(plans, {}, &std::pair<double, Plan>::first);
    for (const auto& [share, plan] : plans)
      if (fits_in_memory(larger, plan)) return SmallestFit{.num_gpus = gpus, .plan = plan};
  }
  return std::nullopt;
}

}  // namespace stepcast

// Predicts a scenario with each combination of tuned values. Minimizing time alone would always
// pick the least communication, so the result is the first combination that is nearly as good as
// the best. Users list first the values that affect training least, or cost least.
//
//   const Tuning tuning = tune("opendiloco-1.1b-32xh100",
//                              {read_tuned_field("plan.between_sites.period=50,100,500")}, {},
//                              find_library());
#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "sim/base/document/document.h"
#include "sim/offers/fabric_choice.h"
#include "sim/predict/result/step_report.h"
#include "sim/scenario/scenario.h"
#include "sim/search/search.h"
#include "sim/study/tuned_fields.h"

namespace stepcast {

/// Returns the goal that name_of() calls `name`, or kTime.
inline Goal goal_named(const std::string& name) {
  for (const Goal goal : {Goal::kRent, Goal::kEnergy})
    if (name == name_of(goal)) return goal;
  return Goal::kTime;
}

struct TuningOptions {
  Goal goal = Goal::kTime;
  double within = 0.05;  ///< tolerance relative to the best
  std::function<void(std::size_t done, std::size_t total)> progress = {};
  /// Optional hooks: `combinations` replaces the full grid of values, and `load` replaces the
  /// default way to build the scenario for one combination.
  std::vector<TunedValues> combinations = {};
  std::function<Scenario(const TunedValues&)> load = {};
  bool shows_memory = false;  ///< The table has each row's peak memory.
  double headroom = 0;        ///< the share of a GPU's memory that needed_share() must leave free
  std::vector<std::string> sets = {};  ///< see VariedScenario
};

/// Returns the seconds, dollars or joules for 10^12 tokens.
double tuned_figure(const Report& report, Goal goal);

/// Returns the fraction of a GPU's memory that the job needs. This excludes the allocator's cached
/// blocks, which it releases before it runs out of memory.
double needed_share(const Report& report);

struct TunedPrediction {
  TunedValues values;
  std::string refused = {};  ///< why there is no report
  std::optional<Report> report = {};
  double figure = 0;  ///< seconds, dollars or joules per 10^12 tokens, by goal
  /// The cost per 10^12 tokens, if the cluster is owned or Tuning::compares_clusters is set.
  Dollars owned_cost = {};
  std::vector<std::string> changes = {};  ///< the overrides for `values`; none with a custom `load`
};

struct Tuning {
  std::string scenario;
  std::vector<TunedField> fields;
  TuningOptions options;
  std::vector<TunedPrediction> predictions;  ///< in the order of all_combinations()
  double best = 0;                           ///< the lowest time, cost or energy of all
  /// The index of the chosen combination of values: the first whose prediction is within the
  /// tolerance of the best. It is nullopt if all combinations were rejected.
  std::optional<std::size_t> chosen = {};
  std::vector<std::string> notes = {};  ///< sentences that follow the table
  /// Whether the combinations differ in their GPUs and purchase prices. The choice is then still
  /// made by `options.goal`.
  bool compares_clusters = false;
  /// Set if the values change only the network, or if all compared clusters have an owned cost.
  std::optional<FabricComparison> fabrics = {};

  bool chooses_network() const { return fabrics && !compares_clusters; }
};

/// Predicts the scenario with every combination of the fields' values, and chooses the first one
/// within `options.within` of the best. Throws Error(kUsage) for a range and for a field that
/// affects no prediction. Throws what load_scenario() throws if every combination is rejected for
/// the same reason.
Tuning tune(const std::string& scenario, const std::vector<TunedField>& fields,
            const TuningOptions& options, const Library& library);

Document tuning_document(const Tuning& tuning, Detail detail);
std::string tuning_csv(const Tuning& tuning);
std::string tuning_json(const Tuning& tuning);

}  // namespace stepcast

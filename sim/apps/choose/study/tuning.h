// Predicts a scenario with each combination of tuned values, and chooses one combination.
// Minimizing time alone would always pick the values that communicate least, even if they harm
// training. So users list their preferred values first (those that affect training least, or cost
// least), and the tuner chooses the first combination that is within a tolerance of the best.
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

#include "sim/apps/choose/offers/fabric_choice.h"
#include "sim/apps/choose/search/search.h"
#include "sim/apps/choose/study/tuned_fields.h"
#include "sim/base/document/document.h"
#include "sim/base/messages/note.h"
#include "sim/predict/result/step_report.h"
#include "sim/scenario/draft/draft.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Parses the name of an optimization goal; the inverse of name_of(). Returns kTime for an unknown
/// name.
inline Goal goal_named(const std::string& name) {
  for (const Goal goal : {Goal::kRent, Goal::kEnergy})
    if (name == name_of(goal)) return goal;
  return Goal::kTime;
}

struct TuningOptions {
  Goal goal = Goal::kTime;
  /// The chosen combination of field values may be worse than the best one by at most this
  /// fraction, in the metric that `goal` selects.
  double within = 0.05;
  std::function<void(std::size_t done, std::size_t total)> progress = {};
  /// Optional hooks: `combinations` replaces the full grid of values, and `load` replaces the
  /// default way to build the scenario for one combination.
  std::vector<TunedValues> combinations = {};
  std::function<Scenario(const TunedValues&)> load = {};
  bool shows_memory = false;  ///< whether the result table shows each combination's peak memory
  /// The fraction of GPU memory that must stay free. A combination of field values is rejected if
  /// the job leaves less than that. The allocator's cached blocks count as free.
  double headroom = 0;
  /// The user's fixed overrides, which the scenario already includes.
  std::vector<std::string> sets = {};
  /// The draft from which the scenario was written. It decides what the varied values imply.
  std::optional<Draft> job = {};
};

/// Returns the metric that `goal` minimizes: the seconds, dollars or joules needed to train on
/// 10^12 tokens.
double tuned_figure(const Report& report, Goal goal);

/// Returns the fraction of a GPU's memory that the job needs. This excludes the allocator's cached
/// blocks, which it releases before it runs out of memory.
double needed_share(const Report& report);

struct TunedPrediction {
  TunedValues values;
  std::string refused = {};  ///< the error message if the combination was rejected
  std::optional<Report> report = {};
  /// The metric that the goal minimizes: seconds, dollars or joules per 10^12 tokens.
  double figure = 0;
  /// The cost of ownership per 10^12 tokens. It is set if the cluster is owned, or if clusters are
  /// compared for purchase (Tuning::compares_clusters).
  Dollars owned_cost = {};
  /// The scenario overrides that apply `values`; empty if TuningOptions::load builds the scenario.
  std::vector<std::string> changes = {};
};

struct Tuning {
  std::string scenario;
  std::vector<TunedField> fields;
  TuningOptions options;
  /// One entry per combination of values; by default, the last field varies fastest.
  std::vector<TunedPrediction> predictions;
  double best = 0;  ///< the lowest time, cost or energy among `predictions`
  /// The index of the chosen combination of values: the first whose prediction is within the
  /// tolerance of the best. It is nullopt if all combinations were rejected.
  std::optional<std::size_t> chosen = {};
  std::vector<Note> notes = {};  ///< notes to print after the result table
  /// Whether the combinations are clusters with different GPUs and purchase prices. If so, their
  /// ownership costs are reported, but `options.goal` still determines `chosen`.
  bool compares_clusters = false;
  /// The cost and performance comparison of the combinations' networks. It is set if the
  /// combinations differ only in their network, or if they are clusters that all have an ownership
  /// cost.
  std::optional<FabricComparison> fabrics = {};

  bool chooses_network() const { return fabrics && !compares_clusters; }
};

/// Predicts the scenario with every combination of the fields' values, and chooses the first
/// combination within the fraction `options.within` of the best. Throws Error(kUsage) if a field
/// has a range instead of a list of values, or has no effect on predictions, such as learning_rate.
/// If every combination is rejected, throws the first combination's error.
Tuning tune(const std::string& scenario, const std::vector<TunedField>& fields,
            const TuningOptions& options, const Library& library);

Document tuning_document(const Tuning& tuning, Detail detail);
std::string tuning_csv(const Tuning& tuning);
std::string tuning_json(const Tuning& tuning);

}  // namespace stepcast

// What came of comparing a table of measurements with predictions: an answer to each row, and the
// figures that sum them up. Made by validate.h, printed by validation_answer.h.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "sim/base/grade.h"
#include "sim/base/messages/note.h"
#include "sim/base/numerics/statistics.h"
#include "sim/evidence/observation.h"
#include "sim/report/verdict.h"

namespace stepcast {

// Measures how well predictions rank parallelism plans. Within a group of comparable published
// runs, it compares the run predicted to be fastest with the run measured to be fastest.

/// A measured training run and its prediction, both as time per token.
struct RankedRun {
  double measured = 0;
  double predicted = 0;
  Regime regime = {};
};

/// How well predictions rank parallelism plans, over groups of several published training runs that
/// share model, cluster and number of GPUs. `groups` is 0 if nothing could be ranked.
struct RankingSummary {
  std::int64_t groups = 0;
  double kendall_tau = 0;  ///< the median over the groups of Kendall's tau-b
  /// `regret` is the relative slowdown of the run predicted to be fastest, compared with the run
  /// measured to be fastest. `regret_of_3` is the smallest such slowdown among the three runs
  /// predicted to be fastest. Both are means over the groups.
  double regret = 0;
  double regret_of_3 = 0;
  /// A run is tied if its prediction is statistically indistinguishable from the best prediction in
  /// its group (evidence.h). `ties_hold_best` is the fraction of groups whose fastest measured run
  /// is among the tied runs. `ties` is the median number of tied runs per group.
  double ties_hold_best = 0;
  double ties = 0;
};

/// Formats the ranking statistics as two lines, or an empty string if nothing could be ranked.
std::string to_text(const RankingSummary& ranking);

/// Compares the predicted with the measured order of training runs within each group. A group
/// shares model, cluster and number of GPUs.
RankingSummary rank(const std::map<std::string, std::vector<RankedRun>>& groups);

/// Measured and predicted memory of one kind, in 1e9 bytes.
struct MemoryPair {
  double measured_gb = 0;
  double predicted_gb = 0;
  double error() const { return predicted_gb / measured_gb - 1; }
};

/// The expected time of a step and its intervals, in seconds.
struct ExpectedTime {
  double time = 0, low = 0, p25 = 0, p75 = 0, high = 0;
};

/// The answer to one row: skipped with a reason, or predicted.
struct RowAnswer {
  std::string id;
  std::string skipped;  ///< why; empty: predicted
  std::optional<double> measured_s;
  std::optional<double> predicted_s;     ///< of a training step: the simulated time
  std::optional<ExpectedTime> expected;  ///< only of a training step
  double relative_sigma = 0;
  Grade grade = Grade::kAssumed;
  std::optional<double> peak_memory_gb;  ///< predicted, tensors of the fullest rank
  std::string fit;                       ///< "fits", "tight", "does not fit"; empty: not asked
  bool predicted_oom = false;
  bool was_oom = false;
  std::optional<MemoryPair> memory;                         ///< of the kind that was published
  std::optional<MemoryPair> reserved_memory;                ///< where the source has both
  std::vector<Note> assumptions;                            ///< what was filled in by rule
  std::vector<std::pair<std::string, std::string>> labels;  ///< "framework" -> "nanotron", ...
  std::string ranking_group;     ///< rows that a user would choose among; empty: none
  double tokens = 1;             ///< per step: choices are ranked by time per token
  Observation observation = {};  ///< of a training run that did not run out of memory
  double samples = 0;            ///< per step, where throughputs were published
  std::string scaling_group;     ///< rows that differ in their number of GPUs alone; empty: none
  std::int64_t num_gpus = 0;     ///< where there is such a group
  std::string cell;           ///< rows that repeat one timing; empty: none (see Validation::groups)
  std::string scenario_json;  ///< the scenario that a table's row was predicted as; else empty
  /// The file that has the error for which the row was skipped; empty for any other reason.
  std::string faulty_file = {};
  std::optional<Verdict> verdict = {};  ///< only of a training step
  std::vector<Note> notes = {};         ///< about the prediction of a training step

  /// Predicted / measured - 1, when both are there.
  std::optional<double> error() const;
  std::string label(const std::string& by) const;
};

struct MemorySummary {
  std::int64_t rows = 0;
  double median_abs = 0;
  double bias = 0;
};

struct GroupSummary {
  std::string by;
  std::string name;
  std::int64_t rows = 0;  ///< predicted
  ErrorSummary error, expected_error;
  MemorySummary memory;
  double interval_coverage = 0;  ///< share of measured times inside the 90 % interval
};

struct Validation {
  std::string kind;  ///< "step_times", "collectives", "gemm", ...
  std::vector<RowAnswer> answers;
  std::int64_t predicted = 0;
  double coverage = 0;
  ErrorSummary error, expected_error;
  ErrorSummary scaling;  ///< of throughputs, over those on the fewest GPUs
  RankingSummary ranking;
  OomCounts oom;
  MemorySummary memory;
  MemorySummary reserved_memory;
  double interval_coverage = 0;  ///< measured inside the 90 % interval, of rows with a time
  /// Of training steps: the share inside the 50 % interval, and the median of half the 90 %
  /// interval's width over the expected time.
  double inner_coverage = 0, half_width = 0;
  /// By each of the asked labels that rows carry, in order; then, when rows carry cells, one group
  /// "cell" per kind of workload, in which the mean signed error of each cell counts as one row.
  std::vector<GroupSummary> groups;
  std::vector<Note> notes{};     ///< of the table: columns that do not count
  std::vector<Note> warnings{};  ///< about the settings that were read from the column `notes`
};

/// Sums up answers; `by` names labels to group by. Figures of nothing are 0.
Validation sum_up(std::string kind, std::vector<RowAnswer> answers,
                  std::span<const std::string> by);

// Compares predicted and measured speedups as the number of GPUs grows. Errors in kernel times
// cancel in a speedup, so this tests how well the overhead of adding GPUs is predicted.

/// One point of a scaling curve: the throughput of a training run on one number of GPUs.
struct ScaledRun {
  std::int64_t num_gpus = 0;
  double measured = 0;  ///< samples per second, like `predicted`
  double predicted = 0;
};

/// Summarizes the error (predicted / measured - 1) of scaling speedups. Each group is one scaling
/// curve, whose baseline is the training run on the fewest GPUs. Groups with a single GPU count are
/// ignored. If several runs have the fewest GPUs, the first is the baseline and the others are
/// ignored.
ErrorSummary scaling_error(const std::map<std::string, std::vector<ScaledRun>>& groups);

}  // namespace stepcast

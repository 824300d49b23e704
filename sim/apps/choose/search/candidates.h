// The queue of candidate parallelism plans, which determines the order in which a search simulates
// them.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <optional>
#include <vector>

#include "sim/apps/choose/search/bounds/plan_bounds.h"

namespace stepcast {

struct Candidate {
  Plan plan;
  PlanBound bound;
  double least = 0;   ///< lower bound on the objective: time, cost or energy per step
  double likely = 0;  ///< `least` plus an estimate of the delays that the bound omits
  bool is_sharp = false;
  std::size_t order = 0;  ///< index of the plan in enumeration order
};

/// A priority queue of the parallelism plans that a search may simulate, ordered by estimated cost.
/// A plan's estimate is its lower bound, corrected by how far similar plans exceeded their lower
/// bounds when they were simulated.
class CandidateQueue {
 public:
  /// Creates an empty queue of candidate plans. Plans that are expected to need more than
  /// `memory_limit`, a fraction of GPU memory, are queued last.
  explicit CandidateQueue(double memory_limit) : memory_limit_(memory_limit) {}

  void push(Candidate candidate);
  /// Discards the candidate plans whose lower bound exceeds `limit`, and returns the lowest
  /// estimated cost of the others, or nothing if none remains.
  std::optional<double> best_estimate(double limit);
  /// Removes and returns the candidate plan with the lowest estimated cost, which best_estimate()
  /// reported.
  Candidate pop();
  /// Removes and returns the plan with the lowest corrected estimate, among those that `suits`, are
  /// estimated at no more than `most`, and are expected to need at most `memory_share` of the GPU.
  std::optional<Candidate> pop_best(const std::function<bool(const Candidate&)>& suits, double most,
                                    double memory_share);
  /// Corrects the estimates of the queued plans with the simulation result of `candidate`. `figure`
  /// is its time, cost or energy per step, and is empty if the plan did not fit in memory.
  /// `memory_share` is the fraction of GPU memory that it used.
  void learn(const Candidate& candidate, std::optional<double> figure, double memory_share);

  /// Discards the candidate plans whose lower bound on cost exceeds `limit`, and returns the lowest
  /// bound of the remaining plans.
  std::optional<double> prune(double limit);
  /// Returns whether two plans have the same communication pattern, and differ only in details such
  /// as their virtual stages or recomputed modules.
  static bool are_variants(const Plan& a, const Plan& b) {
    Plan other = b;
    other.virtual_stages = a.virtual_stages;
    return features_of(a) == features_of(other) &&
           (a.recompute == Recompute::kFull) == (b.recompute == Recompute::kFull);
  }
  std::size_t size() const { return heap_.size(); }
  std::int64_t num_discarded() const { return discarded_; }

 private:
  using Features = std::array<std::int64_t, 14>;
  /// A correction to a plan's estimate: the weighted mean of the estimation errors of similar plans
  /// that were simulated. It starts at zero with a small weight, so a plan that resembles no
  /// simulated plan keeps its optimistic estimate and is tried early.
  struct Correction {
    double sum = 0, weight = 0;
    double mean() const { return sum / weight; }
  };
  struct Entry {
    Candidate candidate;
    Features features{};
    Correction time{.weight = 0.02}, memory{.weight = 0.3};
  };
  /// The differences between a plan's simulated and estimated results, which are used to correct
  /// the estimates of similar plans.
  struct Lesson {
    Features features{};
    /// The relative error of the estimated time, cost or energy per step: simulated / estimated -
    /// 1.
    std::optional<double> time;
    double memory = 0;  ///< simulated minus estimated fraction of GPU memory
  };
  using Key = std::pair<double, std::size_t>;  ///< estimate, and index into `entries_`

  static Features features_of(const Plan& plan);
  static void apply(const Lesson& lesson, Entry& entry);
  double estimate(const Entry& entry) const;

  double memory_limit_;
  std::vector<Entry> entries_;
  std::vector<Key> heap_;
  std::vector<Lesson> lessons_;
  std::int64_t discarded_ = 0;
};

}  // namespace stepcast

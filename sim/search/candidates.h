// The plans that a search may simulate, and the order in which it does.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <vector>

#include "sim/search/plan_bounds.h"

namespace stepcast {

struct Candidate {
  Plan plan;
  PlanBound bound;
  double least = 0;   ///< No simulation gives a lower value of the goal.
  double likely = 0;  ///< the value of the goal with PlanBound::likely_delay
  bool is_sharp = false;
  std::size_t order = 0;  ///< position among the plans as they were visited
};

/// Hands out candidates by their estimates. An estimate is the bound, corrected by how far the
/// simulated plans that resemble the candidate were above theirs.
class CandidateQueue {
 public:
  /// Candidates that are expected to exceed `memory_limit`, a fraction of GPU memory, come last.
  explicit CandidateQueue(double memory_limit) : memory_limit_(memory_limit) {}

  void push(Candidate candidate);
  /// Returns the lowest estimate, after discarding the candidates whose bound is above `limit`.
  /// Returns nothing if none remains.
  std::optional<double> best_estimate(double limit);
  /// Removes and returns the candidate of best_estimate().
  Candidate pop();
  /// Corrects the estimates with the simulated `figure` and `memory_share` of `candidate`. The
  /// figure is empty if the plan did not fit.
  void learn(const Candidate& candidate, std::optional<double> figure, double memory_share);

  /// Discards the candidates whose bound is above `limit`, and returns the lowest remaining bound.
  std::optional<double> prune(double limit);
  std::size_t size() const { return heap_.size(); }
  std::int64_t num_discarded() const { return discarded_; }

 private:
  using Features = std::array<std::int64_t, 14>;
  /// A weighted mean that starts at zero with a small weight, so that unknown plans look good.
  struct Correction {
    double sum = 0, weight = 0.02;
    double mean() const { return sum / weight; }
  };
  struct Entry {
    Candidate candidate;
    Features features{};
    Correction time{}, memory{};
  };
  struct Lesson {
    Features features{};
    std::optional<double> time;  ///< figure / likely - 1
    double memory = 0;           ///< simulated minus likely share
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

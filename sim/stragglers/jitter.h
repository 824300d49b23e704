// Step time distribution under jitter: kernel, link and host delays are sampled for each step.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "sim/stepcast.h"

namespace stepcast {

struct Jitter {
  /// Relative standard deviation of a GPU's kernel times in one step (normal distribution).
  double kernels = 0;
  /// Slowdown of a node's NICs: relative standard deviation of a normal distribution, of which only
  /// the positive half is used.
  double links = 0;
  /// Mean delay of a process at the start of a step, uniform between 0 and twice this value.
  Seconds hosts{};
  int draws = 100;
  std::uint64_t seed = 1;
  /// Simulates every rank separately. Otherwise the ranks of a tensor-parallel group, which wait
  /// for each other in every layer, all take the largest delays among them, and are folded.
  bool every_rank = false;
  std::vector<double> slowdown = {};  ///< each rank's fixed factor on kernel times; may be empty
};

/// Parses "kernels=1%, links=5%, hosts=2 ms"; one item is enough. Throws Error(kInput).
Jitter read_jitter(const std::string& text);

/// Receives the index of the random step that is being simulated, from 0, and the fraction of it
/// that is done.
using DrawProgress = std::function<void(int draw, double share)>;

/// Simulates `jitter.draws` steps with random delays, and returns their times in ascending order,
/// without any wait for the data loader.
std::vector<Seconds> jittered_steps(const Scenario& scenario, const Job& job, const Jitter& jitter,
                                    const DrawProgress& progress = {});

/// Returns the quantile `share` of sorted times: 0.5 for P50.
Seconds percentile(const std::vector<Seconds>& ascending, double share);

}  // namespace stepcast

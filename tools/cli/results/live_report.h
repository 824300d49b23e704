// What stepcast live prints: a table for people, and JSON.
#pragma once

#include <optional>
#include <string>

#include "kernels/runtime/compare/comparison.h"
#include "kernels/runtime/training/run_events.h"
#include "tools/cli/results/live_peak.h"

namespace stepcast {

struct LiveRun {
  const Scenario& scenario;
  Job job;
  LiveOutcome outcome;
  std::vector<ComparedMemory> memory;
  std::string device = {};  ///< what it ran on
  LivePeak peak = {};       ///< of that
  std::optional<LiveComparison> comparison = {};
  RunEvents* events = nullptr;  ///< its curves, where they are wanted
  /// Why a first attempt at a comparison could not be measured; empty: there was only one.
  std::string first_attempt = {};
  std::string exchange = {};  ///< between several ranks on GPUs: "nccl" or "host"
  /// Sentences on how this machine differs from the scenario's, and what was assumed about it.
  std::vector<std::string> assumptions = {};
};

/// 1, unless the training was resumed.
std::int64_t first_step(const LiveRun& run);

std::string live_table(const LiveRun& run);
/// Keys end in their unit; tools/manual/live-training.md lists them.
std::string live_json(const LiveRun& run);

}  // namespace stepcast

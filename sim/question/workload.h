// A common interface to the three kinds of workload: a model with a parallelism plan, a captured
// PyTorch script, and reinforcement learning (RL). Commands that accept any kind use it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "sim/apps/choose/offers/compare_offers.h"
#include "sim/apps/choose/replicas/replica_search.h"
#include "sim/apps/rl/rl/rl_search.h"
#include "sim/question/question.h"

namespace stepcast {

struct LaunchOptions;

enum class WorkloadKind : std::uint8_t {
  kDescribed,  ///< a model and a parallel plan
  kCaptured,   ///< a recorded step of the user's own training script
  kRl,         ///< reinforcement learning: generating responses and training on them
};

WorkloadKind kind_of(const Draft& job);

/// The workload-specific options of a comparison of GPU offers, such as those of the RL search.
struct WorkloadOptions {
  ReplicaOptions replicas = {};
  RlSearchOptions rl = {};
};

/// The source of a scenario, together with its kind of workload, such as RL. The scenario is loaded
/// only on demand, because the input of a search may have no plan yet, and loading it in full would
/// fail.
class Workload {
 public:
  /// `library` must outlive the workload.
  Workload(ScenarioSource source, const Library& library)
      : kind_(kind_of(source)), source_(std::move(source)), library_(&library) {}

  WorkloadKind kind() const { return kind_; }
  const ScenarioSource& source() const { return source_; }
  const Library& library() const { return *library_; }

  /// Returns a copy of the workload with `changes` and the values that they imply. If `changes`
  /// replace the plan, earlier overrides of the plan are dropped.
  Workload with(const Changes& changes) const;

  /// Returns a copy that can be loaded before a search has chosen its GPU count, which will be at
  /// most `gpus`. For RL, sets num_gpus to max(`gpus`, dedicated generation GPUs + 1), so that a
  /// GPU remains for training. Other workloads are returned unchanged.
  Workload loadable_on(std::int64_t gpus) const;

  /// Loads the scenario and attaches its warnings. Throws for an RL workload; use rl() instead.
  Scenario scenario() const { return source_.load(*library_); }
  RlScenario rl() const;
  /// Returns the training scenario, or the trainer's scenario for RL. Its plan may be missing. A
  /// nonzero `gpus` overrides the scenario's GPU count.
  Scenario trainer(std::int64_t gpus = 0) const;

  /// Ranks the GPU price offers in `question` for this workload. `question.scenario` must refer to
  /// this workload's scenario.
  OfferComparison compare_offers(const OfferQuestion& question,
                                 const WorkloadOptions& options) const;
  /// Returns the overrides that apply the search result `answer`, with its GPUs and its plan, to
  /// this workload.
  Changes changes_to(const ClusterAnswer& answer) const;

  /// Returns the training scenario that determines the framework of the launch script. Its plan may
  /// be missing. Returns nullopt for RL, which always uses verl. Throws Error(kUnsupported) for a
  /// capture, which already has its own script.
  std::optional<Scenario> exported_trainer(std::int64_t gpus) const;
  /// Returns a script that starts the job. Throws Error(kUnsupported) if none can be written.
  std::string launch_script(const LaunchOptions& options) const;

 private:
  WorkloadKind kind_;
  ScenarioSource source_;
  const Library* library_;
};

/// Returns the overrides that set a scenario's plan to `plan`, and its GPU count to match.
Changes changes_to_plan(const Plan& plan);
/// Returns the overrides that set the length of the training run to `tokens`.
Changes changes_to_tokens(double tokens);

}  // namespace stepcast

// The kinds of job that a question can be about, and what the analyses need of each.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>

#include "sim/offers/compare_offers.h"
#include "sim/question/question.h"
#include "sim/question/replica_search.h"
#include "sim/rl/rl_search.h"

namespace stepcast {

struct LaunchOptions;

enum class WorkloadKind : std::uint8_t {
  kDescribed,  ///< a model and a parallel plan
  kCaptured,   ///< the record of the user's own script
  kRl,         ///< generation, and training on its responses
};

/// Returns the kind of `scenario` after `changes`. `scenario` is a name, a path, JSON text or
/// empty.
WorkloadKind kind_of(const std::string& scenario, std::span<const std::string> changes,
                     const Library& library);

/// The options for comparing offers that apply only to some kinds of workload.
struct WorkloadOptions {
  ReplicaOptions replicas = {};
  RlSearchOptions rl = {};
};

/// A scenario whose kind is known. It loads nothing until it is asked, since a search reads a
/// scenario without a plan that a prediction would reject.
class Workload {
 public:
  /// `library` must outlive the workload.
  Workload(ScenarioSource source, const Library& library)
      : kind_(kind_of(source.scenario, source.changes, library)),
        source_(std::move(source)),
        library_(&library) {}

  WorkloadKind kind() const { return kind_; }
  const ScenarioSource& source() const { return source_; }
  const Library& library() const { return *library_; }

  /// Returns the same workload with further changes. If they set the plan, earlier changes of the
  /// plan are dropped.
  Workload with(const Changes& changes) const;

  /// Returns a workload that can be loaded before a search has chosen among at most `gpus` GPUs.
  /// Only RL changes: it gets `gpus` GPUs, and at least one more than its generation pool.
  Workload loadable_on(std::int64_t gpus) const;

  /// Returns the scenario with its warnings. It throws for RL, which needs rl().
  Scenario scenario() const { return source_.load(*library_); }
  RlScenario rl() const;
  /// Returns the training scenario, which for RL is that of the trainer. Its plan may be missing.
  /// `gpus` is its GPU count, or 0 to keep the scenario's.
  Scenario trainer(std::int64_t gpus = 0) const;

  /// Ranks the offers of `question`, whose scenario must be this workload's.
  OfferComparison compare_offers(const OfferQuestion& question,
                                 const WorkloadOptions& options) const;
  /// Returns the changes that give this workload the GPUs and the plan of `answer`.
  Changes changes_to(const ClusterAnswer& answer) const;

  /// Returns the scenario, without requiring a plan, whose framework the launch script is written
  /// for. Returns nothing for RL, which always uses verl. Throws Error(kUnsupported) for a capture,
  /// which has its own script.
  std::optional<Scenario> exported_trainer(std::int64_t gpus) const;
  /// Returns a script that starts the job. Throws Error(kUnsupported) if none can be written.
  std::string launch_script(const LaunchOptions& options) const;

 private:
  WorkloadKind kind_;
  ScenarioSource source_;
  const Library* library_;
};

/// Returns the changes that give a scenario `plan` and its GPUs.
Changes changes_to_plan(const Plan& plan);

}  // namespace stepcast

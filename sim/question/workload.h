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

/// Returns the kind of `scenario`, a name, a path or JSON text, after `changes`. It may be empty.
WorkloadKind kind_of(const std::string& scenario, std::span<const std::string> changes,
                     const Library& library);

/// The options of a comparison of offers that only some kinds read.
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

  /// Returns the workload with as many GPUs as it needs to be loaded, if flags alone describe it
  /// and a search will choose among at most `gpus`.
  Workload loadable_on(std::int64_t gpus) const;

  /// Returns the scenario with its warnings. It throws for RL, which needs rl().
  Scenario scenario() const { return source_.load(*library_); }
  RlScenario rl() const;
  /// Returns the scenario that trains, whose plan may be missing, on `gpus` GPUs or on its own.
  Scenario trainer(std::int64_t gpus = 0) const;

  /// Ranks the offers of `question`, whose scenario must be this workload's.
  OfferComparison compare_offers(const OfferQuestion& question,
                                 const WorkloadOptions& options) const;
  /// Returns the changes that give this workload the GPUs and the plan of `answer`.
  Changes changes_to(const ClusterAnswer& answer) const;

  /// Returns the scenario without its plan, if the launch script is that of its framework. That of
  /// RL is verl's. Throws Error(kUnsupported) for a capture, which has its own script.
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

// Hooks around a rank's steps: they load a checkpoint before the first step, change the learning
// rate between steps, and save checkpoints after them (kernels/runtime/training). All ranks call
// the hooks together, each in its own process, so a hook may use the communicators.
#pragma once

#include <functional>
#include <memory>

#include "kernels/runtime/live/executor.h"
#include "kernels/runtime/live/live_rank.h"
#include "kernels/runtime/ranks/rank_context.h"
#include "sim/program/job.h"

namespace stepcast {

/// The state of a rank that a StepHook can access between training steps. All references outlive
/// the hook.
struct RankAtWork {
  const Job& job;
  RankContext& context;
  const LiveRank& rank;
  Executor& executor;
};

class StepHook {
 public:
  virtual ~StepHook() = default;
  /// Callbacks that run before and after each training step. In both, Executor::steps() gives the
  /// number of completed steps.
  virtual void before_step() {}
  virtual void after_step() {}
};

/// A factory for a rank's StepHook. Every rank calls it before its first training step, after the
/// weights are initialized.
using MakeStepHook = std::function<std::unique_ptr<StepHook>(const RankAtWork&)>;

}  // namespace stepcast

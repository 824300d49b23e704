// What a rank does beside its steps: it reads a saved model before them, changes the learning rate
// between them, and writes a model behind them (kernels/runtime/training). All ranks do it
// together, each in its own process, so that it may use their communicators.
#pragma once

#include <functional>
#include <memory>

#include "kernels/runtime/live/executor.h"
#include "kernels/runtime/live/live_rank.h"
#include "kernels/runtime/ranks/rank_context.h"
#include "sim/program/job.h"

namespace stepcast {

/// All outlive the companion.
struct RankAtWork {
  const Job& job;
  RankContext& context;
  const LiveRank& rank;
  Executor& executor;
};

class StepCompanion {
 public:
  virtual ~StepCompanion() = default;
  /// Executor::steps() says how many steps have been done.
  virtual void before_step() {}
  virtual void after_step() {}
};

/// Called by every rank before its first step, with the weights filled in.
using MakeCompanion = std::function<std::unique_ptr<StepCompanion>(const RankAtWork&)>;

}  // namespace stepcast

// Lower bounds on the step time of a plan.
//
// Let M be the number of microbatches (per copy of the model, with DualPipe). For a stage, let
//
//   f, b, w  be its forward, backward and separate weight-gradient time per microbatch,
//   F, B     the sums of f and of b over the virtual stages before its first one,
//   d, e     its time per microbatch on the data-parallel and the busiest token-dispatch stream,
//   h        its CPU time per microbatch,
//
// and let U and H be the GPU and CPU time of the first stage's optimizer step. All are times
// without contention (idle_stretch.h). The step time T satisfies:
//
//   (1) T >= F + M (f + b) + B + U
//   (2) T >= F + M (f + b + w)
//   (3) T >= M d                      (evaluated for the first stage)
//   (4) T >= F + M e
//   (5) T >= M h                      (+ H on the first stage)
//
// Why they hold. A stage cannot start before a microbatch reaches it, which takes F. Its passes
// share one compute stream, so their times add in any order, which gives (2). The gradient of its
// last backward pass must still reach the first stage (B) before that stage's optimizer step (U).
// Weight-gradient passes may run meanwhile, so (1) omits w. A communication stream and the CPU also
// run one op at a time, which gives (3) to (5). If steps overlap (post_validation), the pipeline
// fills during the previous step, so F, B and U are dropped.
//
// For the last of p equal stages, (1) is (M + p - 1) (f + b) + U: the usual pipeline bubble
// [Narayanan et al. 2021, Megatron-LM].
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <string_view>
#include <tuple>
#include <vector>

#include "sim/apps/choose/search/bounds/cut_table.h"
#include "sim/apps/choose/search/bounds/idle_network.h"
#include "sim/apps/choose/search/bounds/idle_pipeline.h"
#include "sim/apps/choose/search/bounds/pass_table.h"
#include "sim/apps/choose/search/bounds/update_table.h"

namespace stepcast {

/// The bottleneck resource that determines the lower bound on a plan's step time.
enum class BoundLine : std::uint8_t {
  kPipeline,  ///< the pipeline's kernels, plus the collectives that block them
  kData,      ///< data-parallel collectives or token dispatches, run back to back
  kHost,      ///< the CPU that issues all ops
};
constexpr std::string_view name_of(BoundLine line) {
  constexpr std::string_view kNames[] = {"pipeline", "data", "host"};
  return kNames[static_cast<std::size_t>(line)];
}

struct TimeBound {
  Seconds step_time;
  BoundLine line{};
  Seconds compute{};  ///< lower bound on the mean kernel time per rank
  /// The amount by which the simulated step time is expected to exceed `step_time`. It covers
  /// partial recomputation, communication that the bound assumes to be fully overlapped, resources
  /// that wait for each other, and stages on slower GPUs.
  Seconds likely_delay{};
};

class TimeBounds {
 public:
  /// Keeps references to all arguments.
  TimeBounds(const Scenario& scenario, const std::vector<CostModel>& models, PassTable& passes,
             UpdateTable& updates);

  /// Returns the closed-form lower bound on the step time: the maximum of inequalities (1) to (5)
  /// at the top of this file. If `has_update` is true, the bound includes the optimizer step.
  TimeBound of(const Plan& plan, const ModelCut& cut, bool has_update);
  /// Returns a tighter lower bound on the step time by replaying the pipeline schedule's passes and
  /// messages (idle_pipeline.h). Returns 0 if the replay does not give a bound for this plan. The
  /// most recent call to TimeBounds::of() must have been for a plan with the same parallel sizes.
  Seconds traced_step(const Plan& plan, const ModelCut& cut);
  /// Returns a lower bound for a model composed of several components, from kernel times alone. It
  /// uses inequality (1) at the top of this file without the optimizer step, or inequality (2) if
  /// the schedule splits backward passes.
  TimeBound of_composed_model(const Plan& plan, const ModelCut& cut, const WholeModel& whole) const;

  /// Returns an estimate of the CPU cost of all traced_step() calls so far. The unit is the time
  /// needed to generate one op of a program.
  std::int64_t work() const { return walked_; }

 private:
  /// Lower bounds, in seconds, on the work of one module: the embedding, a layer or the head.
  struct Times {
    /// The seconds of a module's forward, backward and weight-gradient pass, indexed by Pass.
    /// `followed` applies if another module follows in its virtual stage, and `last` if none does.
    std::array<double, kNumPasses> followed{}, last{};
    /// Seconds per microbatch: `data` in data-parallel collectives, and `busy` on the compute
    /// stream.
    double data = 0, busy = 0;
    double once = 0;      ///< seconds per step of the all-reduces between HSDP's groups
    double dispatch = 0;  ///< seconds per microbatch of the busiest stream that dispatches tokens
    double all_dispatch = 0;  ///< seconds per microbatch, summed over all token-dispatch streams
  };
  struct OfPasses {
    std::vector<Times> kinds;
  };

  /// Seconds of the forward, backward and weight-gradient pass of a virtual stage.
  using PartTimes = std::array<double, kNumPasses>;

  /// The GPU time (`kernels`) and CPU launch time (`issue`) of the optimizer step, in seconds. They
  /// cover all ops after the last backward pass.
  struct UpdateTime {
    double kernels = 0, issue = 0;
  };

  /// The seconds of a stage's gradient reductions and weight all-gathers below ZeRO-2.
  struct BucketTimes {
    double reduce = 0, gather = 0;
  };

  void enter_grid(const Plan& plan);
  BucketTimes times_of_buckets(const Plan& plan, const ModelCut& cut, double layers);
  const OfPasses& times_of(const ModelPasses& passes);
  static PartTimes times_of(const ModelCut::Part& part, const OfPasses& kinds);
  UpdateTime time_of_update(const Plan& plan, bool last_stage, double layers);
  void add_issue(const ModelCut::Part& part, const ModelPasses& passes, PipelineTimes& times) const;

  const Scenario& scenario_;
  PassTable& passes_;
  UpdateTable& updates_;
  BoundaryTable boundaries_;
  IdleNetwork network_;
  const double per_microbatch_;  ///< CPU seconds of overhead per microbatch
  std::int64_t walked_ = 0;
  // Caches that are cleared when the parallel degrees change:
  std::map<const ModelPasses*, OfPasses> times_;
  std::map<std::tuple<std::int64_t, bool, bool, bool, bool, Offload, double>, UpdateTime>
      update_times_;
};

}  // namespace stepcast

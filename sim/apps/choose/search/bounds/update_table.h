// Lower bounds on a stage's optimizer step and resident memory. They are extrapolated from two
// small programs with one and two layers per stage, since sizes grow linearly with the layers.
//
// For L layers, each kernel dimension, collective size and resident size is
//
//   x(L) = x(1) + (L - 1) (x(2) - x(1))
//
// Times are not linear in sizes, so the ops are resized first and then timed (idle_stretch.h).
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "sim/apps/choose/search/bounds/idle_stretch.h"
#include "sim/cost/cost_model.h"
#include "sim/lowering/graph_cache.h"
#include "sim/plan/fields/fields.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// The optimizer step of a stage with a given number of layers.
struct StageUpdate {
  IdleStretch update;  ///< the ops after the last backward pass of the step
  std::vector<ChannelTransfer> transfers;
  double issue = 0;           ///< CPU seconds to launch the optimizer step
  std::int64_t resident = 0;  ///< bytes that stay in GPU memory throughout the step
};

class UpdateTable {
 public:
  /// Creates an empty cache of optimizer-step costs. Keeps references to both arguments.
  UpdateTable(const Scenario& scenario, const std::vector<CostModel>& models)
      : scenario_(scenario), models_(models) {}

  /// Returns the optimizer-step cost of the first or the last pipeline stage, assuming that the
  /// stage has `layers` layers. There is one entry per kind of layer (such as dense or MoE), and
  /// the minimum over the entries is a lower bound. The reference is valid for the lifetime of this
  /// table.
  const std::vector<StageUpdate>& of(const Plan& plan, bool last_stage, std::int64_t layers);
  /// Returns the total number of ops in the programs that this cache has generated, which is a
  /// measure of the CPU time spent filling it.
  std::int64_t lowered_ops() const { return lowered_ops_; }

 private:
  /// The optimizer steps and the permanently allocated bytes of two small pipeline stages, with one
  /// layer and with two layers. The values for larger stages are extrapolated from these.
  struct Small {
    /// Programs with only the optimizer step, for a stage with one layer and with two.
    Program one, two;
    std::int64_t resident_one = 0, resident_two = 0;
  };

  const std::vector<Small>& small(const PlanKey& key, const Plan& plan, bool last_stage);

  const Scenario& scenario_;
  const std::vector<CostModel>& models_;
  /// The key is the index of a layer kind, and whether the embeddings are tied.
  std::map<std::pair<std::size_t, bool>, GraphCache> graphs_;
  std::map<PlanKey, std::vector<Small>> small_;
  std::map<std::pair<PlanKey, std::int64_t>, std::vector<StageUpdate>> updates_;
  std::int64_t lowered_ops_ = 0;
};

}  // namespace stepcast

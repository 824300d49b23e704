// Lower bounds on the time and memory of each pass of a model's modules. They are read from small
// programs: a plan with two layers and one stage has the same embedding, layers and head as any
// plan that shards tensors identically. So no parallelism rule is duplicated here, and new
// techniques need no change.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <tuple>
#include <vector>

#include "sim/cost/cost_model.h"
#include "sim/lowering/pipeline/schedules.h"
#include "sim/model/parts.h"
#include "sim/scenario/scenario.h"
#include "sim/search/idle_stretch.h"

namespace stepcast {

/// One pass of a module: when another module follows it in the same chunk, and when it is the last.
struct PassStretches {
  IdleStretch followed, last;
};

/// The embedding, a layer of some kind, or the head.
struct PartPasses {
  std::array<PassStretches, kNumPasses> passes;  ///< by Pass
  /// CPU seconds until the last kernel of a pass is launched, and after that. Indexed by Pass.
  std::array<double, kNumPasses> issue{}, issue_behind{};
  std::int64_t kept = 0;  ///< bytes saved for the backward pass
  /// Peak bytes, in addition to the saved activations, of a backward pass that begins with this
  /// module.
  std::int64_t extra = 0;
};

struct ModelPasses {
  std::vector<PartPasses> kinds;  ///< as ModelParts::kinds
  std::vector<ChannelTransfer> transfers;
};

/// Cost of one microbatch for a whole model on one stage. A composed model has no small version.
struct WholeModel {
  std::vector<std::array<double, kNumPasses>> kernels;  ///< seconds, by piece and Pass
  /// Bytes of parameters and gradients, of optimizer state, and of activations between the passes.
  std::int64_t weights = 0, optimizer = 0, kept = 0;
};

/// Returns a model with two layers of the given kind.
Model small_model(const Model& model, const LayerKind& kind);

class PassTable {
 public:
  /// Keeps the references.
  PassTable(const Scenario& scenario, const std::vector<CostModel>& models)
      : scenario_(scenario), models_(models) {}

  /// Returns the passes of a plan; the reference stays valid. Throws what lowering and costs throw.
  const ModelPasses& of(const Plan& plan);
  /// Without zero_stage 2 or 3, the optimizer's state is not sharded in it.
  const WholeModel& whole_model(const Plan& plan);

 private:
  using Key = std::tuple<std::int64_t, std::int64_t, bool, std::int64_t, Recompute, bool,
                         std::int64_t, bool, bool, std::int64_t, bool, bool, ContextExchange,
                         std::int64_t, std::int64_t, std::int64_t, std::int64_t, std::int64_t>;

  Key key_of(const Plan& plan) const;
  /// Lowers one stage with as few replicas and microbatches as make a difference.
  Program small_program(const Model& model, const Plan& small, const Plan& plan) const;

  const Scenario& scenario_;
  const std::vector<CostModel>& models_;
  std::map<Key, ModelPasses> entries_;
  std::map<Key, WholeModel> whole_models_;
};

}  // namespace stepcast

// Lower bounds on the time and memory of each module's forward and backward passes. They are read
// from "small programs", which are generated for a two-layer copy of the model on one pipeline
// stage. The embedding, layers and head in such a program are the same as under any plan that
// shards tensors identically. This file therefore duplicates no parallelism rule, and needs no
// change when a technique is added.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "sim/apps/choose/search/bounds/idle_stretch.h"
#include "sim/cost/cost_model.h"
#include "sim/lowering/graph_cache.h"
#include "sim/model/parts.h"
#include "sim/plan/fields/fields.h"
#include "sim/plan/schedules/schedules.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Two versions of the op dependency graph of a module's forward or backward pass. `followed` is
/// used if another module of the same virtual stage runs next, and `last` if this module runs last.
struct PassStretches {
  IdleStretch followed, last;
};

/// Time and memory of the forward and backward passes of one module: the embedding, one kind of
/// layer, or the head.
struct PartPasses {
  std::array<PassStretches, kNumPasses> passes;  ///< the module's ops, indexed by Pass
  /// The CPU seconds of a forward or backward pass, indexed by Pass. `issue` is the time until the
  /// pass's last kernel is launched, and `issue_behind` the CPU time after that.
  std::array<double, kNumPasses> issue{}, issue_behind{};
  /// The ops of each pass, as positions in SmallPasses::distinct.
  std::array<std::vector<std::uint32_t>, kNumPasses> ops;
  /// A layer's all-gathers of weights in all passes. They are prefetched, so those in `passes`
  /// belong to other modules.
  std::vector<ChannelTransfer> gathers;
  std::vector<ChannelTransfer> all_reduces;  ///< a layer's, between HSDP's groups, once in a step
  std::int64_t kept = 0;                     ///< bytes saved for the backward pass
  /// Peak bytes, in addition to the saved activations, of a backward pass that begins with this
  /// module.
  std::int64_t extra = 0;
};

struct ModelPasses {
  /// The pass times and memory of each distinct module: the embedding, each distinct layer
  /// configuration, then the head.
  std::vector<PartPasses> kinds;
  std::vector<ChannelTransfer> transfers;
  /// With ZeRO-2 or ZeRO-3: the peak bytes of the compute stream's transient buffers on a single
  /// stage, without the activations that the layers have saved.
  std::int64_t working = 0;
  /// The bytes that other streams and libraries hold, such as FSDP's gathered weights.
  std::int64_t beside = 0;
};

/// The ops and memory sizes of a two-layer copy of the model under one parallelism plan. They
/// include no timings, so they can be reused across GPU types.
struct SmallPasses {
  ModelPasses passes;  ///< the passes, with kernel and launch times not yet set
  /// A program with one block that holds each distinct op once, so that no op is timed twice.
  Program distinct;
  std::int64_t lowered_ops = 0;
};
/// Caches the GPU-independent data of the programs for a two-layer copy of the model.
struct UntimedPasses {
  /// The key consists of the original plan's PlanKey and the JSON text of the copy's plan.
  std::map<std::pair<PlanKey, std::string>, SmallPasses> passes;
  std::vector<GraphCache> graphs;  ///< one for each of the model's layer_kinds()
};

/// Kernel times and memory of one microbatch with the entire model on one stage. Used for models
/// composed of several components, whose costs cannot be extrapolated from a two-layer copy.
struct WholeModel {
  /// Kernel seconds, indexed by module (the embedding, each layer, the head) and by Pass.
  std::vector<std::array<double, kNumPasses>> kernels;
  /// Sizes in bytes: `weights` of the parameters and gradients, `optimizer` of the optimizer state,
  /// and `kept` of the activations saved for the backward pass.
  std::int64_t weights = 0, optimizer = 0, kept = 0;
  /// The data-parallel size for which these values were computed. The plan's dp may be larger.
  std::int64_t dp = 1;
};

/// Returns a copy of `model` that has only two layers, both with the configuration `kind`.
Model small_model(const Model& model, const LayerKind& kind);

/// Returns the total number of ops in the op sequences (blocks) of `program`, counting each
/// sequence once.
std::int64_t count_block_ops(const Program& program);

class PassTable {
 public:
  /// Creates an empty cache of per-module pass costs. Keeps references to its arguments. `shared`
  /// is an optional cache of GPU-independent data that several tables can share. It only saves
  /// time: all results, including lowered_ops(), are the same without it.
  PassTable(const Scenario& scenario, const std::vector<CostModel>& models,
            UntimedPasses* shared = nullptr)
      : scenario_(scenario), models_(models), shared_(shared) {}

  /// Returns the time and memory of each module's forward and backward passes under `plan`. The
  /// reference is valid for the lifetime of this table. Throws Error if a program cannot be
  /// generated or timed.
  const ModelPasses& of(const Plan& plan);
  /// Returns the kernel times and memory of the entire model on one stage under `plan`. The
  /// optimizer state is counted unsharded unless zero_stage is 2 or 3.
  const WholeModel& whole_model(const Plan& plan);
  /// Returns the total number of ops in the programs that this cache has generated, a measure of
  /// its work.
  std::int64_t lowered_ops() const { return lowered_ops_; }

 private:
  using Key = std::tuple<PlanKey, EnumSet<LayerModule>>;

  Key key_of(const Plan& plan) const;
  /// Builds the single-stage program of `model` under `small`, a reduced copy of `plan` with the
  /// fewest replicas and microbatches that give the same per-pass costs.
  Program small_program(const Model& model, const Plan& small, const Plan& plan,
                        GraphCache* graphs = nullptr) const;
  SmallPasses small_passes(const Plan& small, const Plan& plan);
  ModelPasses timed(const SmallPasses& small);

  const Scenario& scenario_;
  const std::vector<CostModel>& models_;
  UntimedPasses* const shared_;
  std::vector<GraphCache> own_graphs_;  ///< used if `shared_` is null
  std::map<Key, ModelPasses> entries_;
  std::map<Key, WholeModel> whole_models_;
  std::int64_t lowered_ops_ = 0;
};

/// A cache that is shared by searches for one model on several clusters. It holds the programs of a
/// two-layer copy of the model, from which the search derives lower bounds (pass_table.h). The
/// programs do not depend on the GPU type; only their times do.
class SharedPasses {
 public:
  /// Returns the cache for scenarios with the settings of `scenario`. All scenarios must be
  /// variants of one job. Set `is_shorter` if the microbatches were shortened to compute a lower
  /// bound (with_lower_bound_shapes()); such scenarios have a separate cache.
  UntimedPasses& of(const Scenario& scenario, bool is_shorter);

 private:
  std::optional<Scenario> first_;
  /// One cache per scenario variant. The key holds the settings in which the scenario differs from
  /// the first scenario seen, and whether its microbatches were shortened to compute a lower bound.
  std::map<std::pair<std::vector<std::string>, bool>, UntimedPasses> passes_;
};

}  // namespace stepcast

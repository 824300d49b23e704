// Lower bounds on the memory of a plan, as fractions of a GPU's capacity.
//
// At the start of a backward pass, a pipeline stage holds at least
//
//   transient = sum over its virtual stages c of n[c] * saved[c] + working
//   reserved  = resident + fragmentation * transient + context
//
// n[c] is the number of microbatches in flight, saved[c] the activations that each has saved, and
// `working` the temporary memory of the first module of the pass. `resident` is the weights,
// gradients and optimizer state. The stack profile gives the fragmentation factor and the size of
// the CUDA context. The peak is a maximum over all stages and times, so any one stage at any one
// time bounds it from below.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <tuple>
#include <vector>

#include "sim/apps/choose/search/bounds/cut_table.h"
#include "sim/apps/choose/search/bounds/pass_table.h"
#include "sim/apps/choose/search/bounds/update_table.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// A closed-form lower bound on the memory for the weights, gradients and optimizer state of a
/// pipeline stage. It lets the search reject most plans without generating a program.
///
/// Let a parameter have w bytes of weight, g bytes of gradient and o bytes of optimizer state. When
/// it is sharded over d ranks, each rank stores [Rajbhandari et al. 2020, ZeRO]:
///
///   ZeRO-1: w + g + o / d      ZeRO-2: w + (g + o) / d      ZeRO-3: (w + g + o) / d
///
/// Offloaded terms are 0. The sum is a lower bound because it omits the embedding, the head and all
/// padding, and assumes that tensor parallelism splits every weight, even those of norms.
class ResidentFloor {
 public:
  explicit ResidentFloor(const Scenario& scenario);

  /// Returns a lower bound on the bytes of weights, gradients and optimizer state that a rank holds
  /// for the transformer layers of its pipeline stage. `layers` gives the stage's number of layers
  /// of each configuration, indexed like the `kinds` of parts_of().
  double bytes(const Plan& plan, std::span<const double> layers) const;
  /// Returns the unsharded parameters of `layers`.
  double parameters(std::span<const double> layers) const;

 private:
  struct Parameters {
    double dense = 0, experts = 0;
  };

  std::vector<Parameters> kinds_;
  double weight_ = 0, gradient_ = 0, optimizer_ = 0;  // bytes per parameter
};

struct MemoryBound {
  double memory_share = 0;  ///< lower bound on peak memory, as a fraction of GPU capacity
  /// The amount by which StageMemory::occupied_share() is expected to exceed `memory_share`: the
  /// allocator's cache, the buffers of libraries, and layers that are not recomputed.
  double likely_growth = 0;

  double likely_memory_share() const { return memory_share + likely_growth; }
  /// Takes the larger bound and the larger estimate.
  void raise_memory(const MemoryBound& other) {
    const double likely = std::max(likely_memory_share(), other.likely_memory_share());
    memory_share = std::max(memory_share, other.memory_share);
    likely_growth = likely - memory_share;
  }
};

class MemoryBounds {
 public:
  /// Keeps references to both arguments.
  MemoryBounds(const Scenario& scenario, UpdateTable& updates);

  /// Returns a cheap lower bound that counts only the weights and optimizer state of the middle
  /// pipeline stage. It does not generate any program.
  double of_weights(const Plan& plan, const ModelCut& cut) const;
  /// Returns a lower bound and an estimate that include activations. They are the maximum over the
  /// first and the last stage, and those with the most layers and parameters. If `has_update` is
  /// true, they also include all buffers that persist across steps.
  MemoryBound of(const Plan& plan, const ModelPasses& passes, const ModelCut& cut, bool has_update);
  /// Returns a lower bound for a model composed of several components. The bound is the mean memory
  /// per pipeline stage with one microbatch in flight, since at least one stage needs that much.
  double of_composed_model(const Plan& plan, const WholeModel& whole) const;

 private:
  /// The state of a pipeline stage at its memory peak. of_chunk[c] is the number of microbatches in
  /// flight in virtual stage c, and `next` is the virtual stage whose backward pass runs next.
  struct InFlight {
    std::vector<double> of_chunk;
    std::uint32_t next = 0;
  };

  const InFlight& in_flight(const Plan& plan, std::uint32_t stage, std::int64_t microbatches);
  double floor_of_stage(const Plan& plan, const ModelCut& cut, std::uint32_t stage) const;
  double share_of(const Plan& plan, double resident, double moving) const;
  double likely_share_of(const Plan& plan, double fixed, double moving) const;

  const Scenario& scenario_;
  UpdateTable& updates_;
  const ResidentFloor floor_;
  std::map<std::tuple<std::string, std::int64_t, std::int64_t, std::uint32_t, std::int64_t>,
           InFlight>
      in_flight_;
};

}  // namespace stepcast

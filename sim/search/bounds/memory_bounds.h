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
#include <string>
#include <tuple>
#include <vector>

#include "sim/search/bounds/cut_table.h"
#include "sim/search/bounds/pass_table.h"
#include "sim/search/bounds/resident_floor.h"
#include "sim/search/bounds/update_table.h"

namespace stepcast {

class MemoryBounds {
 public:
  /// Keeps references to both arguments.
  MemoryBounds(const Scenario& scenario, UpdateTable& updates);

  /// Returns the bound from the weights and optimizer state of the middle stage. Nothing is
  /// lowered.
  double of_weights(const Plan& plan, const ModelCut& cut) const;
  /// Returns the largest bound, with activations, of the first stage, the last stage and the stage
  /// with the longest chunk. If `has_update` is set, it includes all buffers that persist across
  /// steps.
  double of(const Plan& plan, const ModelPasses& passes, const ModelCut& cut, bool has_update);
  /// Returns the bound for a composed model: its mean memory per stage with one microbatch in
  /// flight. At least one stage needs as much as the mean.
  double of_composed_model(const Plan& plan, const WholeModel& whole) const;

 private:
  /// A pipeline stage at its memory peak: the microbatches in flight in each virtual stage, and the
  /// virtual stage whose backward pass runs next.
  struct InFlight {
    std::vector<double> of_chunk;
    std::uint32_t next = 0;
  };

  const InFlight& in_flight(const Plan& plan, std::uint32_t stage, std::int64_t microbatches);
  double floor_of_stage(const Plan& plan, const ModelCut& cut, std::uint32_t stage) const;
  double share_of(const Plan& plan, double resident, double moving) const;

  const Scenario& scenario_;
  UpdateTable& updates_;
  const bool saves_more_;  ///< The training software may need less transient memory than is modeled
  const ResidentFloor floor_;
  std::map<std::tuple<std::string, std::int64_t, std::int64_t, std::uint32_t, std::int64_t>,
           InFlight>
      in_flight_;
};

}  // namespace stepcast

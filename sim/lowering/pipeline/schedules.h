// Pipeline schedules: the placement of model parts on stages, and the order in which a stage runs
// the passes of its chunks. The messages between stages follow from both (pipeline.h). To add a
// schedule, add a file in schedules/ and a row in schedules.cpp.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "sim/plan/plan.h"

namespace stepcast {

struct ListedSchedule;

/// kBackward computes input and weight gradients. If a schedule splits the backward pass, kWeights
/// computes the weight gradients.
enum class Pass : std::uint8_t { kForward, kBackward, kWeights };
inline constexpr std::size_t kNumPasses = 3;

/// One pass of one microbatch through one model chunk of the stage.
struct Action {
  Pass pass{};
  std::uint32_t chunk = 0;
  std::uint32_t microbatch = 0;
  /// If true, blocking messages are batched with those of the next pass instead of being exchanged
  /// between the two.
  bool exchanges_with_next = false;
  /// If true, this pass is paired with the next: the inputs of both are received before them, and
  /// the outputs of both are sent after them.
  bool one_with_next = false;
  bool operator==(const Action&) const = default;
};

/// A rank's position in the pipeline.
struct StagePosition {
  std::uint32_t stage = 0;
  std::uint32_t stages = 1;
  std::uint32_t chunks = 1;  ///< model chunks per stage
  std::uint32_t microbatches = 1;
  /// For `interleaved`: the number of microbatches that pass through a chunk before the next chunk
  /// runs. 0 means the number of stages; a single group then runs all its forward passes first.
  std::uint32_t group = 0;
  const ListedSchedule* listed = nullptr;  ///< the order of passes from a schedule file
  /// 1F1B pairs one microbatch's forward pass with another's backward pass, so one more microbatch
  /// is in flight.
  bool in_pairs = false;
};

/// The placement of a model part.
struct PartPlace {
  std::uint32_t stage = 0;
  std::uint32_t chunk = 0;  ///< index within the stage
  bool back = false;        ///< its input comes from the next stage, not from the previous one
  bool operator==(const PartPlace&) const = default;
};

/// Places parts round-robin: chunk c of stage s is part c * stages + s.
PartPlace in_rounds(std::uint32_t part, std::uint32_t stages);
/// Places parts in a V: from the first stage to the last, and back. Consecutive parts on one stage
/// pass their tensors locally.
PartPlace there_and_back(std::uint32_t part, std::uint32_t stages);
/// Places two copies of the model, one from the first stage to the last and one in reverse. Chunk 0
/// is the part nearer to the model's input, so mirrored stages hold the same parts.
PartPlace both_ways(std::uint32_t part, std::uint32_t stages);

/// A row of the schedule table. `actions` returns every pass of the step exactly once.
/// plan/rules/feasibility.cpp checks the number of chunks that a schedule accepts.
struct Schedule {
  std::string_view name;
  std::vector<Action> (*actions)(const StagePosition&) = nullptr;
  std::string_view description;
  bool splits_backward = false;  ///< its actions include Pass::kWeights
  PartPlace (*place)(std::uint32_t part, std::uint32_t stages) = in_rounds;
  /// Number of model copies in the pipeline. With 2, half of the microbatches flow in reverse.
  std::uint32_t copies = 1;
  /// The schedule's runtime waits only for receives, even if the stack's CPU normally waits for
  /// every message. Otherwise, neighbors that send to each other would deadlock.
  bool sends_ahead = false;
};

std::span<const Schedule> schedule_table();
/// Throws Error(kInput) listing the names that exist.
const Schedule& find_schedule(std::string_view name);
/// Returns the plan's schedule, which may come from a file.
const Schedule& find_schedule(const Plan& plan);

/// Returns the position of `stage` under the plan's schedule.
StagePosition position_of(const Plan& plan, const Traits& traits, const Schedule& schedule,
                          std::uint32_t stage, std::uint32_t microbatches);
/// Returns the total number of chunks on all stages, counting each copy of the model.
inline std::uint32_t num_places(const Plan& plan, const Schedule& schedule) {
  return static_cast<std::uint32_t>(plan.pp * plan.virtual_stages) * schedule.copies;
}

}  // namespace stepcast

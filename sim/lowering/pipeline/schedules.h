// Pipeline schedules: where the parts of a model lie, and in which order a stage runs the passes of
// its chunks. Which messages travel between them follows from both (pipeline.h). A new schedule is
// one file in schedules/ and a row in schedules.cpp.
#pragma once

#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "sim/plan/plan.h"

namespace stepcast {

struct ListedSchedule;

/// kBackward makes the gradients of inputs and of weights; where a schedule splits it, those of
/// weights are a pass of their own.
enum class Pass : std::uint8_t { kForward, kBackward, kWeights };
inline constexpr std::size_t kNumPasses = 3;

/// One pass of one microbatch through one model chunk of the stage.
struct Action {
  Pass pass{};
  std::uint32_t chunk = 0;
  std::uint32_t microbatch = 0;
  /// True: messages that the software waits for travel with those of the next pass, not in between.
  bool exchanges_with_next = false;
  /// Runs as one with the next pass: what both need comes before them, what both make leaves behind
  /// them.
  bool one_with_next = false;
  bool operator==(const Action&) const = default;
};

/// One pipeline rank's place.
struct StagePosition {
  std::uint32_t stage = 0;
  std::uint32_t stages = 1;
  std::uint32_t chunks = 1;  ///< model chunks per stage
  std::uint32_t microbatches = 1;
  /// Of `interleaved`: microbatches that go through a chunk before the next chunk has its turn. 0:
  /// as many as stages, and a single group runs all its forward passes first.
  std::uint32_t group = 0;
  const ListedSchedule* listed = nullptr;  ///< the order of passes that a file gives
  /// Passes of 1F1B run as one, forward with backward, of two microbatches: one more is in flight.
  bool in_pairs = false;
};

/// Where a part of the model lies.
struct PartPlace {
  std::uint32_t stage = 0;
  std::uint32_t chunk = 0;  ///< of the stage
  bool back = false;        ///< its input comes from the next stage, not from the previous one
  bool operator==(const PartPlace&) const = default;
};

/// Round after round over the stages: chunk c of stage s is the (c * stages + s)-th part.
PartPlace in_rounds(std::uint32_t part, std::uint32_t stages);
/// A V: from the first stage to the last, and back. Two parts that follow each other on one stage
/// hand their tensors over.
PartPlace there_and_back(std::uint32_t part, std::uint32_t stages);
/// The model twice: once from the first stage to the last, once from the last to the first. Chunk 0
/// is the part that lies nearer to its beginning, so that a stage and the one that mirrors it hold
/// the same.
PartPlace both_ways(std::uint32_t part, std::uint32_t stages);

/// A row of the table. `actions` returns every pass of the step exactly once. How many chunks a
/// schedule takes, plan/rules/feasibility.cpp says.
struct Schedule {
  std::string_view name;
  std::vector<Action> (*actions)(const StagePosition&) = nullptr;
  std::string_view description;
  bool splits_backward = false;  ///< its actions name Pass::kWeights
  PartPlace (*place)(std::uint32_t part, std::uint32_t stages) = in_rounds;
  /// How often the model lies on the stages. With 2, half of the microbatches go the other way.
  std::uint32_t copies = 1;
  /// The software that runs it waits for what arrives alone, even where the stack's CPU waits for
  /// every message: neighbours that send to each other would wait for ever.
  bool sends_ahead = false;
};

std::span<const Schedule> schedule_table();
/// Throws Error(kInput) listing the names that exist.
const Schedule& find_schedule(std::string_view name);
/// The plan's, which a file may give.
const Schedule& find_schedule(const Plan& plan);

/// A stage of the plan under its schedule.
StagePosition position_of(const Plan& plan, const Traits& traits, const Schedule& schedule,
                          std::uint32_t stage, std::uint32_t microbatches);
/// Places that parts of the model have: every part as often as it lies on a stage.
inline std::uint32_t num_places(const Plan& plan, const Schedule& schedule) {
  return static_cast<std::uint32_t>(plan.pp * plan.virtual_stages) * schedule.copies;
}

}  // namespace stepcast

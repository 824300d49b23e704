#include "sim/program/place_together.h"

#include <set>
#include <utility>

#include "sim/base/error.h"
#include "sim/program/step_kinds.h"

namespace stepcast {
namespace {

Block between_steps(const Program& program) {
  std::set<Stream> in_use;
  for (const Block& block : program.blocks)
    for (const Op& op : block.ops) in_use.insert(op.stream);
  Block block{.name = "between steps", .ops = {}};
  for (const Stream stream : in_use)
    block.ops.push_back({.stream = stream,
                         .signals = kNone,
                         .waits_for = {},
                         .what = HostWait{},
                         .origin = {.phase = Phase::kOther, .layer = -1}});
  return block;
}

/// Returns the number of steps before the first period whose steps are those of the long run.
std::int64_t warm_up_steps(const Job& job) {
  const std::vector<AlikeSteps> kinds = kinds_of_steps(job);
  std::int64_t period = 0;
  for (const AlikeSteps& kind : kinds) period += kind.times;
  return (kinds.front().first - 1 + period - 1) / period * period;
}

/// Returns the program of the `steps` steps that follow the first `skipped` ones.
Program repeated(Program program, std::int64_t skipped, std::uint32_t steps) {
  const std::vector<Call> once = std::exchange(program.calls, {});
  const auto boundary = static_cast<BlockId>(program.blocks.size());
  if (steps > 1) program.blocks.push_back(between_steps(program));
  for (std::uint32_t step = 1; step <= steps; ++step) {
    if (step > 1) program.calls.push_back({.block = boundary, .microbatch = 0});
    for (const Call& call : once)
      if (runs_in(program.blocks[call.block], skipped + step)) program.calls.push_back(call);
  }
  return program;
}

void add_placed_job(JointJob& joint, const PlacedJob& placed, std::uint32_t owner) {
  const Job& job = *placed.job;
  STEPCAST_CHECK(placed.gpus.size() == job.ranks.size(), "one GPU per rank");
  const auto first_program = static_cast<std::uint32_t>(joint.job.programs.size());
  const auto first_group = static_cast<std::uint32_t>(joint.job.groups.size());
  const std::int64_t skipped = warm_up_steps(job);
  for (const Program& program : job.programs) {
    joint.job.programs.push_back(repeated(program, skipped, placed.steps));
    joint.job.programs.back().name = placed.name + ", " + program.name;
    joint.owner.push_back(owner);
  }
  for (const Group& group : job.groups)
    for (Rank& rank : joint.job.groups.emplace_back(group).ranks) rank = placed.gpus[rank];
  for (Rank rank = 0; rank < placed.gpus.size(); ++rank) {
    const Rank gpu = placed.gpus[rank];
    STEPCAST_CHECK(gpu < joint.job.ranks.size() && joint.job.ranks[gpu].program == 0,
                   "each GPU belongs to one job at most");
    RankPlace& place = joint.job.ranks[gpu] = job.ranks[rank];
    const std::vector<ChannelRow>& channels = job.programs[place.program].channels;
    place.program += first_program;
    for (std::size_t c = 0; c < channels.size(); ++c)
      if (std::uint32_t& at = place.channels[c]; at != kNone)
        at = channels[c].kind == ChannelKind::kGroup ? at + first_group : placed.gpus[at];
  }
}

}  // namespace

JointJob place_together(std::span<const PlacedJob> jobs, Rank num_gpus) {
  JointJob joint;
  joint.job.programs.emplace_back().name = "idle";
  joint.owner.push_back(kNone);
  joint.job.ranks.resize(num_gpus);
  for (std::uint32_t owner = 0; owner < jobs.size(); ++owner)
    add_placed_job(joint, jobs[owner], owner);
  return joint;
}

}  // namespace stepcast

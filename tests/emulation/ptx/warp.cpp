#include "tests/emulation/ptx/warp.h"

#include <algorithm>
#include <bit>
#include <limits>

#include "tests/emulation/gpu/fault.h"
#include "tests/emulation/ptx/instruction_set.h"

namespace stepcast::emulation::ptx {
namespace {

constexpr std::size_t kNever = std::numeric_limits<std::size_t>::max();

std::size_t first_lane(LaneMask lanes) { return static_cast<std::size_t>(std::countr_zero(lanes)); }

void set_index(Warp& warp, RegisterId x, const Index& index) {
  warp.at(x).fill(index.x);
  warp.at(x + 1).fill(index.y);
  warp.at(x + 2).fill(index.z);
}

}  // namespace

Warp::Warp(const Kernel& kernel, const LaunchShape& shape, std::uint8_t number,
           std::span<Register> registers, BlockMemory& memory)
    : kernel_(kernel), number_(number), registers_(registers), memory_(memory) {
  for (const Constant& constant : kernel.constants) at(constant.id).fill(constant.value);
  set_index(*this, kBlockSize, shape.block);
  set_index(*this, kGridSize, shape.grid);
  at(kClock).fill(0);
  for (std::size_t lane = 0; lane < kLanes; ++lane) {
    const std::uint64_t thread = number * kLanes + lane;
    if (thread < shape.threads()) existing_ |= LaneMask{1} << lane;
    at(kThreadIndex)[lane] = thread % shape.block.x;
    at(kThreadIndex + 1)[lane] = thread / shape.block.x % shape.block.y;
    at(kThreadIndex + 2)[lane] = thread / shape.block.x / shape.block.y;
    at(kLaneIndex)[lane] = lane;
  }
}

void Warp::begin_block(const Index& block) {
  set_index(*this, kBlockIndex, block);
  local_.assign(kLanes * kernel_.local_bytes, std::byte{0xff});
  alive_ = existing_;
  next_.fill(0);
  async_copies.clear();
  committed_groups.fill(0);
}

void Warp::run() {
  while (alive_ != 0 && barrier_ == nullptr) {
    if (parked_ == alive_)
      throw Fault(FaultKind::kDivergence, "the lanes of a warp do not all reach `" +
                                              kernel_.code[next_[first_lane(parked_)]].text + "`");
    follow(next_path());
  }
}

Warp::Path Warp::next_path() const {
  Path path{.position = kNever, .limit = kNever};
  for_each_lane(alive_ & ~parked_,
                [&](std::size_t lane) { path.position = std::min(path.position, next_[lane]); });
  for_each_lane(alive_, [&](std::size_t lane) {
    if (next_[lane] == path.position) path.lanes |= LaneMask{1} << lane;
    if (next_[lane] > path.position) path.limit = std::min(path.limit, next_[lane]);
  });
  return path;
}

void Warp::move(LaneMask lanes, std::size_t position) {
  for_each_lane(lanes, [&](std::size_t lane) { next_[lane] = position; });
}

/// Runs the lanes of the path until they diverge, exit, wait, or catch up with other lanes.
void Warp::follow(Path path) {
  parked_ &= ~path.lanes;
  while (path.position != path.limit) {
    const Instruction& instruction = kernel_.code[path.position];
    const Flow flow = instruction.semantics.flow;
    const LaneMask enabled = enabled_lanes(instruction, path.lanes);
    if (enabled == 0) {
      ++path.position;
    } else if (flow == Flow::kBranch && enabled == alive_) {
      path.position = instruction.target;
    } else if (flow == Flow::kBranch) {
      move(path.lanes, path.position + 1);
      return move(enabled, instruction.target);
    } else if (flow == Flow::kExit) {
      alive_ &= ~enabled;
      // Parked lanes may have waited only for the exiting lanes, so wake them.
      parked_ = 0;
      return move(path.lanes, path.position + 1);
    } else if ((required_lanes(instruction, enabled) & ~enabled) != 0) {
      parked_ |= path.lanes;
      break;
    } else if (flow == Flow::kBarrier) {
      barrier_ = &instruction;
      return move(path.lanes, path.position + 1);
    } else {
      execute(instruction, enabled);
      ++path.position;
    }
  }
  move(path.lanes, path.position);
}

LaneMask Warp::enabled_lanes(const Instruction& instruction, LaneMask lanes) {
  if (!instruction.guard) return lanes;
  const Register& guard = at(*instruction.guard);
  LaneMask holds = 0;
  for (std::size_t lane = 0; lane < kLanes; ++lane)
    holds |= static_cast<LaneMask>(guard[lane] & 1) << lane;
  return lanes & (instruction.guard_is_negated ? ~holds : holds);
}

/// Returns the lanes that must execute the instruction together with `lanes`.
LaneMask Warp::required_lanes(const Instruction& instruction, LaneMask lanes) {
  switch (instruction.semantics.flow) {
    case Flow::kNamedLanes:
      return static_cast<LaneMask>(at(instruction.operands.back())[first_lane(lanes)]) & alive_;
    case Flow::kWholeWarp:
      return kAllLanes;
    case Flow::kBarrier:
      return alive_;
    default:
      return 0;
  }
}

void Warp::execute(const Instruction& instruction, LaneMask lanes) {
  if (instruction.semantics.execute == nullptr) return;
  try {
    instruction.semantics.execute(*this, instruction, lanes);
  } catch (const Fault& fault) {
    throw fault.in("`" + instruction.text + "`");
  }
}

bool Warp::votes_at_barrier() {
  // `bar.sync` has only the barrier's number as its operand.
  if (barrier_ == nullptr || barrier_->operands.size() == 1) return false;
  bool any = false;
  for_each_lane(alive_, [&](std::size_t lane) {
    any |= value_of<bool>(at(barrier_->operands.back())[lane]);
  });
  return any;
}

void Warp::pass_barrier(bool any_vote) {
  if (barrier_ == nullptr) return;
  barrier_result_ = any_vote;
  execute(*std::exchange(barrier_, nullptr), alive_);
}

}  // namespace stepcast::emulation::ptx

// A warp: 32 threads, called lanes, whose registers lie side by side.
//
// Each lane has its own next instruction. Those that are furthest behind run together, so lanes
// that diverged at a branch meet again where their paths join.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "tests/emulation/gpu/kernel_launch.h"
#include "tests/emulation/ptx/block_memory.h"
#include "tests/emulation/ptx/kernel.h"

namespace stepcast::emulation::ptx {

/// A `cp.async` that has not been waited for.
struct AsyncCopy {
  std::size_t lane = 0;
  std::uint64_t to = 0;  ///< in shared memory
  std::array<std::byte, 16> data = {};
  std::uint64_t group = 0;  ///< how many groups its lane had committed before
};

class Warp {
 public:
  /// `registers` has `kernel.registers` entries. `number` is the warp's index in its block.
  Warp(const Kernel& kernel, const LaunchShape& shape, std::uint8_t number,
       std::span<Register> registers, BlockMemory& memory);

  void begin_block(const Index& block);
  /// Runs until all lanes have exited or wait at a barrier. Throws Fault.
  void run();
  /// Returns the barrier at which the warp waits, or null if it has exited.
  const Instruction* barrier() const { return barrier_; }
  /// Returns whether a lane has arrived at a `bar.red` with a true predicate.
  bool votes_at_barrier();
  /// Continues after the barrier, whose result is `any_vote`.
  void pass_barrier(bool any_vote);

  // ---- for instructions ----

  Register& at(RegisterId id) { return registers_[id]; }
  Register& operand(const Instruction& instruction, std::size_t index) {
    return at(instruction.operands[index]);
  }
  BlockMemory& memory() { return memory_; }
  std::byte* shared(std::uint64_t address, std::size_t bytes, Access access) {
    return memory_.shared.access(address, bytes, access, number_);
  }
  std::span<std::byte> local_memory(std::size_t lane) {
    return std::span(local_).subspan(lane * kernel_.local_bytes, kernel_.local_bytes);
  }
  bool barrier_result() const { return barrier_result_; }

  std::vector<AsyncCopy> async_copies;
  std::array<std::uint64_t, kLanes> committed_groups = {};

 private:
  /// The lanes that run next, from `position` until they reach `limit`, where other lanes wait.
  struct Path {
    LaneMask lanes = 0;
    std::size_t position = 0, limit = 0;
  };

  Path next_path() const;
  void follow(Path path);
  void move(LaneMask lanes, std::size_t position);
  LaneMask enabled_lanes(const Instruction& instruction, LaneMask lanes);
  LaneMask required_lanes(const Instruction& instruction, LaneMask lanes);
  void execute(const Instruction& instruction, LaneMask lanes);

  const Kernel& kernel_;
  std::uint8_t number_;
  std::span<Register> registers_;
  BlockMemory& memory_;
  std::vector<std::byte> local_;
  LaneMask existing_ = 0;  ///< The last warp of a block may have fewer lanes.
  LaneMask alive_ = 0;
  LaneMask parked_ = 0;  ///< The lanes that wait for others at their next instruction.
  std::array<std::size_t, kLanes> next_ = {};
  const Instruction* barrier_ = nullptr;
  bool barrier_result_ = false;
};

}  // namespace stepcast::emulation::ptx

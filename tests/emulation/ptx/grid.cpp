#include "tests/emulation/ptx/grid.h"

#include <algorithm>
#include <string>
#include <utility>

#include "tests/emulation/gpu/fault.h"
#include "tests/emulation/ptx/warp.h"

namespace stepcast::emulation::ptx {
namespace {

/// Returns storage for the registers of a block. It is kept between launches, since a kernel has
/// thousands of virtual registers. As on a GPU, they begin with stale values.
std::span<Register> register_file(std::size_t registers) {
  static std::vector<Register>& file = *new std::vector<Register>;
  if (file.size() < registers) file.resize(registers);
  return file;
}

class Grid {
 public:
  Grid(const Kernel& kernel, const LaunchShape& shape, std::vector<std::byte> parameters,
       WorkMemory& memory)
      : shape_(shape),
        memory_{GlobalMemory(memory),
                SharedMemory(kernel.static_shared_bytes + shape.dynamic_shared_bytes),
                std::move(parameters)} {
    const std::size_t warps = (shape.threads() + kLanes - 1) / kLanes;
    const std::span<Register> file = register_file(warps * kernel.registers);
    for (std::size_t warp = 0; warp < warps; ++warp)
      warps_.emplace_back(kernel, shape, static_cast<std::uint8_t>(warp),
                          file.subspan(warp * kernel.registers, kernel.registers), memory_);
  }

  /// Runs `count` blocks, and returns their joint footprint. Nothing orders blocks, so no two may
  /// conflict; comparing halves checks all pairs in O(n log n).
  Footprint run_blocks(std::uint64_t first, std::uint64_t count) {
    if (count == 1) return run_block(first);
    const std::uint64_t half = count / 2;
    Footprint footprint = run_blocks(first, half);
    const Footprint others = run_blocks(first + half, count - half);
    if (footprint.conflicts_with(others))
      throw Fault(FaultKind::kRace, "two of the blocks " + std::to_string(first) + " to " +
                                        std::to_string(first + count - 1) +
                                        " race in global memory");
    footprint.merge(others);
    return footprint;
  }

 private:
  Footprint run_block(std::uint64_t number) {
    const Index& grid = shape_.grid;
    const Index block{static_cast<unsigned>(number % grid.x),
                      static_cast<unsigned>(number / grid.x % grid.y),
                      static_cast<unsigned>(number / grid.x / grid.y)};
    memory_.shared.begin_block();
    for (Warp& warp : warps_) warp.begin_block(block);
    while (run_to_barrier()) {
      const bool any_vote = std::any_of(warps_.begin(), warps_.end(),
                                        [](Warp& warp) { return warp.votes_at_barrier(); });
      memory_.shared.pass_barrier();
      for (Warp& warp : warps_) warp.pass_barrier(any_vote);
    }
    return memory_.global.take_footprint();
  }

  /// Returns false if all warps have exited.
  bool run_to_barrier() {
    for (Warp& warp : warps_) warp.run();
    return std::any_of(warps_.begin(), warps_.end(),
                       [](const Warp& warp) { return warp.barrier() != nullptr; });
  }

  LaunchShape shape_;
  BlockMemory memory_;
  std::vector<Warp> warps_;
};

}  // namespace

void run_grid(const Kernel& kernel, const LaunchShape& shape, std::vector<std::byte> parameters,
              WorkMemory& memory) {
  Grid grid(kernel, shape, std::move(parameters), memory);
  memory.footprint().merge(grid.run_blocks(0, shape.blocks()));
}

}  // namespace stepcast::emulation::ptx

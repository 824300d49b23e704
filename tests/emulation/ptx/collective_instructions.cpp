// The instructions in which the lanes of a warp, or the warps of a block, work together.
#include <cstring>
#include <string>

#include "tests/emulation/gpu/fault.h"
#include "tests/emulation/ptx/instruction_set.h"
#include "tests/emulation/ptx/narrow_floats.h"
#include "tests/emulation/ptx/warp.h"

namespace stepcast::emulation::ptx {
namespace {

enum class Shuffle : std::uint8_t { kUp, kDown, kButterfly, kIndex };

/// `shfl.sync d|p, a, b, c, lanes`. Bits 8 to 12 of c divide the warp into segments, and bits 0 to
/// 4 bound the source lane. A lane whose source is out of bounds keeps its value, and its p is
/// false.
template <Shuffle kMode>
void shuffle(Warp& warp, const Instruction& instruction, LaneMask lanes) {
  const Register values = warp.operand(instruction, 1);
  for_each_lane(lanes, [&](std::size_t lane) {
    const auto own = static_cast<int>(lane);
    const int b = value_of<int>(warp.operand(instruction, 2)[lane]) & 31;
    const int c = value_of<int>(warp.operand(instruction, 3)[lane]);
    const int segment_bits = c >> 8 & 31, bound = (own & segment_bits) | (c & 31 & ~segment_bits);
    int source = (own & segment_bits) | (b & ~segment_bits);
    if (kMode == Shuffle::kUp) source = own - b;
    if (kMode == Shuffle::kDown) source = own + b;
    if (kMode == Shuffle::kButterfly) source = own ^ b;
    const bool in_bounds = kMode == Shuffle::kUp ? source >= bound : source <= bound;
    if (in_bounds && (lanes >> source & 1) == 0)
      throw Fault(FaultKind::kDivergence, "a shuffle reads a lane that does not take part");
    warp.operand(instruction, 0)[lane] =
        values[in_bounds ? static_cast<std::size_t>(source) : lane];
    if (instruction.second_result) warp.at(*instruction.second_result)[lane] = bits_of(in_bounds);
  });
}

void fill(Register& result, LaneMask lanes, std::uint64_t value) {
  for_each_lane(lanes, [&](std::size_t lane) { result[lane] = value; });
}

/// `vote.sync.ballot d, predicate, lanes`
void ballot(Warp& warp, const Instruction& instruction, LaneMask lanes) {
  std::uint64_t votes = 0;
  for_each_lane(
      lanes, [&](std::size_t lane) { votes |= (warp.operand(instruction, 1)[lane] & 1) << lane; });
  fill(warp.operand(instruction, 0), lanes, votes);
}

void write_barrier_result(Warp& warp, const Instruction& instruction, LaneMask lanes) {
  fill(warp.operand(instruction, 0), lanes, bits_of(warp.barrier_result()));
}

// ---- tensor cores ----
// A register holds an 8 x 8 tile of 16-bit elements: lane l has those of row l / 4 in the columns
// 2 (l % 4) and 2 (l % 4) + 1 [PTX ISA, Matrix Fragments for mma.m16n8k16].

constexpr std::size_t kTile = 8;
constexpr std::size_t row_of(std::size_t lane) { return lane / 4; }
constexpr std::size_t column_of(std::size_t lane) { return lane % 4 * 2; }

/// `ldmatrix.x4 {d0, d1, d2, d3}, [a]`: lanes 8i to 8i + 7 give the addresses of tile i's rows.
template <bool kTransposes>
void load_matrices(Warp& warp, const Instruction& instruction, LaneMask /*lanes*/) {
  const std::size_t tiles = instruction.operands.size() - 1;
  const Register addresses = warp.operand(instruction, tiles);
  for (std::size_t tile = 0; tile < tiles; ++tile) {
    std::uint16_t elements[kTile][kTile];
    for (std::size_t row = 0; row < kTile; ++row) {
      const auto address = static_cast<std::uint32_t>(
          addresses[tile * kTile + row] + static_cast<std::uint64_t>(instruction.offsets[0]));
      if (address % sizeof elements[row] != 0)
        throw Fault(FaultKind::kInvalidAccess, "a row of a matrix is misaligned");
      std::memcpy(elements[row], warp.shared(address, sizeof elements[row], Access::kRead),
                  sizeof elements[row]);
    }
    const auto element = [&](std::size_t row, std::size_t column) -> std::uint64_t {
      return kTransposes ? elements[column][row] : elements[row][column];
    };
    for (std::size_t lane = 0; lane < kLanes; ++lane)
      warp.operand(instruction, tile)[lane] =
          element(row_of(lane), column_of(lane)) | element(row_of(lane), column_of(lane) + 1) << 16;
  }
}

/// `mma.m16n8k16 {d0..d3}, {a0..a3}, {b0, b1}, {c0..c3}`: D = A B + C with A of 16 x 16 and B of
/// 16 x 8. The tiles of A are in column-major order, and those of B are transposed.
template <float (*kWiden)(std::uint16_t)>
void multiply_accumulate(Warp& warp, const Instruction& instruction, LaneMask /*lanes*/) {
  constexpr std::size_t kD = 0, kA = 4, kB = 8, kC = 10;
  float a[2 * kTile][2 * kTile], b[2 * kTile][kTile], sums[2 * kTile][kTile];
  for (std::size_t lane = 0; lane < kLanes; ++lane)
    for (std::size_t half = 0; half < 2; ++half) {
      const std::size_t row = row_of(lane), column = column_of(lane) + half;
      const auto narrow = [&](std::size_t operand) {
        return kWiden(
            value_of<std::uint16_t>(warp.operand(instruction, operand)[lane] >> 16 * half));
      };
      for (std::size_t tile = 0; tile < 4; ++tile)
        a[tile % 2 * kTile + row][tile / 2 * kTile + column] = narrow(kA + tile);
      for (std::size_t tile = 0; tile < 2; ++tile) {
        b[tile * kTile + column][row] = narrow(kB + tile);
        sums[tile * kTile + row][column] =
            value_of<float>(warp.operand(instruction, kC + 2 * tile + half)[lane]);
      }
    }
  for (std::size_t row = 0; row < 2 * kTile; ++row)
    for (std::size_t k = 0; k < 2 * kTile; ++k)
      for (std::size_t column = 0; column < kTile; ++column)
        sums[row][column] += a[row][k] * b[k][column];
  for (std::size_t i = 0; i < 4; ++i)
    for (std::size_t lane = 0; lane < kLanes; ++lane)
      warp.operand(instruction, kD + i)[lane] =
          bits_of(sums[i / 2 * kTile + row_of(lane)][column_of(lane) + i % 2]);
}

}  // namespace

void add_collective_instructions(InstructionSet& set) {
  set["bar.sync"] = {nullptr, Flow::kBarrier};
  set["bar.red.or.pred"] = {write_barrier_result, Flow::kBarrier};
  set["bar.warp.sync"] = {nullptr, Flow::kNamedLanes};
  set["shfl.sync.up.b32"] = {shuffle<Shuffle::kUp>, Flow::kNamedLanes};
  set["shfl.sync.down.b32"] = {shuffle<Shuffle::kDown>, Flow::kNamedLanes};
  set["shfl.sync.bfly.b32"] = {shuffle<Shuffle::kButterfly>, Flow::kNamedLanes};
  set["shfl.sync.idx.b32"] = {shuffle<Shuffle::kIndex>, Flow::kNamedLanes};
  set["vote.sync.ballot.b32"] = {ballot, Flow::kNamedLanes};
  for (const std::string tiles : {"x1", "x2", "x4"}) {
    const std::string mnemonic = "ldmatrix.sync.aligned.m8n8." + tiles;
    set[mnemonic + ".shared.b16"] = {load_matrices<false>, Flow::kWholeWarp};
    set[mnemonic + ".trans.shared.b16"] = {load_matrices<true>, Flow::kWholeWarp};
  }
  const std::string mma = "mma.sync.aligned.m16n8k16.row.col.f32";
  set[mma + ".f16.f16.f32"] = {multiply_accumulate<from_f16>, Flow::kWholeWarp};
  set[mma + ".bf16.bf16.f32"] = {multiply_accumulate<from_bf16>, Flow::kWholeWarp};
}

}  // namespace stepcast::emulation::ptx

// A kernel of PTX, decoded for the interpreter. PTX is the virtual instruction set that nvcc
// compiles to; the semantics in this folder follow NVIDIA's PTX ISA manual.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace stepcast::emulation::ptx {

inline constexpr int kLanes = 32;

/// A set of the lanes of a warp: bit i stands for lane i.
using LaneMask = std::uint32_t;
inline constexpr LaneMask kAllLanes = 0xffffffff;

/// One register of all lanes. A narrower value is in the low bits, and the others are ignored.
using Register = std::array<std::uint64_t, kLanes>;

/// An index into a warp's registers. Immediate values and addresses of variables have registers
/// too, so that all operands are read alike.
using RegisterId = std::uint32_t;

/// The read-only registers, which come first in this order.
inline constexpr std::array<std::string_view, 14> kSpecialRegisters = {
    "%tid.x",   "%tid.y",   "%tid.z",    "%ntid.x",   "%ntid.y",   "%ntid.z", "%ctaid.x",
    "%ctaid.y", "%ctaid.z", "%nctaid.x", "%nctaid.y", "%nctaid.z", "%laneid", "%clock64"};
inline constexpr RegisterId kThreadIndex = 0, kBlockSize = 3, kBlockIndex = 6, kGridSize = 9,
                            kLaneIndex = 12, kClock = 13;

class Warp;
struct Instruction;

/// How an instruction affects the control flow, and which lanes must execute it together.
enum class Flow : std::uint8_t {
  kPlain,
  kBranch,
  kExit,
  kNamedLanes,  ///< Its last operand is a mask of the lanes that must arrive.
  kWholeWarp,
  kBarrier,  ///< All threads of the block that have not exited must arrive.
};

/// What a mnemonic such as `add.s32` means.
struct Semantics {
  /// Executes the instruction in `lanes`. A barrier's runs once the whole block has arrived.
  void (*execute)(Warp& warp, const Instruction& instruction, LaneMask lanes) = nullptr;
  Flow flow = Flow::kPlain;
};

struct Instruction {
  Semantics semantics;
  /// The operands from left to right. A vector gives several, and `[a+8]` gives the register a.
  std::vector<RegisterId> operands = {};
  std::array<std::int64_t, 2> offsets = {};      ///< byte offsets of the two address operands
  std::optional<RegisterId> second_result = {};  ///< the p of `d|p`
  std::optional<RegisterId> guard = {};          ///< the p of `@p` or `@!p`
  bool guard_is_negated = false;
  std::size_t target = 0;  ///< a branch's destination, as an index into the code
  std::string text = {};   ///< for messages
};

struct Parameter {
  std::size_t offset = 0, bytes = 0;
};

struct Constant {
  RegisterId id = 0;
  std::uint64_t value = 0;
};

struct Kernel {
  std::vector<Instruction> code;
  std::vector<Constant> constants;
  std::size_t registers = kSpecialRegisters.size();
  std::vector<Parameter> parameters;
  std::size_t parameter_bytes = 0;
  std::size_t static_shared_bytes = 0;  ///< Dynamic shared memory begins at this address.
  std::size_t local_bytes = 0;          ///< local memory per thread
  std::optional<std::uint64_t> launch_bound;
};

}  // namespace stepcast::emulation::ptx

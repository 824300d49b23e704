// Loads, stores, atomics and asynchronous copies.
#include <algorithm>
#include <cstring>
#include <string>

#include "tests/emulation/gpu/fault.h"
#include "tests/emulation/ptx/instruction_set.h"
#include "tests/emulation/ptx/warp.h"

namespace stepcast::emulation::ptx {
namespace {

/// The state spaces. A generic address is a global one, or one of another space with the number of
/// that space in its top byte.
enum class Space : std::uint8_t { kGlobal, kShared, kLocal, kParameter, kGeneric };
constexpr int kSpaceShift = 56;

std::byte* within(std::span<std::byte> memory, std::uint64_t address, std::size_t bytes) {
  if (address + bytes <= memory.size()) return memory.data() + address;
  throw Fault(FaultKind::kInvalidAccess,
              "an access to local memory or parameters is out of bounds");
}

/// Checks an access of `bytes`, a power of two, and returns where the data is.
[[gnu::always_inline]] inline std::byte* locate(Warp& warp, std::size_t lane, Space space,
                                                std::uint64_t address, std::size_t bytes,
                                                Access access) {
  if ((address & (bytes - 1)) != 0)
    throw Fault(FaultKind::kInvalidAccess,
                "an access of " + std::to_string(bytes) + " bytes is misaligned");
  if (space == Space::kGeneric) space = static_cast<Space>(address >> kSpaceShift);
  // Addresses in the small spaces may come from 32-bit registers.
  const auto offset = static_cast<std::uint32_t>(address);
  switch (space) {
    case Space::kShared:
      return warp.shared(offset, bytes, access);
    case Space::kLocal:
      return within(warp.local_memory(lane), offset, bytes);
    case Space::kParameter:
      return within(warp.memory().parameters, offset, bytes);
    default:
      return warp.memory().global.access(address, bytes, access);
  }
}

std::uint64_t address_of(Warp& warp, const Instruction& instruction, std::size_t operand,
                         std::size_t lane, std::size_t which_address = 0) {
  return warp.operand(instruction, operand)[lane] +
         static_cast<std::uint64_t>(instruction.offsets[which_address]);
}

/// `ld.v2 {d0, d1}, [a]`
template <Space kSpace, typename T>
void load(Warp& warp, const Instruction& instruction, LaneMask lanes) {
  const std::size_t count = instruction.operands.size() - 1;
  for_each_lane(lanes, [&](std::size_t lane) {
    const std::byte* const from =
        locate(warp, lane, kSpace, address_of(warp, instruction, count, lane), count * sizeof(T),
               Access::kRead);
    for (std::size_t i = 0; i < count; ++i) {
      T value;
      std::memcpy(&value, from + i * sizeof(T), sizeof(T));
      warp.operand(instruction, i)[lane] = bits_of(value);
    }
  });
}

/// `st.v2 [a], {b0, b1}`
template <Space kSpace, typename T>
void store(Warp& warp, const Instruction& instruction, LaneMask lanes) {
  const std::size_t count = instruction.operands.size() - 1;
  for_each_lane(lanes, [&](std::size_t lane) {
    std::byte* const to = locate(warp, lane, kSpace, address_of(warp, instruction, 0, lane),
                                 count * sizeof(T), Access::kWrite);
    for (std::size_t i = 0; i < count; ++i) {
      const T value = value_of<T>(warp.operand(instruction, 1 + i)[lane]);
      std::memcpy(to + i * sizeof(T), &value, sizeof(T));
    }
  });
}

/// `atom.add.u32 old, [a], b`
template <Space kSpace>
void atomic_add(Warp& warp, const Instruction& instruction, LaneMask lanes) {
  for_each_lane(lanes, [&](std::size_t lane) {
    std::uint32_t old = 0;
    std::byte* const at = locate(warp, lane, kSpace, address_of(warp, instruction, 1, lane),
                                 sizeof old, Access::kAtomic);
    std::memcpy(&old, at, sizeof old);
    const std::uint32_t sum = old + value_of<std::uint32_t>(warp.operand(instruction, 2)[lane]);
    std::memcpy(at, &sum, sizeof sum);
    warp.operand(instruction, 0)[lane] = old;
  });
}

/// `cvta` makes an address generic, and `cvta.to` undoes that.
template <Space kSpace>
void toggle_generic(Warp& warp, const Instruction& instruction, LaneMask lanes) {
  constexpr std::uint64_t kTag = static_cast<std::uint64_t>(kSpace) << kSpaceShift;
  for_each_lane(lanes, [&](std::size_t lane) {
    warp.operand(instruction, 0)[lane] = warp.operand(instruction, 1)[lane] ^ kTag;
  });
}

/// `cp.async [to], [from], 16, bytes` reads `bytes` and pads them with zeros. The destination holds
/// NaNs until the wait, so that a use before it shows.
void start_async_copy(Warp& warp, const Instruction& instruction, LaneMask lanes) {
  for_each_lane(lanes, [&](std::size_t lane) {
    AsyncCopy copy{.lane = lane,
                   .to = address_of(warp, instruction, 0, lane),
                   .group = warp.committed_groups[lane]};
    const auto bytes = value_of<std::uint32_t>(warp.at(instruction.operands.back())[lane]);
    if (warp.operand(instruction, 2)[lane] != copy.data.size() || bytes > copy.data.size())
      throw Fault(FaultKind::kNotInterpreted, "an asynchronous copy has other than 16 bytes");
    if (bytes > 0)
      std::memcpy(copy.data.data(),
                  locate(warp, lane, Space::kGlobal, address_of(warp, instruction, 1, lane, 1),
                         copy.data.size(), Access::kRead),
                  bytes);
    std::memset(locate(warp, lane, Space::kShared, copy.to, copy.data.size(), Access::kWrite), 0xff,
                copy.data.size());
    warp.async_copies.push_back(copy);
  });
}

void commit_async_copies(Warp& warp, const Instruction& /*instruction*/, LaneMask lanes) {
  for_each_lane(lanes, [&](std::size_t lane) { ++warp.committed_groups[lane]; });
}

/// `cp.async.wait_group n` completes all committed groups but the latest n.
void wait_for_async_copies(Warp& warp, const Instruction& instruction, LaneMask lanes) {
  const auto is_due = [&](const AsyncCopy& copy) {
    return (lanes >> copy.lane & 1) != 0 &&
           copy.group + warp.operand(instruction, 0)[copy.lane] < warp.committed_groups[copy.lane];
  };
  for (const AsyncCopy& copy : warp.async_copies)
    if (is_due(copy))
      std::copy(copy.data.begin(), copy.data.end(),
                locate(warp, copy.lane, Space::kShared, copy.to, copy.data.size(), Access::kWrite));
  std::erase_if(warp.async_copies, is_due);
}

template <Space kSpace, typename T>
void add_accesses(InstructionSet& set, const std::string& space,
                  std::initializer_list<const char*> types) {
  for (const char* const vector : {"", ".v2", ".v4"})
    for (const char* const type : types) {
      set["ld" + space + vector + type] = {load<kSpace, T>};
      set["st" + space + vector + type] = {store<kSpace, std::make_unsigned_t<T>>};
    }
}

template <Space kSpace>
void add_space(InstructionSet& set, const std::string& space) {
  add_accesses<kSpace, std::uint8_t>(set, space, {".b8", ".u8"});
  add_accesses<kSpace, std::int8_t>(set, space, {".s8"});
  add_accesses<kSpace, std::uint16_t>(set, space, {".b16", ".u16"});
  add_accesses<kSpace, std::int16_t>(set, space, {".s16"});
  add_accesses<kSpace, std::uint32_t>(set, space, {".b32", ".u32", ".f32"});
  add_accesses<kSpace, std::int32_t>(set, space, {".s32"});
  add_accesses<kSpace, std::uint64_t>(set, space, {".b64", ".u64", ".s64", ".f64"});
  set["atom" + space + ".add.u32"] = {atomic_add<kSpace>};
  set["cvta" + space + ".u64"] = set["cvta.to" + space + ".u64"] = {toggle_generic<kSpace>};
}

}  // namespace

void add_memory_instructions(InstructionSet& set) {
  add_space<Space::kGlobal>(set, ".global");
  add_space<Space::kShared>(set, ".shared");
  add_space<Space::kLocal>(set, ".local");
  add_space<Space::kParameter>(set, ".param");
  add_space<Space::kGeneric>(set, "");
  set["cp.async.shared.global"] = {start_async_copy};
  set["cp.async.commit_group"] = {commit_async_copies};
  set["cp.async.wait_group"] = {wait_for_async_copies};
}

}  // namespace stepcast::emulation::ptx

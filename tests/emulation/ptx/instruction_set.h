// The instructions that the interpreter knows, by their full mnemonics. Any other is refused, so a
// modifier is never ignored by accident.
#pragma once

#include <bit>
#include <cstdint>
#include <string>
#include <type_traits>
#include <unordered_map>

#include "tests/emulation/ptx/kernel.h"

namespace stepcast::emulation::ptx {

/// Returns null for an unknown mnemonic.
const Semantics* find_semantics(const std::string& mnemonic);

// ---- for the files that define instructions ----

using InstructionSet = std::unordered_map<std::string, Semantics>;

void add_arithmetic(InstructionSet& set);
void add_memory_instructions(InstructionSet& set);
void add_collective_instructions(InstructionSet& set);

/// Reads a value from the low bits of a register.
template <typename T>
T value_of(std::uint64_t bits) {
  if constexpr (std::is_same_v<T, bool>)
    return (bits & 1) != 0;
  else if constexpr (std::is_same_v<T, float>)
    return std::bit_cast<float>(static_cast<std::uint32_t>(bits));
  else if constexpr (std::is_same_v<T, double>)
    return std::bit_cast<double>(bits);
  else
    return static_cast<T>(bits);
}

/// Signed integers are sign-extended, as a load into a wider register requires.
template <typename T>
std::uint64_t bits_of(T value) {
  if constexpr (std::is_same_v<T, float>)
    return std::bit_cast<std::uint32_t>(value);
  else if constexpr (std::is_same_v<T, double>)
    return std::bit_cast<std::uint64_t>(value);
  else
    return static_cast<std::uint64_t>(static_cast<std::int64_t>(value));
}

/// Calls visit(lane) for the lanes of the mask, in rising order.
template <typename Visit>
void for_each_lane(LaneMask lanes, Visit visit) {
  if (lanes == kAllLanes) {
    // The compiler vectorizes this loop.
    for (std::size_t lane = 0; lane < kLanes; ++lane) visit(lane);
    return;
  }
  for (; lanes != 0; lanes &= lanes - 1) visit(static_cast<std::size_t>(std::countr_zero(lanes)));
}

}  // namespace stepcast::emulation::ptx

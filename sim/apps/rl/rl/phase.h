// The phases of a reinforcement learning (RL) step, in execution order.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

namespace stepcast {

enum RlPhase : std::uint8_t {
  kWeightSync,
  kGeneration,
  kReward,
  kLogProbs,
  kReferencePass,
  kUpdatePass
};
inline constexpr std::array kRlPhases = {kWeightSync, kGeneration,    kReward,
                                         kLogProbs,   kReferencePass, kUpdatePass};

template <typename T>
using ByPhase = std::array<T, kRlPhases.size()>;

inline constexpr ByPhase<std::string_view> kPhaseKeys = {"weight_sync", "generation", "reward",
                                                         "log_probs",   "reference",  "update"};
inline constexpr ByPhase<std::string_view> kPhaseLabels = {
    "weight synchronization",      "generation", "rewards", "log-probabilities",
    "reference log-probabilities", "update"};

}  // namespace stepcast

// Writes Megatron-LM's flags for MoE, latent attention and memory savings.
#pragma once

#include <string>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns Megatron-LM's arguments for MoE and multi-head latent attention (MLA), in command-line
/// order.
std::vector<std::string> megatron_expert_flags(const Scenario& scenario);

/// Returns Megatron-LM's memory-saving flags (precision-aware optimizer, fused loss, CPU offload)
/// for the scenario. It is the inverse of read_megatron_memory().
std::vector<std::string> megatron_memory_flags(const Scenario& scenario);

}  // namespace stepcast

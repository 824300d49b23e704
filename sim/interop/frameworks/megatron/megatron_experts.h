// Reads and writes Megatron-LM's flags for MoE and multi-latent attention (MLA).
#pragma once

#include <string>
#include <vector>

#include "sim/interop/frameworks/flag_list.h"
#include "sim/interop/frameworks/framework_run.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Reads Megatron-LM's MoE flags into `run`, whose other model fields must already be set.
void read_megatron_experts(FlagList& flags, FrameworkRun& run);
/// Reads Megatron-LM's MLA flags into `run`, whose other model fields must already be set.
void read_megatron_latent_attention(FlagList& flags, FrameworkRun& run);

/// Returns Megatron-LM's command-line arguments for MoE and MLA, in order.
std::vector<std::string> megatron_expert_flags(const Scenario& scenario);

}  // namespace stepcast

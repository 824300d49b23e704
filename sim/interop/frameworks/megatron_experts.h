// Reads and writes Megatron-LM's flags for MoE and multi-latent attention (MLA).
#pragma once

#include <string>
#include <vector>

#include "sim/interop/frameworks/flag_list.h"
#include "sim/interop/frameworks/framework_run.h"

namespace stepcast {

/// The rest of the model must have been read.
void read_megatron_experts(FlagList& flags, FrameworkRun& run);
void read_megatron_latent_attention(FlagList& flags, Model& model);

/// Returns the command-line arguments for these features, in order.
std::vector<std::string> megatron_expert_flags(const Model& model, const Plan& plan);

}  // namespace stepcast

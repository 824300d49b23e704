// Flags of Megatron-LM for mixtures of experts and latent attention, and back.
#pragma once

#include <string>
#include <vector>

#include "sim/interop/frameworks/flag_list.h"
#include "sim/interop/frameworks/framework_run.h"

namespace stepcast {

/// The rest of the model must have been read.
void read_megatron_experts(FlagList& flags, FrameworkRun& run);
void read_megatron_latent_attention(FlagList& flags, Model& model);

/// Words of a command, in their order.
std::vector<std::string> megatron_expert_flags(const Model& model, const Plan& plan);

}  // namespace stepcast

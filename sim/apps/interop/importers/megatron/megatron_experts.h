// Reads Megatron-LM's flags for MoE and multi-latent attention (MLA).
#pragma once

#include <array>
#include <string_view>

#include "sim/apps/interop/importers/framework_run.h"
#include "sim/apps/interop/settings/flag_list.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Megatron-LM's names of the MoE token dispatchers, indexed by ExpertPlan::Dispatcher.
inline constexpr std::array<std::string_view, 3> kMegatronDispatchers = {"alltoall", "allgather",
                                                                         "flex"};

struct MoeSwitch {
  const char* flag;
  const char* key;  ///< the option's key in a stack file
  bool StackProfile::*is_on;
};
inline constexpr MoeSwitch kMoeSwitches[] = {
    {"--moe-grouped-gemm", "grouped_gemm", &StackProfile::grouped_gemm},
    {"--moe-permute-fusion", "permute_fusion", &StackProfile::permute_fusion},
    {"--moe-router-fusion", "router_fusion", &StackProfile::router_fusion},
};

/// Reads Megatron-LM's MoE flags into `run`, whose other model fields must already be set.
void read_megatron_experts(FlagList& flags, FrameworkRun& run);
/// Reads Megatron-LM's MLA flags into `run`, whose other model fields must already be set.
void read_megatron_latent_attention(FlagList& flags, FrameworkRun& run);

}  // namespace stepcast

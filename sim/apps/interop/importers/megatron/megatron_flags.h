// Imports a Megatron-LM run from its flags.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "sim/apps/interop/importers/framework_run.h"
#include "sim/apps/interop/importers/megatron/argument_table.h"
#include "sim/apps/interop/importers/megatron/flag_checks.h"
#include "sim/apps/interop/settings/flag_list.h"

namespace stepcast {

/// The values of Megatron-LM's --cp-comm-type, indexed by ContextExchange.
inline constexpr std::string_view kContextTypes[] = {"all_gather", "p2p", "a2a", "a2a+p2p"};

/// Values of --data-parallel-sharding-strategy, by ZeRO stage.
inline constexpr std::string_view kShardingStrategies[] = {"no_shard", "optim", "optim_grads",
                                                           "optim_grads_params"};

/// FP8 scaling recipes, by their --fp8-recipe names.
inline constexpr std::pair<std::string_view, ScaleRecipe> kScaleRecipes[] = {
    {"delayed", ScaleRecipe::kDelayed},
    {"tensorwise", ScaleRecipe::kCurrent},
    {"blockwise", ScaleRecipe::kBlockwise},
    {"mxfp8", ScaleRecipe::kMxfp8},
};

/// Imports a Megatron-LM training job from its launch script, a list of flags, or the argument
/// table in its log ("tensor_model_parallel_size ..... 8"). `variables` are the environment
/// variables that a script uses. Throws Error: kInput with every value that can't be parsed,
/// kUnsupported for unsupported settings that affect the step.
FrameworkRun read_megatron_run(const std::string& text, const std::string& file,
                               const std::map<std::string, std::string>& variables = {});

/// Imports a Megatron-LM training job from `table`, the argument table printed in the log `file`.
/// Throws the same errors as read_megatron_run().
FrameworkRun read_megatron_arguments(ArgumentTable table, const std::string& file,
                                     const std::map<std::string, std::string>& variables);

/// Imports a Megatron-LM training job from flags that are already parsed. Throws like
/// read_megatron_run().
FrameworkRun read_megatron_flags(FlagList& flags);

}  // namespace stepcast

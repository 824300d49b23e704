// Applies the lists of keys/megatron_lm.json to the flags of a Megatron-LM run.
#pragma once

#include <string_view>

#include "sim/interop/importers/framework_run.h"
#include "sim/interop/settings/flag_list.h"

namespace stepcast {

/// Returns whether the flag `name` ("--lr") does not change the imported run.
bool is_harmless_megatron_flag(std::string_view name);

/// Returns whether `flag`, which is one of `flags`, needs no reader: it is harmless, or a log lists
/// it with a value that turns nothing on.
bool has_no_effect(const FlagList& flags, const Flag& flag);

/// Throws Error(kUnsupported) for the flags, program or layer specification of a model or method
/// that cannot be imported. If `has_all_flags` is set, meaning that the command is fully known,
/// also throws Error(kInput) for a program that does not seem to be Megatron-LM's.
void reject_other_runs(FlagList& flags, bool has_all_flags);

/// Adds the flags that no reader has asked for to `run.left_out` or `run.unknown`, unless they have
/// no effect. Call it after all reading.
void report_unread_flags(FlagList& flags, FrameworkRun& run);

}  // namespace stepcast

// Classifies the flags of a Megatron-LM run as harmless, not modeled, unsupported or unknown, using
// the lists in keys/megatron_lm.json.
#pragma once

#include <string_view>

#include "sim/apps/interop/importers/framework_run.h"
#include "sim/apps/interop/settings/flag_list.h"

namespace stepcast {

/// Returns whether the flag `name`, such as "--lr", has no effect on the imported run.
bool is_harmless_megatron_flag(std::string_view name);

/// Returns whether the importer can ignore `flag`, an element of `flags`. It can if the flag is
/// listed as harmless, or if its value enables no feature, as with the default values in a log.
bool has_no_effect(const FlagList& flags, const Flag& flag);

/// Throws Error(kUnsupported) if a flag, the program name or --spec selects a model or training
/// method that cannot be imported. If `has_all_flags` is set, meaning that the command is fully
/// known, also throws Error(kInput) for a program that does not seem to be Megatron-LM's.
void reject_other_runs(FlagList& flags, bool has_all_flags);

/// Reports the flags that the importer never looked up, except those without effect. Flags that are
/// known but not modeled are added to `run.left_out`, and unknown flags to `run.unknown`. Call it
/// after all flags have been read.
void report_unread_flags(FlagList& flags, FrameworkRun& run);

}  // namespace stepcast

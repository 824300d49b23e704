// Determines the vocabulary size of a Megatron-LM run. The flags seldom state it, because
// Megatron-LM takes it from the tokenizer's files.
#pragma once

#include <string>

#include "sim/apps/interop/importers/framework_run.h"
#include "sim/apps/interop/importers/megatron/argument_table.h"
#include "sim/apps/interop/settings/flag_list.h"

namespace stepcast {

/// Returns the value of --tokenizer-type. Without that flag, infers the tokenizer from the training
/// script's name or from --merge-file, and returns "" if neither applies.
std::string tokenizer_of(FlagList& flags);

/// Adds the vocabulary size to `flags`, with a note, unless they state one that applies. The size
/// comes from `logged`, the arguments in the run's log, or else from the shipped model that the
/// tokenizer is named after. `logged` may be null.
void complete_vocabulary(FlagList& flags, const ArgumentTable* logged, const Library& library);

/// Sets `run.model.vocab_size` from the flags, or to the standard size of the tokenizer's type.
/// Records a problem in `flags` if the size is unknown.
void read_vocabulary(FlagList& flags, FrameworkRun& run);

}  // namespace stepcast

// Checks the name of the Python program that a Megatron-LM run launches. A fork's program may build
// layers that its flags do not describe, and an unrelated program may be mistaken for Megatron-LM
// because it also takes --num-layers.
#pragma once

#include "sim/apps/interop/importers/framework_run.h"
#include "sim/apps/interop/settings/flag_list.h"

namespace stepcast {

/// Splits the file or module name `name` at "_", "-" and ".", and returns whether any component
/// matches `words`, a space-separated list in which `*` is a wildcard.
bool has_word_among(const std::string& name, std::string_view words);

/// Returns whether the program's file name contains "bert", ignoring case.
bool runs_bert_program(FlagList& flags);

/// Records an error in `flags` if the training script's name is unrecognized and the command lacks
/// --hidden-size or --num-attention-heads, which Megatron-LM requires. `flags` must hold the
/// complete command line.
void refuse_program_without_sizes(FlagList& flags);

/// If the training script is not one of Megatron-LM's own, checks that its file name is consistent
/// with `run.model`, the model that the flags describe. A clear mismatch is recorded as an error in
/// `flags`, and a possible mismatch is added to `run.unknown`. Also notes in `run.assumed` that the
/// script is assumed to build that model.
void check_megatron_program(FlagList& flags, FrameworkRun& run);

}  // namespace stepcast

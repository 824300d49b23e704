// Generates the Megatron-LM flags and layer specs for models with non-standard layers, such as
// hybrid models, Gemma and Llama 4.
#pragma once

#include <string>
#include <vector>

#include "sim/apps/interop/exporters/job_script.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns the Megatron-LM flags for per-layer patterns (MoE, sliding window, RoPE), Mamba and
/// Gated DeltaNet layers, gated attention and latent MoE. For a model with Mamba layers, these
/// flags also define the pipeline stages.
std::vector<std::string> megatron_layer_flags(const Scenario& scenario);

/// Adds a custom Python layer spec (--spec) to `job` if the model uses post-norms or logit
/// softcapping, for which Megatron-LM has no flags.
void add_megatron_layer_spec(const Model& model, TrainingJob& job);

}  // namespace stepcast

// The Python program of a job that is exported to Hugging Face's Trainer.
#pragma once

#include <string>
#include <string_view>

#include "sim/apps/interop/exporters/job_script.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// The Trainer's default learning rate. The environment variable LR overrides it.
inline constexpr std::string_view kTrainerLearningRate = "5e-5";

/// Returns whether the exported program saves checkpoints and resumes from them. This requires a
/// real dataset. It is not possible with FSDP on CPUs, where the program shards the model itself
/// and the Trainer is unaware of the sharding.
bool trainer_resumes(const Scenario& scenario, const LaunchOptions& options);

/// Returns whether the exported program adds the MoE load-balancing loss. This is the case when an
/// MoE model trains on a real dataset, without LoRA or DPO.
bool trainer_balances_experts(const Scenario& scenario, const LaunchOptions& options);

/// Returns whether the Trainer runs the scenario with FSDP2 rather than with DDP or DeepSpeed.
bool trainer_uses_fsdp(const Scenario& scenario);

/// Returns whether the model's fused layer kernels come from Liger Kernel rather than from
/// torch.compile.
bool has_liger_layers(const Scenario& scenario);

/// Returns whether Liger Kernel provides the layers or the loss.
bool uses_liger(const Scenario& scenario);

/// Returns the model's `attn_implementation`.
std::string trainer_attention(const Scenario& scenario);

/// Returns an entry for TrainingJob::to_set if the program may lack host memory while it loads the
/// model, and "" otherwise.
std::string trainer_loading_remark(const Scenario& scenario, const LaunchOptions& options);

/// Returns the source of train.py, which builds and trains the model and any LoRA adapters. The
/// program reads arguments.json from its own folder, and also config.json if no checkpoint is
/// given. The scenario must pass check_accelerate().
std::string trainer_program(const Scenario& scenario, const LaunchOptions& options);

}  // namespace stepcast

// The Python program of a job that is exported to Hugging Face's Trainer.
#pragma once

#include <string>
#include <string_view>

#include "sim/interop/exporters/job_script.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// The Trainer's default learning rate, which applies unless the user sets LR.
inline constexpr std::string_view kTrainerLearningRate = "5e-5";

/// Returns whether the exported program saves checkpoints and resumes from them. This requires a
/// real data set, and excludes FSDP on CPUs, which the program applies without the Trainer's
/// knowledge.
bool trainer_resumes(const Scenario& scenario, const LaunchOptions& options);

/// Returns whether the program adds the model's load-balancing loss. It does if it trains the
/// routers on a data set with the model's own loss.
bool trainer_balances_experts(const Scenario& scenario, const LaunchOptions& options);

/// Returns whether the Trainer runs the scenario with FSDP2 rather than with DDP or DeepSpeed.
bool trainer_uses_fsdp(const Scenario& scenario);

/// Returns whether the stack's fused kernels are Liger's rather than those of torch.compile.
bool has_liger_layers(const Scenario& scenario);

/// Returns whether Liger Kernel provides the layers or the loss.
bool uses_liger(const Scenario& scenario);

/// Returns the model's `attn_implementation`.
std::string trainer_attention(const Scenario& scenario);

/// Returns train.py, which builds the model and its adapters and trains them. It reads
/// arguments.json and, without a checkpoint, config.json from its own folder. The scenario must
/// pass check_accelerate().
std::string trainer_program(const Scenario& scenario, const LaunchOptions& options);

}  // namespace stepcast

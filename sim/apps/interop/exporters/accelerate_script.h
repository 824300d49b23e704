// Generates the script that runs a scenario with the Hugging Face Trainer, using DDP, FSDP2 or
// DeepSpeed.
#pragma once

#include <string>

#include "sim/apps/interop/exporters/job_script.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Throws Error if the scenario's model, or the checkpoint and dataset in `options`, cannot be
/// exported for the Hugging Face Trainer.
void check_trainer_files(const Scenario& scenario, const LaunchOptions& options);

/// Returns a bash script that runs the scenario with the Hugging Face Trainer. The script writes
/// the model's config.json, the TrainingArguments, a DeepSpeed configuration if the scenario uses
/// DeepSpeed, and a program that trains. Throws Error(kUnsupported)
/// listing every field that the Trainer cannot run.
std::string accelerate_script(const Scenario& scenario, const LaunchOptions& options = {});

}  // namespace stepcast

#include "sim/apps/interop/exporters/node_setup.h"

#include "sim/apps/interop/exporters/trainer_program.h"
#include "sim/frameworks/accelerate_rules.h"
#include "sim/frameworks/framework_check.h"

namespace stepcast {
namespace {

bool needs_rocm(const Scenario& scenario) {
  return scenario.topology.device.generation.starts_with("cdna");
}

void add_megatron_packages(std::vector<PythonPackage>& packages, const Model& model) {
  packages.push_back({"transformer_engine", "transformer-engine[pytorch]", true});
  if (model.mamba.is_used())
    packages.insert(packages.end(),
                    {{"mamba_ssm", "mamba-ssm"}, {"causal_conv1d", "causal-conv1d"}});
  if (model.delta_rule.is_used()) packages.push_back({"fla", "flash-linear-attention"});
}

void add_trainer_packages(std::vector<PythonPackage>& packages, const Scenario& scenario) {
  const Training& training = scenario.training;
  const auto add_if = [&](bool condition, PythonPackage package) {
    if (condition) packages.push_back(package);
  };
  packages.push_back({"transformers", "transformers==5.17.*"});
  packages.push_back({"accelerate", "accelerate==1.13.*"});
  add_if(training.adapters != nullptr, {"peft", "peft"});
  add_if(!scenario.traits.fsdp2, {"deepspeed", "deepspeed==0.19.*"});
  add_if(
      base_weights_of(training) != BaseWeights::kUnquantized || training.optimizer == "adam_8bit",
      {"bitsandbytes", "bitsandbytes"});
  add_if(uses_liger(scenario), {"liger_kernel", "liger-kernel"});
  add_if(trainer_attention(scenario) == "flash_attention_2", {"flash_attn", "flash-attn"});
}

/// Returns the name of the container image. `separator` goes between the registry and the image
/// path: '/' for Docker, '#' for Pyxis.
std::string container_image(const Scenario& scenario, Framework framework, char separator) {
  if (!needs_rocm(scenario)) return std::string("nvcr.io") + separator + "nvidia/pytorch:26.06-py3";
  return framework == Framework::kMegatron ? "rocm/megatron-lm" : "rocm/pytorch";
}

std::string container_command(const Scenario& scenario, Framework framework) {
  return std::string("docker run -it ") +
         (needs_rocm(scenario) ? "--device /dev/kfd --device /dev/dri --group-add video"
                               : "--gpus all") +
         " --ipc host --network host -v \"$PWD:$PWD\" -w \"$PWD\" " +
         container_image(scenario, framework, '/');
}

/// Returns the commands that get the version of the framework that `job` is written for.
std::vector<std::string> checkout_commands(const Scenario& scenario, const TrainingJob& job) {
  // Pin torchtitan's main branch to its last commit on the date that stepcast displays for this
  // version (name_of(TitanVersion::kMain)).
  if (job.framework == Framework::kTorchtitan && job.uses_main_branch)
    return {"git clone https://github.com/pytorch/torchtitan && cd torchtitan",
            "git checkout 87eca1ac050e88143bbd61e0f123ed976c4e67c9"};
  if (job.framework == Framework::kTorchtitan)
    return {"git clone --branch v0.2.2 https://github.com/pytorch/torchtitan && cd torchtitan"};
  if (job.framework != Framework::kMegatron) return {};
  // Clone AMD's fork without a tag, because no tag of the fork is known to match this Megatron-LM
  // release.
  if (needs_rocm(scenario))
    return {
        "git clone https://github.com/ROCm/Megatron-LM && cd Megatron-LM  # at the version above"};
  return {
      "git clone --branch core_v0.19.0 https://github.com/NVIDIA/Megatron-LM && cd Megatron-LM"};
}

/// Returns the shell commands that set CONTAINER_IMAGE for Pyxis. If the command `pip` is not
/// empty, they run it inside `image` and save the result as the image to use.
std::vector<std::string> pyxis_commands(const std::string& image, const std::string& pip) {
  if (pip.empty()) return {"export CONTAINER_IMAGE=" + image};
  return {"export CONTAINER_IMAGE=$PWD/job.sqsh",
          "srun --container-image=" + image + " --container-save=\"$CONTAINER_IMAGE\" \\",
          "  --container-writable --container-remap-root --container-mounts=\"$PWD:$PWD\" \\",
          "  --container-workdir=\"$PWD\" " + pip};
}

std::string pip_command(const Scenario& scenario, Framework framework) {
  std::string words;
  for (const PythonPackage& package : required_packages(scenario, framework)) {
    if (package.is_in_container && !runs_on_cpus(scenario)) continue;
    // Skip torchtitan here, because "-e ." below installs it from its checkout.
    if (package.module != "torchtitan") words += " '" + std::string(package.requirement) + "'";
  }
  if (framework == Framework::kTorchtitan) words += " -e .";
  return words.empty() ? "" : "pip install" + words;
}

}  // namespace

std::vector<PythonPackage> required_packages(const Scenario& scenario, Framework framework) {
  std::vector<PythonPackage> packages = {{"torch", "torch", true}};
  if (framework == Framework::kMegatron) add_megatron_packages(packages, scenario.model);
  if (framework == Framework::kTorchtitan) packages.push_back({"torchtitan", "torchtitan"});
  if (framework == Framework::kAccelerate) add_trainer_packages(packages, scenario);
  return packages;
}

std::vector<std::string> node_setup(const Scenario& scenario, const TrainingJob& job,
                                    Launcher launcher) {
  const Framework framework = job.framework;
  const bool has_container = !runs_on_cpus(scenario);
  const bool uses_pyxis = has_container && launcher == Launcher::kSlurm;
  std::string title = uses_pyxis ? "To set up a Pyxis container" : "To set up a node";
  if (has_container) {
    title += needs_rocm(scenario) ? " with the ROCm builds of PyTorch" : " with PyTorch";
    if (framework == Framework::kMegatron) title += " and Transformer Engine";
  }
  std::vector<std::string> commands = checkout_commands(scenario, job);
  const std::string pip = pip_command(scenario, framework);
  if (uses_pyxis) {
    for (std::string& command : pyxis_commands(container_image(scenario, framework, '#'), pip))
      commands.push_back(std::move(command));
  } else {
    if (has_container) commands.insert(commands.begin(), container_command(scenario, framework));
    if (!pip.empty()) commands.push_back(pip);
  }
  std::vector<std::string> lines = {title + ":"};
  for (const std::string& command : commands) lines.push_back("  " + command);
  if (uses_pyxis)
    lines.insert(
        lines.end(),
        {"The container sees this folder, and those in CONTAINER_MOUNTS, such as /data:/data.",
         "Without CONTAINER_IMAGE, the job runs in the environment of sbatch."});
  return lines;
}

}  // namespace stepcast

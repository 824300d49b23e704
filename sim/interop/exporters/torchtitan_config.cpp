#include "sim/interop/exporters/torchtitan_config.h"

#include "sim/base/plain_text.h"
#include "sim/base/words.h"
#include "sim/interop/exporters/read_back.h"
#include "sim/interop/exporters/torchtitan_flavor.h"
#include "sim/interop/exporters/torchtitan_settings.h"

namespace stepcast {
namespace {

/// Returns the part of the job that does not depend on the configuration style. The tokenizer of
/// torchtitan's tests serves every model, because the flavor sets the size of the vocabulary.
TrainingJob titan_job(const Scenario& scenario, TitanVersion version,
                      const LaunchOptions& options) {
  raise_if_not_exportable(scenario, check_torchtitan(scenario, scenario.plan, version));
  check_titan_files(scenario, version, options);
  return {.framework = Framework::kTorchtitan,
          .comments = {what_is_trained(options) + " under " + std::string(name_of(version)) +
                       ", from the root of its checkout."},
          .environment = {"PYTORCH_ALLOC_CONF=expandable_segments:True"}};
}

/// Makes the release read `config_file`, after a module that adds the sizes and data that it lacks.
void add_release_command(TrainingJob& job, const Scenario& scenario, const LaunchOptions& options,
                         const std::string& config_file) {
  job.arguments = {"-m torchtitan.train --job.config_file " + config_file};
  if (!options.checkpoint.empty())
    job.arguments.push_back("--model.hf_assets_path " + shell_word(options.checkpoint));
  std::string module = custom_titan_flavor(scenario, TitanVersion::kRelease);
  if (!options.dataset.empty())
    module +=
        "from datasets import load_dataset\nfrom torchtitan.hf_datasets.text_datasets import "
        "DATASETS\n\n"
        "DATASETS[\"c4_test\"].loader = lambda _: load_dataset(\"json\", split=\"train\", "
        "data_files=" +
        python_string(options.dataset) + ")\n";
  if (module.empty()) return;
  job.files.push_back({"stepcast_flavor.py", module});
  job.arguments.emplace_back("--experimental.custom_import stepcast_flavor");
}

/// Returns the statements that give the main branch the user's tokenizer and data.
std::string python_files_of_user(const LaunchOptions& options) {
  std::string text;
  if (!options.checkpoint.empty())
    text += "    config.hf_assets_path = " + python_string(options.checkpoint) + "\n";
  if (!options.dataset.empty())
    text += "    DATASETS[\"c4_test\"].source.load_dataset_kwargs[\"data_files\"] = " +
            python_string(options.dataset) + "\n";
  return text;
}

/// Returns the arguments of model_registry() in Python.
std::string model_registry_arguments(const Scenario& scenario, const TitanModel& model) {
  std::string text = "\"" + std::string(model.flavor) + "\"";
  const bool is_quantized = scenario.training.precision == Dtype::kFp8;
  // Of DeepEP's two dispatchers, only HybridEP pads the tokens for quantized experts.
  if (scenario.plan.experts.dispatcher == ExpertPlan::Dispatcher::kByNode)
    text += is_quantized ? ", moe_comm_backend=\"hybridep\"" : ", moe_comm_backend=\"deepep\"";
  if (!is_quantized) return text;
  const std::string compiled =
      std::string("model_compile_enabled=") + (scenario.traits.fused_norm ? "True" : "False");
  text += ", converters=[\n        quantization.MXFP8LinearConverter.Config(" + compiled +
          ", fqns=[\"attention\", \"feed_forward\", \"shared_experts\"]),\n";
  // The quantization kernel of SM 10.0 needs a multiple of 128 tokens for each expert.
  if (scenario.model.experts.are_used())
    text += "        quantization.MXFP8GroupedExpertsConverter.Config(" + compiled +
            ", pad_multiple=128),\n";
  return text + "    ]";
}

/// Returns Python statements that assign the settings which are plain attributes on the main
/// branch.
std::string python_assignments(const std::vector<TitanSetting>& settings) {
  std::string text;
  for (const TitanSetting& setting : settings) {
    if (is_one_of(setting.table, {"model", "activation_checkpoint"}) ||
        setting.table.starts_with("quantize") || setting.key == "expert_parallel_comm_backend")
      continue;
    text += "    config." + setting.table + "." + setting.key + " = ";
    if (setting.value == "true" || setting.value == "false")
      text += setting.value == "true" ? "True" : "False";
    else
      for (const char letter : setting.value)
        text += letter == '\n' ? "\n    " : std::string(1, letter);
    text += "\n";
  }
  return text;
}

std::string titan_python_module(const Scenario& scenario, const LaunchOptions& options) {
  const TitanModel model = find_titan_model(scenario.model, TitanVersion::kMain).value();
  const Recompute recompute = scenario.plan.recompute;
  std::string checkpointing = "None";
  if (recompute == Recompute::kFull) checkpointing = "activation_checkpoint.FullAC.Config()";
  if (recompute == Recompute::kByOperator)
    checkpointing = "activation_checkpoint.SelectiveAC.Config()";
  std::string loss = "loss.CrossEntropyLoss.Config(global_vocab_size=" +
                     std::to_string(scenario.model.vocab_size) + ")";
  if (scenario.training.loss == Loss::kChunked)
    loss = "loss.ChunkedLossWrapper.Config(loss_fn=" + loss + ")";
  const bool quantized = scenario.training.precision == Dtype::kFp8;
  return std::string("from torchtitan.components import data, loss, optimizer") +
         (quantized ? ", quantization" : "") +
         "\nfrom torchtitan.distributed import activation_checkpoint\n"
         "from torchtitan.hf_datasets.text_datasets import DATASETS\n"
         "from torchtitan.models." +
         std::string(model.name) +
         " import model_registry\n"
         "from torchtitan.trainer import Trainer\n" +
         custom_titan_flavor(scenario, TitanVersion::kMain) +
         "\n\ndef job() -> Trainer.Config:\n"
         "    config = Trainer.Config()\n"
         "    config.model_spec = model_registry(" +
         model_registry_arguments(scenario, model) + ")\n    config.loss = " + loss +
         "\n    config.activation_checkpoint = " + checkpointing +
         "\n    config.dataloader = data.GrainDataLoader.Config(\n"
         "        dataset=data.ConcatThenSplitPackingConfig(dataset=DATASETS[\"c4_test\"]))\n"
         "    config.optimizer = optimizer.default_adamw(lr=1e-4)\n" +
         python_assignments(torchtitan_settings(scenario, TitanVersion::kMain, options)) +
         python_files_of_user(options) + "    return config\n";
}

}  // namespace

void check_titan_files(const Scenario& scenario, TitanVersion version,
                       const LaunchOptions& options) {
  require_tokenizer(options);
  if (!options.dataset.empty() && !is_listed(options.dataset, "*.json *.jsonl"))
    throw Error(
        ErrorKind::kUnsupported,
        "--dataset " + options.dataset +
            ": torchtitan is exported for a .json or .jsonl file whose records have a \"text\"");
  if (!options.checkpoint.empty() && !custom_titan_flavor(scenario, version).empty())
    throw Error(ErrorKind::kUnsupported,
                "--checkpoint " + options.checkpoint +
                    ": torchtitan has no flavor of this model, and stepcast does not know the "
                    "constants of its norms and RoPE; use the stack transformers");
}

std::string torchtitan_config(const Scenario& scenario) {
  TrainingJob job = titan_job(scenario, TitanVersion::kRelease, {});
  add_release_command(job, scenario, {}, "THIS_FILE");
  return job_as_comment(scenario, job) +
         torchtitan_toml(torchtitan_settings(scenario, TitanVersion::kRelease, {}));
}

std::string torchtitan_script(const Scenario& scenario, TitanVersion version,
                              const LaunchOptions& options) {
  TrainingJob job = titan_job(scenario, version, options);
  if (version == TitanVersion::kRelease) {
    job.files = {
        {"job.toml", torchtitan_toml(torchtitan_settings(scenario, version, options)).substr(1)}};
    add_release_command(job, scenario, options, "\"$RUN_DIR/job.toml\"");
  } else {
    job.files = {{"stepcast_job.py", titan_python_module(scenario, options)}};
    job.arguments = {"-m torchtitan.train --module stepcast_job --config job"};
  }
  return job_script(scenario, job, options.launcher);
}

}  // namespace stepcast

#include "sim/apps/interop/exporters/trainer_program.h"

#include <algorithm>
#include <vector>

#include "sim/apps/interop/exporters/python_parts.h"
#include "sim/apps/interop/exporters/real_run.h"
#include "sim/apps/interop/exporters/trainer_data.h"
#include "sim/apps/interop/exporters/trainer_images.h"
#include "sim/base/quantity_text.h"
#include "sim/frameworks/accelerate_rules.h"
#include "sim/frameworks/framework_check.h"
#include "sim/model/composition.h"
#include "sim/model/vision_tower.h"
#include "sim/plan/adapted_model.h"
#include "sim/plan/fields/fields.h"
#include "sim/plan/job_kernels.h"
#include "sim/plan/microbatches.h"
#include "sim/plan/objective.h"

namespace stepcast {
namespace {

bool is_quantized(const Training& training) {
  return base_weights_of(training) != BaseWeights::kUnquantized;
}

bool trainer_uses_ulysses(const Scenario& scenario) {
  return scenario.plan.cp > 1 && !scenario.traits.fsdp2;
}

/// Returns the arguments of Accelerate's ParallelismConfig, or "" if the plan needs none.
std::string parallelism_arguments(const Scenario& scenario) {
  const Plan& plan = scenario.plan;
  const std::int64_t groups = plan.dp * plan.cp / plan.sharers();
  const std::string sizes = "dp_replicate_size=" + std::to_string(groups) +
                            ", dp_shard_size=" + std::to_string(plan.dp / groups);
  if (plan.cp == 1) return trainer_uses_fsdp(scenario) && groups > 1 ? sizes : "";
  if (trainer_uses_ulysses(scenario))
    return sizes + ", sp_size=" + std::to_string(plan.cp) +
           ",\n    sp_handler=accelerate.utils.DeepSpeedSequenceParallelConfig("
           "sp_attn_implementation=" +
           python_string(trainer_attention(scenario)) + ")";
  return sizes + ", cp_size=" + std::to_string(plan.cp) +
         ",\n    cp_handler=accelerate.utils.TorchContextParallelConfig(cp_comm_strategy=" +
         python_string(plan.cp_exchange == ContextExchange::kRing ? "alltoall" : "allgather") + ")";
}

std::string torch_dtype(Dtype precision) {
  if (size_of(precision) == 4) return "torch.float32";
  return precision == Dtype::kBf16 ? "torch.bfloat16" : "torch.float16";
}

std::string program_start(const Scenario& scenario, const LaunchOptions& options) {
  const Plan& plan = scenario.plan;
  std::string text;
  for (const char* module : {"copy", "json", "math", "os", "random", "re", "time"})
    text.append("import ").append(module).append("\n");
  text += "from pathlib import Path\nfrom typing import Any\n\n";
  if (plan.dp == 1 && scenario.traits.fsdp2 && (plan.zero_stage == 0 || runs_on_cpus(scenario)))
    text += python_part("trainer:single_process");
  const std::string parallelism = parallelism_arguments(scenario);
  if (!parallelism.empty()) text += "import accelerate\n";
  if (!scenario.traits.fsdp2 && is_dpo(scenario.training)) text += "import deepspeed\n";
  if (plan.replicas.offload_activations) text += "import trl.models\n";
  if (scenario.training.adapters) text += "import peft\n";
  text +=
      "import torch\nimport transformers\nfrom transformers import Trainer\n\nHERE = "
      "Path(__file__).parent\nAutoModel = transformers." +
      std::string(embeds_images(scenario.model) ? "AutoModelForImageTextToText\n"
                                                : "AutoModelForCausalLM\n");
  text += options.checkpoint.empty()
              ? "config = transformers.AutoConfig.from_pretrained(HERE)\n"
              : "CHECKPOINT = " + python_string(options.checkpoint) +
                    "\nconfig = transformers.AutoConfig.from_pretrained(CHECKPOINT)\n";
  text +=
      "config.get_text_config().use_cache = False\nsettings = json.loads((HERE / "
      "\"arguments.json\").read_text())\n";
  if (!scenario.traits.fsdp2) text += "settings[\"deepspeed\"] = str(HERE / \"deepspeed.json\")\n";
  if (!parallelism.empty())
    text +=
        "settings[\"parallelism_config\"] = accelerate.ParallelismConfig(" + parallelism + ")\n";
  if (!options.dataset.empty())
    text += "settings[\"learning_rate\"] = float(os.environ.get(\"LR\", " +
            std::string(kTrainerLearningRate) + "))\n";
  if (trainer_resumes(scenario, options))
    text += "settings[\"save_steps\"] = int(os.environ.get(\"SAVE_INTERVAL\", " +
            std::to_string(save_interval(scenario, options)) + "))\n";
  text += options.dataset.empty() ? "output = str(HERE / \"output\")\n"
                                  : python_part("trainer:output_folder");
  return text + "arguments = transformers.TrainingArguments(output_dir=output, **settings)\n";
}

std::string bitsandbytes_config(const Scenario& scenario) {
  const BaseWeights weights = base_weights_of(scenario.training);
  if (weights == BaseWeights::kInt8) return "transformers.BitsAndBytesConfig(load_in_8bit=True)";
  const std::string dtype = torch_dtype(scenario.training.precision);
  // FSDP and ZeRO-3 shard only floating-point tensors, so set bnb_4bit_quant_storage to pack the
  // 4-bit weights into such tensors.
  return "transformers.BitsAndBytesConfig(\n    load_in_4bit=True, bnb_4bit_quant_type=\"nf4\", "
         "bnb_4bit_use_double_quant=" +
         std::string(weights == BaseWeights::kNf4Double ? "True" : "False") +
         ",\n    bnb_4bit_compute_dtype=" +
         (scenario.traits.fp32_dequantization ? "torch.float32" : dtype) +
         (scenario.plan.zero_stage == 3 ? ", bnb_4bit_quant_storage=" + dtype : "") + ")";
}

std::string lora_config(const Scenario& scenario) {
  const Adapters& adapters = *scenario.training.adapters;
  std::vector<std::string> saved, modules, parameters;
  // The names of these modules differ between families, and PEFT ignores a name that it cannot
  // find.
  for (const std::string& module : adapters.also_trained)
    saved.emplace_back(module == "head" ? "model.get_output_embeddings()"
                                        : "model.get_input_embeddings()");
  for (const std::string& target : adapters.targets)
    (target.starts_with("experts.") ? parameters : modules).push_back(target);
  const bool adapts_all = std::ranges::count(modules, "all_linear") > 0;
  std::string excluded = frozen_tower_pattern(scenario.training);
  // Exclude MoE routers from "all-linear". Some routers derive from nn.Linear but return a tuple,
  // which a LoRA adapter cannot handle.
  if (adapts_all && text_model_of(scenario.model).experts.are_used())
    excluded += (excluded.empty() ? "" : "|") + std::string(R"(.*\.router)");
  const double alpha = adapters.alpha > 0 ? adapters.alpha : static_cast<double>(adapters.rank);
  return "peft.LoraConfig(\n    task_type=\"CAUSAL_LM\", r=" + std::to_string(adapters.rank) +
         ", lora_alpha=" + number_text(alpha, 9) +
         ", lora_dropout=" + number_text(adapters.dropout, 9) + ",\n    target_modules=" +
         (adapts_all        ? "\"all-linear\""
          : modules.empty() ? "[]"
                            : json_list(modules, true)) +
         (parameters.empty() ? "" : ", target_parameters=" + json_list(parameters, true)) +
         (excluded.empty() ? "" : ", exclude_modules=" + python_string(excluded)) +
         (saved.empty() ? ""
                        : ",\n    modules_to_save=[name for name, module in model.named_modules() "
                          "if module in " +
                              json_list(saved) + "]") +
         ")";
}

/// Returns the size of the whole model at `bytes_per_weight`.
Bytes unsharded_size(const Scenario& scenario, double bytes_per_weight) {
  return Bytes(static_cast<std::int64_t>(
      static_cast<double>(count_parameters(scenario.model).total) * bytes_per_weight));
}

/// Returns whether a whole model in each rank's host memory is too large, or too slow to initialize
/// on one thread. DeepSpeed's ZeRO-3 shards a model while it is built.
bool is_large_for_host(const Scenario& scenario) {
  constexpr std::int64_t kSlowToInitialize = 10'000'000'000;
  if (runs_on_cpus(scenario) || (!scenario.traits.fsdp2 && scenario.plan.zero_stage == 3))
    return false;
  const Bytes memory = scenario.topology.node.host_memory;
  const std::int64_t parameters = count_parameters(scenario.model).total;
  return parameters > kSlowToInitialize ||
         (memory > Bytes(0) &&
          4 * parameters * gpus_of_hosts(scenario).front() > memory.value() / 2);
}

/// Returns whether only the first rank reads the checkpoint. That matters if the weights are cast
/// to fp32; otherwise the ranks of a host share the pages of the mapped files.
bool loads_on_first_rank(const Scenario& scenario, const LaunchOptions& options) {
  return !options.checkpoint.empty() && trainer_uses_fsdp(scenario) &&
         scenario.plan.world_size() > 1 && !scenario.training.adapters &&
         scenario.training.formats.master_weights && is_large_for_host(scenario);
}

/// The bytes per weight of a 4-bit model, with its scales and its embeddings in 16 bits.
constexpr double kBytesPerQuantizedWeight = 0.6;

/// Returns whether the quantized model exceeds the GPU, to which Transformers would load all of it
/// before FSDP shards it.
bool quantizes_on_host(const Scenario& scenario) {
  return is_quantized(scenario.training) && trainer_uses_fsdp(scenario) &&
         unsharded_size(scenario, kBytesPerQuantizedWeight) >
             scenario.topology.device.memory_capacity;
}

/// Returns the source of the Python function new_model(), which builds or loads the model without
/// LoRA adapters.
std::string program_new_model(const Scenario& scenario, const LaunchOptions& options) {
  const bool has_checkpoint = !options.checkpoint.empty();
  const bool loads_once = loads_on_first_rank(scenario, options);
  const std::string random = is_large_for_host(scenario) ? "pooled_model" : "random_model";
  std::string text;
  if (!has_checkpoint || loads_once) text = python_part("trainer:" + random);
  if (loads_once) text += python_part("trainer:loading_once");
  text +=
      "\n\ndef new_model(dtype: torch.dtype) -> transformers.PreTrainedModel:\n"
      "    options = {\"attn_implementation\": \"" +
      trainer_attention(scenario) + "\", \"dtype\": dtype}\n";
  const bool is_sonic = scenario.traits.expert_kernel == ExpertKernel::kSonic;
  if (text_model_of(scenario.model).experts.are_used() &&
      (is_sonic || !scenario.stack.grouped_gemm))
    text += "    options[\"experts_implementation\"] = " +
            python_string(is_sonic ? "sonicmoe" : "eager") + "\n";
  const bool quantizes = is_quantized(scenario.training);
  if (loads_once) return text + "    return load_once(options)\n\n\n";
  if (!quantizes && !has_checkpoint) return text + "    return " + random + "(options)\n\n\n";
  if (!has_checkpoint)
    text += python_part("trainer:saved_random_weights", {{"__RANDOM_MODEL__", random}});
  if (quantizes) text += "    options[\"quantization_config\"] = quantization\n";
  if (quantizes_on_host(scenario)) text += "    options[\"device_map\"] = \"cpu\"\n";
  return text + "    return AutoModel.from_pretrained(" +
         (has_checkpoint ? "CHECKPOINT" : "weights") + ", config=config, **options)\n\n\n" +
         (quantizes ? "quantization = " + bitsandbytes_config(scenario) + "\n" : "");
}

std::string loaded_dtype(const Training& training) {
  if (training.adapters) return torch_dtype(training.precision);
  return torch_dtype(training.formats.master_weights ? Dtype::kFp32 : Dtype::kBf16);
}

std::string program_model(const Scenario& scenario) {
  const Training& training = scenario.training;
  std::string text = "model = new_model(" + loaded_dtype(training) + ")\n";
  if (const std::string frozen = frozen_tower_pattern(training); !frozen.empty())
    text += "for name, weight in model.named_parameters():\n    if re.fullmatch(" +
            python_string(frozen) + ", name):\n        weight.requires_grad = False\n";
  if (training.adapters) {
    if (training.adapters->upcast_frozen)
      text +=
          "model = peft.prepare_model_for_kbit_training(model, use_gradient_checkpointing=False)\n";
    text +=
        "lora = " + lora_config(scenario) + "\nmodel = peft.get_peft_model(model, lora" +
        (traits_for(training, scenario.traits).fp32_weights ? ""
                                                            : ", autocast_adapter_dtype=False") +
        ")\n";
  }
  return text + python_part("trainer:parameter_check",
                            {{"__PARAMETERS__",
                              std::to_string(trainable_parameters(scenario.model, training))}});
}

bool fsdp_reduces_in_fp32(const Scenario& scenario) {
  const Traits traits = traits_for(scenario.training, scenario.traits);
  return traits.fp32_grad_reduce && (!traits.fsdp_reduces_in_16_bits ||
                                     scenario.training.formats.gradients == StateDtype::kFp32);
}

/// Returns the source of the Python function shard(), which applies FSDP2 to a model in the same
/// way as Accelerate.
std::string program_shard(const Scenario& scenario) {
  const Training& training = scenario.training;
  const std::string dtype = torch_dtype(training.precision);
  return python_part(
             "trainer:shard",
             {{"__DTYPE__", dtype},
              {"__REDUCE_DTYPE__", fsdp_reduces_in_fp32(scenario) ? "torch.float32" : dtype},
              {"__RESHARD__", scenario.plan.replicas.reshard_after_forward ? "True" : "False"}}) +
         "\n\n";
}

bool is_sharded(const Scenario& scenario) {
  return trainer_uses_fsdp(scenario) && scenario.plan.world_size() > 1;
}
bool has_frozen_copy(const Training& training) {
  return is_dpo(training) && dpo_reference(training) == DpoReference::kCopy;
}

bool chunks_loss_itself(const Scenario& scenario) {
  return scenario.training.loss == Loss::kChunkedNll ||
         (scenario.training.loss == Loss::kChunked && !uses_liger(scenario));
}

/// Returns Python code that defines reference_margins() for DPO. That function gives the reference
/// model's log-probability of each chosen answer minus that of the rejected answer.
std::string program_reference(const Scenario& scenario) {
  constexpr const char* kHead =
      "\n\ndef reference_margins(policy: torch.nn.Module, inputs: dict[str, torch.Tensor]):\n";
  const Training& training = scenario.training;
  std::string placement =
      is_sharded(scenario) ? "shard(frozen)\n" : "frozen.to(arguments.device)\n";
  if (!scenario.traits.fsdp2 && scenario.plan.zero_stage == 3)
    placement = python_part("trainer:frozen_engine");
  if (chunks_loss_itself(scenario)) placement.insert(0, "chunk_loss(frozen)\n");
  if (has_frozen_copy(training))
    return "\n\nfrozen = new_model(" +
           (scenario.traits.trl_dpo ? loaded_dtype(training) : torch_dtype(training.precision)) +
           ").eval().requires_grad_(False)\n" + placement + kHead +
           "    with trainer.accelerator.autocast():\n        return margins(frozen, inputs)\n";
  if (dpo_reference(training) == DpoReference::kAdaptersOff)
    return kHead +
           std::string(
               "    with model.disable_adapter():\n        return margins(policy, inputs)\n");
  return kHead + std::string("    return 0.0  # stands for the precomputed margins\n");
}

/// Returns Python code that defines a Trainer subclass with the same loss as TRL's DPOTrainer.
std::string program_dpo(const Scenario& scenario) {
  return python_part("trainer:margins") +
         python_part(chunks_loss_itself(scenario) ? "trainer:chunked_margins"
                                                  : "trainer:plain_margins") +
         program_reference(scenario) +
         python_part("trainer:dpo_trainer",
                     {{"__BETA__", number_text(scenario.training.objective->beta, 9)}});
}

/// Returns the Python statements that finish setting up FSDP in the exported training script.
std::string program_fsdp(const Scenario& scenario) {
  const Training& training = scenario.training;
  if (runs_on_cpus(scenario))
    return std::string(
               "shard(model)  # Accelerate has no FSDP on CPUs.\ntrainer.accelerator.prepare_model "
               "= lambda model, **_: model\n") +
           (scenario.plan.replicas.defer_grad_sync.value_or(scenario.traits.defer_grad_sync)
                ? "model.register_forward_pre_hook(lambda *_: "
                  "model.set_requires_gradient_sync(trainer.accelerator.sync_gradients))\n"
                : "");
  // Let FSDP wrap only the layer classes that the model actually contains. A text model's
  // _no_split_modules may also list vision tower classes, which Accelerate would fail to find.
  std::string text = python_part("trainer:fsdp_layers");
  // An fp32 gradient reduction needs an explicit policy, since Accelerate would use 16 bits.
  if (size_of(training.precision) != 2 || !fsdp_reduces_in_fp32(scenario)) return text;
  return text + "plugin.mixed_precision_policy = torch.distributed.fsdp.MixedPrecisionPolicy(" +
         torch_dtype(training.precision) + ", torch.float32)\n";
}

std::string program_training(const Scenario& scenario, const LaunchOptions& options) {
  if (!trainer_resumes(scenario, options)) return "trainer.train()\n";
  const std::string start =
      runs_on_cpus(scenario) && scenario.plan.dp > 1 ? python_part("trainer:loading_on_cpus") : "";
  if (scenario.training.adapters) return start + python_part("trainer:resumed_training");
  return start + python_part("trainer:saving_unconverted") +
         python_part("trainer:resumed_training") + "del model.save_pretrained\n";
}

std::string program_saving(const Scenario& scenario) {
  if (!is_sharded(scenario) || !runs_on_cpus(scenario))
    return "trainer.processing_class = tokenizer\ntrainer.save_model()\n";
  return python_part("trainer:saving_gathered");
}

}  // namespace

bool trainer_uses_fsdp(const Scenario& scenario) {
  return scenario.traits.fsdp2 && scenario.plan.zero_stage == 3;
}

bool trainer_resumes(const Scenario& scenario, const LaunchOptions& options) {
  return !options.dataset.empty() && !(runs_on_cpus(scenario) && is_sharded(scenario));
}

bool trainer_balances_experts(const Scenario& scenario, const LaunchOptions& options) {
  return !options.dataset.empty() && text_model_of(scenario.model).experts.are_used() &&
         !scenario.training.adapters && !is_dpo(scenario.training);
}

bool has_liger_layers(const Scenario& scenario) {
  return scenario.software.chunked_loss && scenario.traits.fused_norm;
}

bool uses_liger(const Scenario& scenario) {
  return has_liger_layers(scenario) || scenario.training.loss == Loss::kFused;
}

std::string trainer_attention(const Scenario& scenario) {
  const Model& model = text_model_of(scenario.model);
  Traits traits = scenario.traits;
  AttentionApi& api = traits.attn_implementation;
  if (api == AttentionApi::kNative) api = AttentionApi::kSdpa;
  if (api == AttentionApi::kSdpa && tower_has_windows(scenario.model) && !traits.tower_window_loop)
    api = AttentionApi::kFlash;
  for (const LayerType& layer : layer_types(model))
    api = kernel_query(layer, scenario.plan, scenario.training, traits).attention();
  // SDPA has no sinks, and only eager attention has ALiBi or DeepSeek-V4's compression. CPUs have
  // no other fused backward pass.
  const bool is_sdpa = api == AttentionApi::kSdpa || runs_on_cpus(scenario);
  if (model.position_embedding == PositionEmbedding::kAlibi || model.grouped_output.is_used() ||
      (model.attention_sinks && is_sdpa))
    return "eager";
  if (!traits.flash_attention)
    return traits.efficient_attention && !model.attention_sinks ? "sdpa" : "eager";
  if (model.attention_sinks || (api == AttentionApi::kFlex && !is_sdpa)) return "flex_attention";
  // Some models need an explicit mask: Gemma 3, for example, attends bidirectionally within an
  // image. PyTorch's context parallelism replaces SDPA, and no other attention.
  const bool needs_mask =
      (embeds_images(scenario.model) && model.post_norms) || model.indexer.is_used() ||
      std::ranges::any_of(model.layer_runs, [](const LayerRun& run) { return run.chunk > 0; });
  if (is_sdpa || needs_mask || (scenario.plan.cp > 1 ? traits.fsdp2 : traits.dense_document_mask))
    return "sdpa";
  return scenario.stack.attention_implementation == "FA3" ? "flash_attention_3"
                                                          : "flash_attention_2";
}

std::string trainer_loading_remark(const Scenario& scenario, const LaunchOptions& options) {
  Bytes size(0);
  if (loads_on_first_rank(scenario, options))
    size = unsharded_size(scenario, has_frozen_copy(scenario.training) ? 8 : 4);
  if (quantizes_on_host(scenario))
    size = unsharded_size(
        scenario, kBytesPerQuantizedWeight * static_cast<double>(gpus_of_hosts(scenario).front()));
  if (2 * size.value() <= scenario.topology.node.host_memory.value()) return "";
  return "The host's memory: loading the model takes about " + to_text(size) +
         " before FSDP shards it.";
}

std::string trainer_program(const Scenario& scenario, const LaunchOptions& options) {
  const Training& training = scenario.training;
  std::string text = program_start(scenario, options) + trainer_data(scenario, options) +
                     program_new_model(scenario, options);
  text += program_model(scenario);
  if (chunks_loss_itself(scenario))
    text += python_part(
        "trainer:chunked_loss",
        {{"__REDUCED__",
          is_dpo(training)
              ? "losses.new_zeros(len(is_labeled)).index_add(0, is_labeled.nonzero()[:, 0], losses)"
              : "losses.sum() / (max(len(labels), 1) if num_items_in_batch is None else "
                "num_items_in_batch)"}});
  if (is_sharded(scenario) && (runs_on_cpus(scenario) || has_frozen_copy(training)))
    text += program_shard(scenario);
  if (is_dpo(training)) text += program_dpo(scenario);
  text += python_part("trainer:step_report") +
          std::string(is_dpo(training) ? "trainer = DpoTrainer" : "trainer = Trainer") +
          "(model=model, args=arguments, train_dataset=sequences, data_collator=" +
          (scenario.plan.cp > 1 ? "collate_for_cp" : "collate") + ", callbacks=[StepReport()])\n";
  if (is_dpo(training))
    text += "trainer.model_accepts_loss_kwargs = False  # The loss is a mean over pairs.\n";
  if (runs_on_cpus(scenario) ? is_sharded(scenario) : trainer_uses_fsdp(scenario))
    text += program_fsdp(scenario);
  if (trainer_uses_ulysses(scenario)) text += python_part("trainer:ulysses");
  if (trainer_balances_experts(scenario, options)) text += python_part("trainer:balancing_loss");
  if (loads_on_first_rank(scenario, options)) text += "trainer.add_callback(SendWeights())\n";
  if (scenario.plan.replicas.offload_activations) text += python_part("trainer:activation_offload");
  text += program_training(scenario, options);
  if (!options.dataset.empty()) text += program_saving(scenario);
  text +=
      "if torch.distributed.is_initialized():\n    torch.distributed.barrier()\n    "
      "torch.distributed.destroy_process_group()\n";
  if (runs_on_cpus(scenario) && is_sharded(scenario))
    text +=
        "# FSDP keeps Gloo's threads alive, and they sometimes abort while Python shuts down.\n"
        "print(end=\"\", flush=True)\nos._exit(0)\n";
  return text;
}

}  // namespace stepcast

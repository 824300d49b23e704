#include "tools/cli/common/field_flags.h"

#include <algorithm>

#include "sim/base/error.h"
#include "sim/base/json_writer.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/number_suffix.h"
#include "sim/base/text_encoding.h"
#include "sim/base/words.h"

namespace stepcast::cli {
namespace {

constexpr FieldFlag switch_flag(const char* names, const char* path, const char* value,
                                const char* help) {
  return {names, path, help, "", value};
}

/// Converts comma-separated module names, such as "q_proj,v_proj", to a JSON list. Returns
/// "all_linear" for both "all_linear" and PEFT's spelling, "all-linear".
std::string module_list(const std::string& names) {
  if (names == "all-linear" || names == "all_linear") return "all_linear";
  std::string list = "[";
  for (const std::string& name : split_at(names, ", "))
    append_json_string(list += list.size() > 1 ? ", " : "", name);
  return list + "]";
}

/// Converts a price such as "0.40" or "$0.40" to "0.4 USD/h". Returns any other text unchanged.
std::string dollars_per_hour(const std::string& price) {
  const auto number = hourly_price(price);
  return number ? number_text(*number) + " USD/h" : price;
}

/// Converts "25" or "25%" to "0.25". A number between 0 and 1 needs the percent sign, because it
/// may be meant as a fraction.
std::string allowance_fraction(const std::string& text) {
  const bool has_sign = text.ends_with('%');
  const double percent =
      number_of<double>(text.substr(0, text.size() - (has_sign ? 1 : 0))).value_or(-1);
  if (percent == 0 || (percent >= (has_sign ? 0 : 1) && percent <= 1000))
    return number_text(percent / 100);
  throw Error(
      ErrorKind::kUsage,
      "--allowance " + text + ": expected a percentage of up to 1000, such as 25%, or 0 for none",
      {"--allowance"});
}

constexpr FieldFlag kQuestionFlags[] = {
    {"--model", "model", "a shipped or Hugging Face name, a dense size such as 20b, or a file",
     "models"},
    {"--topology,--cluster", "topology",
     "a GPU such as h100 or 2x4090, a shipped cluster or a file", "topologies"},
    {"--stack", "stack", "the software (usually megatron-core; to fine-tune, transformers)",
     "stacks"},
    {"--global-batch-size", "training.global_batch_size",
     "sequences per step (default: by --tokens, or a few per GPU)", "", nullptr, sequence_count},
    {"--seq-len,--max-length", "training.seq_len",
     "tokens per sequence, or their limit (default: 4k, or 2k to fine-tune)"},
    {"--precision", "training.precision",
     "such as bf16 or fp8 (default: bf16, or fp16 on older GPUs)", "", nullptr,
     [](const std::string& name) { return lower_case(name); }},
    {"--optimizer", "training.optimizer", "such as adamw or adam_8bit (default: adam)",
     "optimizers"},
    {"--routing", "training.expert_load.router",
     "of MoE: pretraining, fine_tuning, first_steps or balanced (default: by the job)"},
    {"--price", "prices.price_per_gpu_hour",
     "USD per GPU hour, one for each of --topologies (default: list price)", "", nullptr,
     dollars_per_hour},
    {"--allowance", "run.allowance",
     "time for a project's delays, such as 25% or 0 (default: by its size)", "", nullptr,
     allowance_fraction},
};
constexpr FieldFlag kFineTuningFlags[] = {
    switch_flag("--lora", "training.base_weights", "unquantized", "fine-tune with LoRA"),
    switch_flag("--qlora,--load-in-4bit", "training.base_weights", "nf4_double",
                "fine-tune with QLoRA: NF4 with double quantization"),
    {"--lora-r,--lora-rank", "training.adapters.rank", "rank of the adapters (default: 16)"},
    {"--lora-target-modules", "training.adapters.targets",
     "such as q_proj,v_proj (default: all-linear)", "", nullptr, module_list},
    {"--lora-dropout", "training.adapters.dropout", "dropout of the adapters (default: 0.05)"},
    switch_flag("--dpo", "training.objective", "dpo",
                "fine-tune with DPO; samples and batch sizes count pairs"),
    {"--dpo-reference", "training.reference",
     "copy, adapters_off (the default with adapters) or precomputed"},
    {"--samples", "run.samples",
     "fine-tune on this many samples, such as 50k, and predict hours and cost"},
    {"--epochs,--num-train-epochs", "run.epochs", "passes over the samples (default: 1)"},
    {"--mean-length", "training.lengths.mean",
     "mean tokens of a sample (default: every sample has --seq-len)"},
    {"--length-sd", "training.lengths.sd",
     "standard deviation of the lengths (default: half of their mean)"},
    {"--lengths", "training.lengths",
     "the data set as JSONL or JSON, or a file with the length of each sample; it also gives "
     "--samples"},
    switch_flag("--packing", "training.batching", "packed",
                "pack samples into sequences of --seq-len instead of padding them"),
};
constexpr FieldFlag kRlFlags[] = {
    switch_flag("--rl", "rl.algorithm", "grpo",
                "RL with GRPO; see --prompts, --response-length and --rl-steps"),
    {"--prompts", "rl.prompts", "prompts per step (default: 512)"},
    {"--samples-per-prompt,--group-size", "rl.samples_per_prompt",
     "responses to each prompt (default: 8)"},
    {"--response-length", "rl.response_lengths.mean", "mean tokens of a response (default: 1000)"},
    {"--max-response-length", "rl.response_lengths.max",
     "their limit (default: at least 4 times the mean)"},
    {"--prompt-length", "rl.prompt_lengths.mean", "mean tokens of a prompt (default: 200)"},
    {"--max-prompt-length", "rl.prompt_lengths.max",
     "their limit (default: at least 4 times the mean)"},
    {"--minibatches", "rl.minibatches",
     "optimizer steps per RL step (default: one for every 512 responses)"},
    switch_flag("--kl-reference", "rl.reference", "true",
                "a reference model computes log-probabilities for a KL term"),
    {"--rl-steps", "rl.steps", "steps of the whole run, for its days and cost"},
    {"--generation-tp", "rl.generation.tp", "tensor-parallel size of an inference engine"},
    {"--generation-gpus", "rl.generation.gpus",
     "GPUs of --gpus that only generate, one step ahead (default: all GPUs do both)"},
};

constexpr FieldFlag kImageFlags[] = {
    {"--images", "training.images.count",
     "images per sample, for a model with a vision tower; 0 trains the text model alone"},
    {"--image-pixels,--max-pixels", "training.images.pixels",
     "pixels of an image, such as 1M or 1024x768 (default: the model's)"},
    switch_flag("--freeze-vision-tower,--freeze-vit", "training.images.freeze_tower", "true",
                "neither train nor adapt the vision encoder"),
    switch_flag("--freeze-projector,--freeze-aligner", "training.images.freeze_projector", "true",
                "neither train nor adapt the projector after the vision encoder"),
};
constexpr FieldFlag kPlanFlags[] = {
    {"--gpus", "num_gpus", "number of GPUs (default without a file: one node)"},
    {"--tp", "plan.tp", "tensor-parallel size; without a file, with sequence parallelism"},
    {"--pp", "plan.pp", "pipeline-parallel size"},
    {"--dp", "plan.dp", "data-parallel size (default: what fills the GPUs)"},
    {"--vpp", "plan.virtual_stages", "virtual pipeline stages; selects the interleaved schedule"},
    {"--cp", "plan.cp", "context-parallel size"},
    {"--ep", "plan.ep", "expert-parallel size"},
    {"--etp", "plan.etp", "expert tensor-parallel size"},
    {"--mbs,--micro-batch-size,--per-device-train-batch-size", "plan.micro_batch_size",
     "sequences per microbatch"},
    {"--zero-stage", "plan.zero_stage",
     "0 to 3 (default without a file: 1 for Megatron-LM, 3 for FSDP stacks such as torchtitan "
     "and for full fine-tuning, otherwise 0)"},
    switch_flag("--fsdp", "plan.zero_stage", "3", "the same as --zero-stage 3"),
    {"--recompute", "plan.recompute", "activation checkpointing, such as none or full"},
    switch_flag("--gradient-checkpointing", "plan.recompute", "full",
                "the same as --recompute full (the default to fine-tune without a file)"),
    switch_flag("--no-gradient-checkpointing", "plan.recompute", "none",
                "the same as --recompute none"),
};

struct FlagGroup {
  std::string_view heading;
  std::span<const FieldFlag> flags;
};
constexpr FlagGroup kFlagGroups[] = {{kJobGroup, kQuestionFlags},
                                     {kFineTuningGroup, kFineTuningFlags},
                                     {kRlGroup, kRlFlags},
                                     {kImageGroup, kImageFlags},
                                     {kPlanGroup, kPlanFlags}};

}  // namespace

std::span<const FieldFlag> field_flags(std::string_view group) {
  return std::ranges::find(kFlagGroups, group, &FlagGroup::heading)->flags;
}

std::string first_name(const FieldFlag& flag) {
  const std::string names = flag.names;
  return names.substr(0, names.find(','));
}

std::string value_of_flag(const FieldFlag& flag, const std::string& text) {
  if (flag.value != nullptr) return flag.value;
  return flag.convert ? flag.convert(text) : text;
}

std::string field_of_flag(std::string_view name) {
  for (const FlagGroup& group : kFlagGroups)
    for (const FieldFlag& flag : group.flags)
      if (std::ranges::count(split_at(flag.names, ","), name) > 0) return flag.path;
  return name == "--profile" ? "device_profile" : "";
}

std::string flag_of_field(std::string_view path) {
  for (const FlagGroup& group : kFlagGroups)
    for (const FieldFlag& flag : group.flags)
      if (flag.path == path && flag.value == nullptr) return first_name(flag);
  return "";
}

bool is_fine_tuning(const Draft& job) {
  return std::ranges::any_of(kFineTuningFlags,
                             [&](const FieldFlag& flag) { return job.is_given(flag.path); });
}

std::string sequence_count(const std::string& count) {
  if (!count.ends_with('M')) return count;
  throw Error(ErrorKind::kUsage,
              "--global-batch-size " + count +
                  ": the batch counts sequences; divide its tokens by --seq-len",
              {"--global-batch-size"});
}

}  // namespace stepcast::cli

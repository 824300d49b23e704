#include "sim/question/defaults.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <numbers>
#include <numeric>
#include <string_view>
#include <utility>

#include "sim/apps/choose/search/search_axes.h"
#include "sim/base/copy_json.h"
#include "sim/base/numerics/portable_math.h"
#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"
#include "sim/base/words.h"
#include "sim/frameworks/framework_rules.h"
#include "sim/model/composition.h"
#include "sim/model/parts.h"
#include "sim/model/vision_tower.h"
#include "sim/plan/rules/composition_rules.h"
#include "sim/question/assumed_values.h"
#include "sim/question/rl_question.h"
#include "sim/question/workload.h"
#include "sim/scenario/references.h"

namespace stepcast {
namespace {

constexpr std::int64_t kPretrainingSeqLen = 4096, kPretrainingSequencesPerGpu = 4;
/// Default sizes for fine-tuning, similar to those in the examples of axolotl, LLaMA-Factory and
/// Unsloth.
constexpr std::int64_t kFineTuningSeqLen = 2048, kFineTuningSamplesPerGpu = 8;
constexpr std::int64_t kFineTuningMicrobatch = 2;
constexpr std::int64_t kImagesPerGpu = 64, kClipsPerGpu = 16;
/// If the GPU count is not known yet, the default batch size is computed for this many GPUs.
constexpr std::int64_t kGpusForAnySize = 8;
/// The mean text length in tokens that is assumed for choosing the default seq_len, if the user
/// gives no mean length.
constexpr std::int64_t kShortText = 128;

/// Returns the number that the overrides in `changes` assign to the field `path`, or 0 if there is
/// none.
double real_set(const Changes& changes, const std::string& path) {
  const std::string text = value_set(changes, path).value_or("");
  return number_of<double>(text).value_or(0);
}

std::int64_t power_of_two_below(double number) {
  return static_cast<std::int64_t>(
      std::bit_floor(static_cast<std::uint64_t>(std::clamp(number, 1.0, 1e9))));
}

/// Returns the default batch size per GPU, by adapting `usual_per_gpu` to a data set of `sequences`
/// sequences (0 if unknown).
///
/// For a small data set, the batch shrinks so that an epoch has at least 50 steps, but not below a
/// global batch of 4 or one sequence per GPU. From 500,000 sequences on, the global batch is raised
/// to 128, and it doubles each time the data set quadruples, up to 512.
std::int64_t suited_batch(std::int64_t usual_per_gpu, std::int64_t gpus, double sequences) {
  constexpr double kLeastSteps = 50, kSmallestBatch = 4;
  constexpr double kLargeDataSet = 500'000, kLargeBatch = 128, kLargestBatch = 512;
  const auto per_gpu = [&](double batch) {
    return power_of_two_below(batch / static_cast<double>(gpus));
  };
  if (sequences == 0) return usual_per_gpu;
  const std::int64_t least =
      sequences < kLargeDataSet
          ? 1
          : per_gpu(std::min(kLargeBatch * std::sqrt(sequences / kLargeDataSet), kLargestBatch));
  return std::min(std::max(usual_per_gpu, least),
                  per_gpu(std::max(sequences / kLeastSteps, kSmallestBatch)));
}

/// Returns the software with which the users of `model` usually train it.
const char* usual_stack(const Model& model, bool is_fine_tuning) {
  if (is_fine_tuning) return "transformers";
  if (!counts_samples(model)) return "megatron-core";
  const bool has_transformer_layers = !composition_of(model).layers.empty();
  return has_transformer_layers ? "pytorch" : "pytorch-images";
}

bool is_causal_lm(const Model& model) { return head_of(model) && model.causal && !model.mlm_head; }

/// Returns whether the software trains with FSDP unless it is told otherwise.
bool shards_by_default(const Software& software, const std::string& stack_name) {
  return is_one_of(software.name,
                   {"torchtitan", "fms-fsdp", "NeMo AutoModel", "LLM Foundry", "MaxText"}) ||
         lower_case(stack_name) == "fsdp";
}

class DefaultsChooser : AssumedValues {
 public:
  DefaultsChooser(const OpenQuestion& question, const Library& library)
      : AssumedValues(question, library),
        is_fine_tuning_(changes_adapters(given_) || sets_within(given_, "run.samples") ||
                        is_dpo()) {}

  QuestionDefaults choose() && {
    if (question_.accumulation_steps > 0 &&
        (!question_.scenario.empty() || value_set(question_.flags, "training.global_batch_size")))
      throw Error(ErrorKind::kUsage,
                  "--gradient-accumulation-steps sets the global batch size, which a scenario or "
                  "--global-batch-size has set already; use --global-batch-size alone");
    if (value_set(question_.flags, "training.batching") && !in_file("training.lengths") &&
        !sets_within(given_, "training.lengths"))
      throw Error(ErrorKind::kUsage,
                  "--packing needs the lengths of the samples; add --mean-length or --lengths");
    if (question_.scenario.empty()) choose_without_file();
    choose_for_flags();
    QuestionDefaults defaults = result();
    if (shares_sequences_)
      defaults.note +=
          "\n  (that batch suits the tokens; these GPUs are more efficient with a larger one)";
    if (question_.accumulation_steps > 0 && value_set(given_, "training.global_batch_size"))
      defaults.note +=
          "\n  (--set training.global_batch_size overrides --gradient-accumulation-steps)";
    return defaults;
  }

 private:
  /// Returns whether the user gives `path` one of `values`, which are separated by spaces.
  bool is_set_to(const std::string& path, std::string_view values) const {
    return is_listed(value_set(given_, path).value_or(""), values);
  }
  bool is_dpo() const {
    const auto stated = in_file("training.objective");
    return value_set(given_, "training.objective").value_or(stated ? json_or_text(*stated) : "") ==
           "dpo";
  }

  void choose_without_file() {
    const Model model = named_model();
    const Topology topology = named_topology();
    // For an image or audio model, --samples only sets the length of the run and does not imply
    // fine-tuning. Only LoRA settings do.
    if (counts_samples(model)) is_fine_tuning_ = changes_adapters(given_);
    assume("--stack", "stack", usual_stack(model, is_fine_tuning_));
    stack_ = changed_stack();
    const std::int64_t gpus = choose_gpus(topology);
    if (topology.device.peak_bf16.value() == 0 && topology.device.peak_fp16.value() > 0)
      assume("--precision", "training.precision", "fp16");
    if (!counts_samples(model)) choose_seq_len(model, choose_images(model));
    const std::int64_t per_gpu = suited_batch(usual_batch_per_gpu(model), gpus, data_set_size());
    if (question_.needs_plan) choose_plan(model, gpus, per_gpu);
    const double tokens = pretraining_tokens(model);
    if (!question_.open_size && tokens == 0) choose_batch(gpus, per_gpu);
    if (tokens > 0)
      choose_batch_for_tokens(tokens, gpus, gpus_of_sequence(model, gpus));
    else if (question_.open_size)
      assume("--global-batch-size", "training.global_batch_size",
             suited_batch(
                 kGpusForAnySize * std::max(usual_batch_per_gpu(model), kFineTuningSamplesPerGpu),
                 1, data_set_size()));
    if (value_set(given_, "run.samples")) assume("--epochs", "run.epochs", 1);
    if (follows_trl() && is_causal_lm(model)) choose_trl_settings(model);
  }

  std::int64_t usual_batch_per_gpu(const Model& model) const {
    if (is_fine_tuning_) return kFineTuningSamplesPerGpu;
    if (!counts_samples(model) || value_set(given_, "plan.micro_batch_size"))
      return kPretrainingSequencesPerGpu;
    return counted_in(model) == "images" ? kImagesPerGpu : kClipsPerGpu;
  }

  /// Returns the number of sequences in an epoch, or 0 if the user did not give the size of the
  /// data set.
  double data_set_size() const {
    double samples = real_set(given_, "run.samples");
    if (samples == 0 && is_fine_tuning_) samples = static_cast<double>(question_.listed_samples);
    if (!std::isfinite(samples) || samples < 1) return 0;
    const double mean = real_set(given_, "training.lengths.mean");
    return packs_samples() && mean > 0 ? samples * std::min(mean / seq_len_, 1.0) : samples;
  }

  bool packs_samples() const { return is_set_to("training.batching", "packed concatenated"); }

  bool uses_fsdp() const {
    return stack_->software.framework == Framework::kTorchtune ||
           shards_by_default(stack_->software, value_set(given_, "stack").value_or(""));
  }

  bool follows_trl() const {
    return is_fine_tuning_ && stack_ && stack_->software.framework == Framework::kAccelerate;
  }

  /// Returns whether weights that were loaded in bf16 are trained without fp32 master weights. It
  /// is false under DeepSpeed and FSDP1, which create master weights, and for optimizers other than
  /// Adam and SGD, which are modeled only with master weights.
  bool trains_in_bf16() const {
    const std::string optimizer = value_set(given_, "training.optimizer").value_or("adam");
    const Traits& traits = stack_->traits;
    const std::string precision = value_set(changes_, "training.precision").value_or("bf16");
    return value_set(given_, "training.precision").value_or(precision) == "bf16" && traits.fsdp2 &&
           !traits.fsdp_keeps_layer_inputs &&
           number_set(question_.flags, "plan.zero_stage", 3) == 3 &&
           (optimizer.starts_with("adam") || optimizer == "sgd");
  }

  /// Returns whether the model's config.json says that its weights are in fp32.
  bool has_fp32_checkpoint() const {
    const JsonValue file = open_part(*value_set(given_, "model"), library_, &Library::model_file);
    const auto dtype = file.member(file.member("dtype") ? "dtype" : "torch_dtype");
    return dtype && dtype->as_string() == "float32";
  }

  /// Adds defaults that match TRL's SFTTrainer and DPOTrainer. It assumes that the model is loaded
  /// with from_pretrained(), which keeps the checkpoint's dtype.
  void choose_trl_settings(const Model& model) {
    const bool has_adapters = changes_adapters(given_);
    if (!has_fp32_checkpoint()) {
      if (!has_adapters && trains_in_bf16()) assume_field("training.master_weights", "false");
    } else if (has_adapters) {
      assume_field("training.adapters.upcast_frozen", "true");
    }
    // FlashAttention supports only 16-bit dtypes, so for fp32 and tf32 assume that SDPA falls back
    // to its memory-efficient kernel.
    if (is_set_to("training.precision", "fp32 tf32") && stack_->traits.flash_attention &&
        !is_set_to("stack", "{*") && number_set(given_, "plan.cp", 1) == 1)
      assume_field("stack.attention", "efficient");
    if (has_adapters && model.experts.are_used() && !stack_->traits.expert_modules)
      assume_field("training.adapters.on_experts", "false");
    const bool adapts_head =
        value_set(given_, "training.adapters.targets").value_or("").find("lm_head") !=
        std::string::npos;
    if (!stack_->software.chunked_loss && !adapts_head && !model.logits_bias &&
        number_set(given_, "plan.tp", 1) == 1 && !is_dpo() && !sets_within(given_, "teacher"))
      assume_field("training.loss", "chunked_nll");
  }

  /// Adds the default plan settings that are typical for the stack's framework.
  void choose_plan(const Model& model, std::int64_t gpus, std::int64_t per_gpu) {
    // If the user passes a plan object with dp, such as one printed by `stepcast search`, treat it
    // as complete and add no defaults. An option that it omits is meant to be off.
    if (parse_json_or_text(value_set(given_, "plan").value_or("{}")).member("dp")) return;
    changes_.emplace_back("plan={}");
    if (number_set(given_, "plan.tp", 1) > 1) assume("", "plan.sequence_parallel", "true");
    if (!stack_) return;
    const Software& software = stack_->software;
    const Framework framework = software.framework;
    if (is_fine_tuning_ && framework != Framework::kMegatron)
      choose_fine_tuning_plan(software, gpus, per_gpu);
    else if (counts_samples(model))
      choose_plan_for_samples(gpus, per_gpu);
    if (framework == Framework::kTorchtitan)
      assume("", "plan.zero_stage", 3);
    else if (!is_fine_tuning_ && gpus > 1 && uses_fsdp())
      assume("--zero-stage", "plan.zero_stage", 3);
    if (framework != Framework::kMegatron) return;
    assume("", "plan.zero_stage", 1);
    if (value_set(given_, "plan.zero_stage").value_or("1") != "1") return;
    assume("", "plan.overlap_grad_reduce", "true");
    // Megatron-LM overlaps the all-gather only together with the reduction. Sites and ZeRO by
    // tensor rule it out.
    if (!is_set_to("plan.overlap_grad_reduce", "false null") &&
        number_set(given_, "plan.sites", 1) == 1 && !stack_->traits.zero_by_tensor)
      assume("", "plan.overlap_param_gather", "true");
  }

  /// Chooses the default plan for an image or audio model. Their training scripts typically use DDP
  /// without gradient accumulation, so the microbatch is the whole per-GPU batch, up to 256
  /// samples.
  void choose_plan_for_samples(std::int64_t gpus, std::int64_t per_gpu) {
    constexpr std::int64_t kLargestMicrobatch = 256;
    const std::int64_t batch = std::max<std::int64_t>(
        number_set(given_, "training.global_batch_size", per_gpu * gpus) / gpus, 1);
    std::int64_t microbatch = std::min(batch, kLargestMicrobatch);
    while (batch % microbatch != 0) --microbatch;
    // Do not use the large microbatch with pipeline parallelism, which needs several microbatches
    // per step.
    if (number_set(given_, "plan.pp", 1) == 1) assume("", "plan.micro_batch_size", microbatch);
    if (gpus > 1 && !uses_fsdp() && number_set(given_, "plan.zero_stage", 0) < 2)
      assume("", "plan.overlap_grad_reduce", "true");
  }

  void choose_fine_tuning_plan(const Software& software, std::int64_t gpus, std::int64_t per_gpu) {
    // Use a microbatch size of 1 in three cases: with DPO, where one sample already has two
    // sequences; with packing, where one sequence holds several samples; and if the usual
    // microbatch size does not divide the per-GPU batch.
    const bool is_single = is_dpo() || packs_samples() ||
                           (question_.accumulation_steps == 0 &&
                            number_set(given_, "training.global_batch_size", per_gpu * gpus) %
                                    (kFineTuningMicrobatch * gpus) !=
                                0);
    assume("--mbs", "plan.micro_batch_size", is_single ? 1 : kFineTuningMicrobatch);
    assume("--recompute", "plan.recompute", "full");
    if (gpus == 1 || software.framework == Framework::kTorchtitan) return;
    // Default to FSDP for full fine-tuning. LoRA has little optimizer state, so it defaults to DDP
    // unless the software is built on FSDP.
    const bool shards = uses_fsdp() || (!changes_adapters(given_) &&
                                        software.memory_options.contains(MemoryOption::kFsdp));
    const std::int64_t stage = assume("--zero-stage", "plan.zero_stage", shards ? 3 : 0);
    if (stage == 0 || value_set(given_, "plan.zero_stage") == "0")
      return assume("", "plan.overlap_grad_reduce", "true");
    // Default to defer_grad_sync, because the Hugging Face Trainer runs all microbatches but the
    // last under no_sync().
    //
    // Skip this if ZeRO-3 was selected only through --set. stepcast suggests such a --set for a job
    // that runs out of memory, and predicts its effect without this default. A user who follows the
    // suggestion must get the same result.
    if (stage == 3 && follows_trl() && stack_->traits.fsdp2 &&
        value_set(question_.flags, "plan.zero_stage").value_or(shards ? "3" : "0") == "3")
      assume("", "plan.defer_grad_sync", "true");
  }

  void choose_batch(std::int64_t gpus, std::int64_t per_gpu) {
    const std::string mbs = "plan.micro_batch_size";
    const std::int64_t microbatch = number_set(given_, mbs, number_set(changes_, mbs, 1));
    std::int64_t batch = (per_gpu + microbatch - 1) / microbatch * microbatch * gpus;
    if (question_.accumulation_steps > 0) {
      std::int64_t replicas = gpus;
      for (const char* degree : {"plan.tp", "plan.pp", "plan.cp"})
        replicas = std::max<std::int64_t>(replicas / number_set(given_, degree, 1), 1);
      batch = microbatch * replicas * question_.accumulation_steps;
    }
    assume("--global-batch-size", "training.global_batch_size", batch);
  }

  /// Returns the total number of training tokens if the default batch size should be derived from
  /// it, which is the case for pretraining. Otherwise returns 0.
  double pretraining_tokens(const Model& model) const {
    double tokens = question_.open_size ? question_.open_size->tokens : 0;
    if (tokens == 0) tokens = question_.tokens;
    if (tokens == 0) tokens = real_set(given_, "run.tokens");
    const bool decides = !is_fine_tuning_ && !counts_samples(model) &&
                         question_.accumulation_steps == 0 && tokens >= 1 && std::isfinite(tokens);
    return decides ? tokens : 0;
  }

  /// Returns how many GPUs share a sequence, or can in a search. Pipeline stages do not count,
  /// since each needs a microbatch to stay busy.
  std::int64_t gpus_of_sequence(const Model& model, std::int64_t gpus) const {
    const bool is_open = question_.searches_plan && stack_ && is_layer_stack(model) &&
                         !is_data_parallel_only(stack_->software.framework) &&
                         !(stack_->software.framework == Framework::kAny && uses_fsdp());
    const auto degree = [&](const char* path, MemoryOption option, std::int64_t open) {
      const bool varies = is_open && stack_->software.memory_options.contains(option);
      return std::min(number_set(given_, path, varies ? open : 1), gpus);
    };
    const auto length = static_cast<std::int64_t>(seq_len_);
    const bool searches_cp = is_open && stack_->software.framework == Framework::kMegatron &&
                             length % kLeastTokensPerCpRank == 0 && !model.attention_sinks &&
                             !has_recurrent_mixer(model);
    const std::int64_t sharing =
        degree("plan.tp", MemoryOption::kTensorParallel,
               std::gcd(std::gcd(model.num_kv_heads, 8), length % 2 == 0 ? length / 2 : 1)) *
        degree("plan.cp", MemoryOption::kContextParallel,
               searches_cp ? power_of_two_below(seq_len_ / kLeastTokensPerCpRank) : 1);
    const std::int64_t others = std::max<std::int64_t>(
        gpus / number_set(given_, "plan.dp", 1) / number_set(given_, "plan.pp", 1), 1);
    return std::gcd(sharing, others);
  }

  /// Chooses the default global batch size for pretraining on D = `tokens` tokens. The optimal
  /// batch has about 0.58 D^0.571 tokens [Li et al. 2025, arXiv 2503.04715]. Its number of
  /// sequences is rounded to the nearest power of two, and then to a multiple of gpus *
  /// micro_batch_size. If the GPUs outnumber the sequences, up to `sharing` GPUs share one.
  void choose_batch_for_tokens(double tokens, std::int64_t gpus, std::int64_t sharing) {
    const double best = 0.58 * exponential(0.571 * natural_log(tokens)) / seq_len_;
    const auto batch = static_cast<std::int64_t>(std::bit_floor(
        static_cast<std::uint64_t>(std::clamp(best * std::numbers::sqrt2, 8.0, 65536.0))));
    const std::int64_t unit = gpus * number_set(given_, "plan.micro_batch_size", 1);
    // Round the batch size to a multiple of `unit`, which is one microbatch per GPU. If `unit` is
    // not a power of two, round more coarsely, so that the batch size is also divisible by more GPU
    // counts.
    std::int64_t multiple =
        unit *
        (std::has_single_bit(static_cast<std::uint64_t>(unit)) ? 1 : kPretrainingSequencesPerGpu);
    const std::int64_t least = unit / std::gcd(gpus, sharing);
    while (multiple > batch && multiple % (2 * least) == 0) multiple /= 2;
    shares_sequences_ = multiple < unit && !value_set(given_, "training.global_batch_size");
    assume("--global-batch-size", "training.global_batch_size",
           std::max<std::int64_t>((batch + multiple / 2) / multiple, 1) * multiple);
  }

  /// Adds the image defaults for a vision-language model. Returns the number of image tokens per
  /// sample, or 0 if no image defaults apply.
  std::int64_t choose_images(const Model& model) {
    const bool is_asked = sets_within(given_, "training.images");
    if (!model.vision || is_set_to("training.images", "null") ||
        value_set(given_, "training.images.count") == "0" ||
        !(is_asked || (is_fine_tuning_ && usual_images(model) > 0)))
      return 0;
    const std::int64_t count =
        assume("--images", "training.images.count", std::max<std::int64_t>(usual_images(model), 1));
    // Ignore errors in the pixel count or the vision tower here. The scenario parser reports them
    // later.
    const auto pixels = value_set(given_, "training.images.pixels");
    Problems problems;
    const Model whole =
        with_images(model,
                    {.count = 1,
                     .pixels = std::min<std::int64_t>(
                         number_set(given_, "training.images.pixels", 0), kMaxPixels)},
                    problems);
    if (!problems.empty()) return 0;
    const ImageSize size = image_size_of(whole);
    if (!pixels && !size.is_fixed)
      mention("--image-pixels ", "training.images.pixels", std::to_string(size.pixels));
    return count * size.tokens;
  }

  void choose_seq_len(const Model& model, std::int64_t image_tokens) {
    // Leave room for three times the mean text length. With the default standard deviation, fewer
    // than 1 % of the samples are longer.
    const std::int64_t text = 3 * number_set(given_, "training.lengths.mean", kShortText);
    const auto covering =
        static_cast<std::int64_t>(std::bit_ceil(static_cast<std::uint64_t>(image_tokens + text)));
    const std::int64_t usual =
        std::max(is_fine_tuning_ ? kFineTuningSeqLen : kPretrainingSeqLen, covering);
    seq_len_ = static_cast<double>(
        assume("--seq-len", "training.seq_len",
               model.max_positions > 0 ? std::min(model.max_positions, usual) : usual));
  }

  /// Adds the defaults that fine-tuning flags imply, such as a LoRA rank for --lora. They are not
  /// added if the user enables the feature with --set instead of its flag.
  void choose_for_flags() {
    const Changes& flags = question_.flags;
    // Add no LoRA dropout for DPO, because TRL's DPOTrainer disables all dropout.
    if (choose_adapters(16) && !is_dpo())
      assume("--lora-dropout", "training.adapters.dropout", "0.05");
    if (!question_.scenario.empty() && sets_within(flags, "training.images") &&
        !in_file("training.images"))
      assume("--images", "training.images.count", 1);
    // The default standard deviation is half of the mean length, as in the Orca Math data set.
    if (const std::int64_t mean = number_set(flags, "training.lengths.mean", 0); mean > 0)
      assume("--length-sd", "training.lengths.sd", mean / 2);
  }

  bool is_fine_tuning_;
  bool shares_sequences_ = false;  ///< The default batch has less than a microbatch per GPU.
  double seq_len_ = 1;             ///< the given or assumed sequence length
  std::optional<Stack> stack_;     ///< set only if the user gave no scenario file
};

}  // namespace

QuestionDefaults defaults_for(const OpenQuestion& question, const Library& library) {
  if (kind_of(question.scenario, question.given, library) == WorkloadKind::kRl)
    return rl_defaults(question, library);
  return DefaultsChooser(question, library).choose();
}

}  // namespace stepcast

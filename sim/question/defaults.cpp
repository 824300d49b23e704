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
#include "sim/base/named_by.h"
#include "sim/base/numerics/portable_math.h"
#include "sim/base/plain_text.h"
#include "sim/base/text/text_wrap.h"
#include "sim/base/text_encoding.h"
#include "sim/base/words.h"
#include "sim/frameworks/framework_rules.h"
#include "sim/model/composition.h"
#include "sim/model/parts.h"
#include "sim/model/vision_tower.h"
#include "sim/plan/rules/composition_rules.h"
#include "sim/scenario/draft/rules.h"
#include "sim/scenario/references.h"
#include "sim/scenario/scenario_reader.h"
#include "sim/scenario/written_out.h"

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
  if (is_fine_tuning || has_block(model, &GenericBlock::writes_attention)) return "transformers";
  if (!counts_samples(model)) return "megatron-core";
  const bool has_transformer_layers = !composition_of(model).layers.empty();
  return has_transformer_layers ? "pytorch" : "pytorch-images";
}

bool is_causal_lm(const Model& model) { return head_of(model) && model.causal && !model.mlm_head; }

/// Returns the name or the JSON of the part `key`. Loading rejects the name of a removed part.
std::string part_name(const Draft& job, const std::string& key) {
  return job.get(key).value_or("null");
}

class TrainingDefaults {
 public:
  /// The arguments must outlive this object.
  TrainingDefaults(Draft& job, const Question& question, std::int64_t listed_samples,
                   const Library& library)
      : job_(job), question_(question), library_(library), listed_samples_(listed_samples) {}

  /// Adds the defaults, and returns whether the batch has less than a microbatch per GPU.
  bool choose() && {
    const Model model = named_model(job_, library_);
    const Topology topology = named_topology(job_, library_);
    // For an image or audio model, --samples only sets the length of the run and does not imply
    // fine-tuning. Only LoRA settings do.
    is_fine_tuning_ =
        has_adapters() || (!counts_samples(model) && (job_.gives("run.samples") || is_dpo()));
    job_.assume("stack", usual_stack(model, is_fine_tuning_), "--stack");
    stack_ = changed_stack(job_, library_);
    const std::int64_t gpus = choose_gpus(job_, question_, topology);
    if (topology.device.peak_bf16.value() == 0 && topology.device.peak_fp16.value() > 0)
      job_.assume("training.precision", "fp16", "--precision");
    if (!counts_samples(model)) choose_seq_len(model, choose_images(model));
    const std::int64_t per_gpu = suited_batch(usual_batch_per_gpu(model), gpus, data_set_size());
    if (question_.needs_plan) choose_plan(model, gpus, per_gpu);
    const double tokens = pretraining_tokens(model);
    if (!question_.has_open_size && tokens == 0) choose_batch(gpus, per_gpu);
    if (tokens > 0)
      choose_batch_for_tokens(tokens, gpus, gpus_of_sequence(model, gpus));
    else if (question_.has_open_size)
      job_.assume("training.global_batch_size",
                  suited_batch(kGpusForAnySize *
                                   std::max(usual_batch_per_gpu(model), kFineTuningSamplesPerGpu),
                               1, data_set_size()),
                  "--global-batch-size");
    if (question_.accumulation_steps == 0) raise_batch(gpus, question_.shared_batch);
    if (job_.is_given("run.samples")) job_.assume("run.epochs", 1, "--epochs");
    if (follows_trl() && is_causal_lm(model)) choose_trl_settings(model);
    return shares_sequences_;
  }

 private:
  /// Returns whether `path` has one of `values`, which are separated by spaces.
  bool is_set_to(const std::string& path, std::string_view values) const {
    return is_listed(job_.get(path).value_or(""), values);
  }
  /// Returns the number in the field `path`, or 0 if there is none.
  double real(const std::string& path) const {
    return number_of<double>(job_.get(path).value_or("")).value_or(0);
  }
  bool is_dpo() const { return is_set_to("training.objective", "dpo"); }
  bool has_adapters() const {
    return job_.gives("training.adapters") || job_.gives("training.base_weights");
  }

  std::int64_t usual_batch_per_gpu(const Model& model) const {
    if (is_fine_tuning_) return kFineTuningSamplesPerGpu;
    if (!counts_samples(model) || job_.is_given("plan.micro_batch_size"))
      return kPretrainingSequencesPerGpu;
    return counted_in(model) == "images" ? kImagesPerGpu : kClipsPerGpu;
  }

  /// Returns the number of sequences in an epoch, or 0 if the user did not give the size of the
  /// data set.
  double data_set_size() const {
    double samples = real("run.samples");
    if (samples == 0 && is_fine_tuning_) samples = static_cast<double>(listed_samples_);
    if (!std::isfinite(samples) || samples < 1) return 0;
    const double mean = real("training.lengths.mean");
    return packs_samples() && mean > 0 ? samples * std::min(mean / seq_len_, 1.0) : samples;
  }

  bool packs_samples() const { return is_set_to("training.batching", "packed concatenated"); }

  bool uses_fsdp() const {
    return stack_->software.defaults->uses_fsdp ||
           lower_case(job_.get("stack").value_or("")) == "fsdp";
  }

  bool follows_trl() const {
    return is_fine_tuning_ && stack_ && stack_->software.framework == Framework::kAccelerate;
  }

  /// Returns whether weights that were loaded in bf16 are trained without fp32 master weights. It
  /// is false under DeepSpeed and FSDP1, which create master weights, and for optimizers other than
  /// Adam and SGD, which are modeled only with master weights.
  bool trains_in_bf16() const {
    const std::string optimizer = job_.get("training.optimizer").value_or("adam");
    const Traits& traits = stack_->traits;
    // A search chooses its plan for the weights that a job has without one.
    const bool has_partial_zero = job_.count("plan.zero_stage", 3) != 3 &&
                                  (!has_complete_plan(job_) || job_.names("plan.zero_stage"));
    return job_.get("training.precision").value_or("bf16") == "bf16" && traits.fsdp2 &&
           !traits.fsdp_keeps_layer_inputs && !has_partial_zero &&
           (optimizer.starts_with("adam") || optimizer == "sgd");
  }

  /// Returns whether the weights are loaded in fp32, by the framework or as their config.json says.
  bool loads_fp32() const {
    const auto& keys = stack_->software.defaults->keys;
    if (keys.contains("dtype") && keys.at("dtype") == "float32") return true;
    const JsonValue file = open_part(part_name(job_, "model"), library_, &Library::model_file);
    const auto dtype = file.member(file.member("dtype") ? "dtype" : "torch_dtype");
    return dtype && dtype->as_string() == "float32";
  }

  /// Adds defaults that match TRL's SFTTrainer and DPOTrainer.
  void choose_trl_settings(const Model& model) {
    if (!loads_fp32()) {
      if (!has_adapters() && trains_in_bf16())
        job_.assume("training.master_weights", "false", "--set");
    } else if (has_adapters()) {
      job_.assume("training.adapters.upcast_frozen", "true", "--set");
    }
    // FlashAttention supports only 16-bit dtypes, so for fp32 and tf32 assume that SDPA falls back
    // to its memory-efficient kernel.
    if (is_set_to("training.precision", "fp32 tf32") && stack_->traits.flash_attention &&
        !is_set_to("stack", "{*") && job_.count("plan.cp", 1) == 1)
      job_.assume("stack.attention", "efficient", "--set");
    if (has_adapters() && model.experts.are_used() && !stack_->traits.expert_modules)
      job_.assume("training.adapters.on_experts", "false", "--set");
    const bool adapts_head =
        job_.get("training.adapters.targets").value_or("").find("lm_head") != std::string::npos;
    if (!stack_->software.chunked_loss && !adapts_head && !model.logits_bias &&
        job_.count("plan.tp", 1) == 1 && !is_dpo() && !job_.gives("teacher"))
      job_.assume("training.loss", framework_defaults("trl").value("training.loss"), "--set");
  }

  /// Adds the default plan settings that are typical for the stack's framework.
  void choose_plan(const Model& model, std::int64_t gpus, std::int64_t per_gpu) {
    if (has_complete_plan(job_)) return;
    job_.set("plan", "{}", ValueOrigin::kDefault);
    if (job_.count("plan.tp", 1) > 1) job_.assume("plan.sequence_parallel", "true");
    if (!stack_) return;
    const Software& software = stack_->software;
    const Framework framework = software.framework;
    for (const DefaultRule& rule : software.defaults->flags)
      if (framework != Framework::kAny && rule.fills([&](const auto& at) { return job_.get(at); }))
        job_.assume(rule.path, rule.value);
    // ZeRO by tensor has no buckets to overlap.
    if (stack_->traits.zero_by_tensor && !job_.is_given("plan.overlap_param_gather"))
      job_.reset("plan.overlap_param_gather");
    if (is_fine_tuning_ && framework != Framework::kMegatron)
      choose_fine_tuning_plan(software, gpus, per_gpu);
    else if (counts_samples(model))
      choose_plan_for_samples(gpus, per_gpu);
    if (!is_fine_tuning_ && gpus > 1 && uses_fsdp() && !job_.has("plan.zero_stage"))
      job_.assume("plan.zero_stage", 3, "--zero-stage");
  }

  /// Chooses the default plan for an image or audio model. Their training scripts typically use DDP
  /// without gradient accumulation, so the microbatch is the whole per-GPU batch, up to 256
  /// samples.
  void choose_plan_for_samples(std::int64_t gpus, std::int64_t per_gpu) {
    constexpr std::int64_t kLargestMicrobatch = 256;
    const std::int64_t batch =
        std::max<std::int64_t>(job_.count("training.global_batch_size", per_gpu * gpus) / gpus, 1);
    std::int64_t microbatch = std::min(batch, kLargestMicrobatch);
    while (batch % microbatch != 0) --microbatch;
    // Do not use the large microbatch with pipeline parallelism, which needs several microbatches
    // per step.
    if (job_.count("plan.pp", 1) == 1) job_.assume("plan.micro_batch_size", microbatch);
    if (gpus > 1 && !uses_fsdp() && job_.count("plan.zero_stage", 0) < 2)
      job_.assume("plan.overlap_grad_reduce", "true");
  }

  void choose_fine_tuning_plan(const Software& software, std::int64_t gpus, std::int64_t per_gpu) {
    // Use a microbatch size of 1 in three cases: with DPO, where one sample already has two
    // sequences; with packing, where one sequence holds several samples; and if the usual
    // microbatch size does not divide the per-GPU batch.
    const bool is_single = is_dpo() || packs_samples() ||
                           (question_.accumulation_steps == 0 &&
                            job_.count("training.global_batch_size", per_gpu * gpus) %
                                    (kFineTuningMicrobatch * gpus) !=
                                0);
    job_.assume("plan.micro_batch_size", is_single ? 1 : kFineTuningMicrobatch, "--mbs");
    job_.assume("plan.recompute", framework_defaults("trl").value("plan.recompute"), "--recompute");
    if (gpus == 1 || software.framework == Framework::kTorchtitan) return;
    // Default to FSDP for full fine-tuning. LoRA has little optimizer state, so it defaults to DDP
    // unless the software is built on FSDP.
    const bool shards =
        uses_fsdp() || (!has_adapters() && software.memory_options.contains(MemoryOption::kFsdp));
    const std::int64_t stage = job_.assume("plan.zero_stage", shards ? 3 : 0, "--zero-stage");
    if (stage == 0 || job_.get("plan.zero_stage") == "0")
      return job_.assume("plan.overlap_grad_reduce", "true");
    // Default to defer_grad_sync, because the Hugging Face Trainer runs all microbatches but the
    // last under no_sync().
    if (is_set_to("plan.zero_stage", "3") && follows_trl() && stack_->traits.fsdp2)
      job_.assume("plan.defer_grad_sync", "true");
  }

  void choose_batch(std::int64_t gpus, std::int64_t per_gpu) {
    const std::int64_t microbatch = job_.count("plan.micro_batch_size", 1);
    std::int64_t batch = (per_gpu + microbatch - 1) / microbatch * microbatch * gpus;
    if (question_.accumulation_steps > 0) {
      std::int64_t replicas = gpus;
      for (const char* degree : {"plan.tp", "plan.pp", "plan.cp"})
        replicas = std::max<std::int64_t>(replicas / job_.count(degree, 1), 1);
      batch = microbatch * replicas * question_.accumulation_steps;
    }
    job_.assume("training.global_batch_size", batch, "--global-batch-size");
  }

  /// Raises the default batch to the next size from `least` on that the same plans can split.
  void raise_batch(std::int64_t gpus, std::int64_t least) {
    const std::int64_t batch = job_.count("training.global_batch_size", least);
    if (batch >= least) return;
    const std::int64_t unit = std::gcd(batch, gpus * job_.count("plan.micro_batch_size", 1));
    job_.assume("training.global_batch_size", (least + unit - 1) / unit * unit,
                "--global-batch-size");
  }

  /// Returns the total number of training tokens if the default batch size should be derived from
  /// it, which is the case for pretraining. Otherwise returns 0.
  double pretraining_tokens(const Model& model) const {
    const double tokens = question_.tokens > 0 ? question_.tokens : real("run.tokens");
    const bool decides = !is_fine_tuning_ && !counts_samples(model) &&
                         question_.accumulation_steps == 0 && tokens >= 1 && std::isfinite(tokens);
    return decides ? tokens : 0;
  }

  /// Returns how many GPUs share a sequence, or can in a search. Pipeline stages do not count,
  /// since each needs a microbatch to stay busy.
  std::int64_t gpus_of_sequence(const Model& model, std::int64_t gpus) const {
    const bool searches_plan = !question_.needs_plan || (question_.fits_plan && !has_given_plan_);
    const bool is_open = searches_plan && stack_ && is_layer_stack(model) &&
                         !is_data_parallel_only(stack_->software.framework) &&
                         !(stack_->software.framework == Framework::kAny && uses_fsdp());
    const auto degree = [&](const char* path, MemoryOption option, std::int64_t open) {
      const bool varies = is_open && stack_->software.memory_options.contains(option);
      return std::min(job_.count(path, varies ? open : 1), gpus);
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
    const std::int64_t others =
        std::max<std::int64_t>(gpus / job_.count("plan.dp", 1) / job_.count("plan.pp", 1), 1);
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
    const std::int64_t unit = gpus * job_.count("plan.micro_batch_size", 1);
    // Round the batch size to a multiple of `unit`, which is one microbatch per GPU. If `unit` is
    // not a power of two, round more coarsely, so that the batch size is also divisible by more GPU
    // counts.
    std::int64_t multiple =
        unit *
        (std::has_single_bit(static_cast<std::uint64_t>(unit)) ? 1 : kPretrainingSequencesPerGpu);
    const std::int64_t least = unit / std::gcd(gpus, sharing);
    while (multiple > batch && multiple % (2 * least) == 0) multiple /= 2;
    shares_sequences_ = multiple < unit && !job_.is_given("training.global_batch_size");
    job_.assume("training.global_batch_size",
                std::max<std::int64_t>((batch + multiple / 2) / multiple, 1) * multiple,
                "--global-batch-size");
  }

  /// Adds the image defaults for a vision-language model. Returns the number of image tokens per
  /// sample, or 0 if no image defaults apply.
  std::int64_t choose_images(const Model& model) {
    const bool is_asked = job_.gives("training.images");
    if (!model.vision || (job_.is_given("training.images") && !is_asked) ||
        job_.get("training.images.count") == "0" ||
        !(is_asked || (is_fine_tuning_ && usual_images(model) > 0)))
      return 0;
    const std::int64_t count = job_.assume(
        "training.images.count", std::max<std::int64_t>(usual_images(model), 1), "--images");
    // Ignore errors in the pixel count or the vision tower here. The scenario parser reports them
    // later.

    Problems problems;
    const Model whole = with_images(
        model,
        {.count = 1,
         .pixels = std::min<std::int64_t>(job_.count("training.images.pixels", 0), kMaxPixels)},
        problems);
    if (!problems.empty()) return 0;
    const ImageSize size = image_size_of(whole);
    if (!size.is_fixed)
      job_.assume("training.images.pixels", std::to_string(size.pixels), "--image-pixels",
                  ValueOrigin::kReader);
    return count * size.tokens;
  }

  void choose_seq_len(const Model& model, std::int64_t image_tokens) {
    // Leave room for three times the mean text length. With the default standard deviation, fewer
    // than 1 % of the samples are longer.
    const std::int64_t text = 3 * job_.count("training.lengths.mean", kShortText);
    const auto covering =
        static_cast<std::int64_t>(std::bit_ceil(static_cast<std::uint64_t>(image_tokens + text)));
    const std::int64_t usual =
        std::max(is_fine_tuning_ ? kFineTuningSeqLen : kPretrainingSeqLen, covering);
    seq_len_ = static_cast<double>(job_.assume(
        "training.seq_len", model.max_positions > 0 ? std::min(model.max_positions, usual) : usual,
        "--seq-len"));
  }

  Draft& job_;
  const Question& question_;
  const Library& library_;
  const std::int64_t listed_samples_;
  const bool has_given_plan_ = job_.touches("plan");
  bool is_fine_tuning_ = false;
  bool shares_sequences_ = false;  ///< The default batch has less than a microbatch per GPU.
  double seq_len_ = 1;             ///< the given or assumed sequence length
  std::optional<Stack> stack_;     ///< empty if the overrides of the stack are invalid
};

void require_consistent_flags(const Draft& job, const Question& question) {
  if (question.accumulation_steps > 0 && job.has("rl"))
    throw Error(ErrorKind::kUsage,
                "--gradient-accumulation-steps does not apply to RL; use --minibatches");
  if (question.accumulation_steps > 0 &&
      (!question.scenario.empty() ||
       job.origin("training.global_batch_size") == ValueOrigin::kFlag))
    throw Error(ErrorKind::kUsage,
                "--gradient-accumulation-steps sets the global batch size, which a scenario or "
                "--global-batch-size has set already; use --global-batch-size alone");
  if (job.origin("training.batching") == ValueOrigin::kFlag && !job.has("training.lengths") &&
      !job.has("rl"))
    throw Error(ErrorKind::kUsage,
                "--packing needs the lengths of the samples; add --mean-length or --lengths");
}

/// Keeps the recomputation that a file gets from a recipe, even if an override ends that recipe.
void keep_recompute_of_file(Draft& job, const Library& library) try {
  if (!job.names("stack.compile* stack.operators") || job.is_given("stack") ||
      !job.stated("plan") || job.has("plan.recompute"))
    return;
  if (const Plan plan = read_open_scenario_files(job.file(), library).scenario.plan;
      plan.says_recompute)
    job.assume("plan.recompute", recompute_text(plan.recompute, plan.recompute_detail));
} catch (const Error&) {  // Loading reports the errors that the overrides do not mend.
}

/// Notes the defaults of `job` as the flags that give the same values, followed by `remarks`.
void note_defaults(const Draft& job, const Question& question, const std::string& remarks,
                   Notes& notes) {
  std::string text = "assuming";
  MessageFields values;
  for (const Override& one : job.overrides()) {
    if (one.option.empty() || std::ranges::count(question.varied, one.path) > 0) continue;
    const std::string words = one.option + " " + (one.option == "--set" ? one.text() : one.value);
    const std::size_t column = text.size() - (text.rfind('\n') + 1);
    text += (column + 1 + words.size() > kTextWidth ? "\n  " : " ") + words;
    values.push_back({one.path, one.value});
  }
  if (values.empty()) text.clear();
  text += remarks;
  if (!text.empty()) notes.assume("default_values", std::move(text), std::move(values));
}

}  // namespace

void add_defaults(Draft& job, const Question& question, std::int64_t listed_samples,
                  const Library& library, Notes& notes) {
  require_consistent_flags(job, question);
  std::string remarks;
  if (question.scenario.empty() && !job.has("rl") &&
      TrainingDefaults(job, question, listed_samples, library).choose())
    remarks = "\n  (that batch suits the tokens; these GPUs are more efficient with a larger one)";
  add_implied_values(job);
  keep_recompute_of_file(job, library);
  if (question.scenario.empty() && job.has("rl")) add_rl_defaults(job, question, library);
  if (listed_samples > 0) job.assume("run.samples", listed_samples);
  if (question.accumulation_steps > 0 && job.is_given("training.global_batch_size"))
    remarks += "\n  (--set training.global_batch_size overrides --gradient-accumulation-steps)";
  note_defaults(job, question, remarks, notes);
}

Model named_model(const Draft& job, const Library& library) {
  return named_by("--model", [&] { return load_model(part_name(job, "model"), library); });
}

Topology named_topology(const Draft& job, const Library& library) {
  return named_by("--topology", [&] { return load_topology(part_name(job, "topology"), library); });
}

std::optional<Stack> changed_stack(const Draft& job, const Library& library) {
  if (const std::string name = part_name(job, "stack"); !name.starts_with('{'))
    named_by("--stack", [&] { return load_stack(name, library); });
  try {
    return load_stack(part_argument(job, library, "stack"), library);
  } catch (const Error&) {
    return std::nullopt;
  }
}

std::int64_t choose_gpus(Draft& job, const Question& question, const Topology& topology) {
  if (question.num_gpus > 0) return question.num_gpus;
  const std::int64_t of_node = job.count("topology.node.gpus", topology.node.gpus);
  return job.assume("num_gpus", question.shared_gpus > 0 ? question.shared_gpus : of_node,
                    "--gpus");
}

bool has_complete_plan(const Draft& job) {
  return parse_json_or_text(job.get("plan").value_or("{}")).member("dp").has_value();
}

}  // namespace stepcast

#include "sim/apps/interop/importers/fine_tuning/fine_tuning_run.h"

#include <bit>
#include <cmath>
#include <numeric>

#include "sim/apps/interop/importers/data_sets/data_set.h"
#include "sim/apps/interop/importers/fine_tuning/base_model.h"
#include "sim/apps/interop/importers/fine_tuning/fine_tune.h"
#include "sim/apps/interop/importers/fine_tuning/image_settings.h"
#include "sim/apps/interop/importers/fine_tuning/logged_lengths.h"
#include "sim/apps/interop/settings/settings.h"
#include "sim/base/file_io.h"
#include "sim/base/quantity_text.h"
#include "sim/base/words.h"
#include "sim/model/vision_tower.h"
#include "sim/plan/job_kernels.h"
#include "sim/plan/microbatches.h"
#include "sim/scenario/spellings.h"

namespace stepcast {
namespace {

struct TrainingFormat {
  std::string_view name;
  void (*read)(Config& config, FineTune& tune);
  /// Whether the framework splits sequences without the Trainer's parallelism_config.
  bool hides_cp = false;
};
constexpr TrainingFormat kTrainingFormats[] = {{"axolotl", read_axolotl},
                                               {"llama-factory", read_llama_factory, true},
                                               {"ms-swift", read_ms_swift, true},
                                               {"trl", read_trl},
                                               {"torchtune", read_torchtune},
                                               {kCustomProgramFormat, read_custom_program},
                                               {"peft", read_peft}};

/// Reads Accelerate's config file. `replaced` holds the user's overrides. Those that name a key of
/// this file are applied to the result and removed from `replaced`.
Config launcher_of(const RunFile& file, std::map<std::string, std::string>& replaced) {
  Config written = config_of(file, {});
  std::map<std::string, std::string> own = replaced;
  std::erase_if(own, [&](const auto& entry) { return !written.has(entry.first); });
  std::erase_if(replaced, [&](const auto& entry) { return own.contains(entry.first); });
  return config_of(file, own);
}

void finish_gpus(FineTune& tune) {
  FrameworkRun& run = tune.run;
  if (run.num_gpus == 0 && tune.options.num_gpus == 0) run.num_gpus = logged_gpus(tune);
  const bool is_open = run.num_gpus == 0 && tune.options.num_gpus == 0;
  if (is_open && machine_for(tune.options.topology, 1, tune.library) != tune.options.topology) {
    tune.assume(kGpuCountCode, "the run has one GPU; --gpus changes that", {{"num_gpus", "1"}},
                "--gpus");
    run.num_gpus = 1;
  } else if (is_open) {
    tune.assume(kGpuCountCode,
                "the run has all GPUs of one node, " + std::to_string(tune.gpus_per_node) +
                    "; --gpus changes that",
                {{"num_gpus", std::to_string(tune.gpus_per_node)}}, "--gpus");
    if (tune.gpus_per_node > 1) run.guessed.emplace_back("--gpus N");
  }
  run.num_gpus = tune.num_gpus();
  if (tune.shards_within_nodes && run.num_gpus > tune.gpus_per_node)
    run.plan.replicas.shard_group = tune.gpus_per_node;
  if (run.plan.zero_stage == 0) run.shard_groups = 1;
  if (run.num_gpus == 1 && run.plan.overlap_grad_reduce) {
    run.plan.overlap_grad_reduce = false;
    run.plan.bucket_size = Plan().bucket_size;
    run.plan.replicas.bucket_elements = 0;
  }
}

void finish_numbers(FineTune& tune) {
  Training& training = tune.run.training;
  training.precision = tune.precision.value_or(Dtype::kFp32);
  if (!tune.precision)
    tune.assume("precision", "the run is in fp32, because no key selects bf16 or fp16",
                {{"precision", "fp32"}}, "--set");
  // For an fp32 run, default to SDPA's memory-efficient kernel, because FlashAttention requires a
  // 16-bit dtype.
  if (size_of(training.precision) == 4 && tune.run.plan.cp == 1 &&
      std::ranges::none_of(tune.run.choices,
                           [](const auto& choice) { return choice.first == "attention"; }))
    tune.run.choices.emplace_back("attention", "efficient");
  // Only DDP and FSDP2 train the model in the dtype in which it was loaded. Under Accelerate, FSDP1
  // and DeepSpeed always add fp32 master weights.
  const bool keeps_dtype = tune.distribution == Distribution::kDdp || tune.uses_fsdp(2);
  if (tune.uses_fsdp(1) && tune.has_adapters())
    tune.assume(
        "fsdp1_like_fsdp2",
        "FSDP1 handles the adapters like FSDP2; predict's --set stack.sharding=fsdp1 adds its "
        "casts, and the memory that it needs with reentrant checkpointing");
  // Whole modules beside 16-bit adapters have no master weights either. Those of the adapters alone
  // are too small to matter.
  const bool trains_16_bits =
      !tune.has_adapters() || (tune.adapters.dtype == StateDtype::kBf16 &&
                               !tune.adapters.also_trained.empty() && !tune.adapters.upcast_frozen);
  if (tune.loads_16_bits && keeps_dtype && trains_16_bits && training.precision != Dtype::kFp16 &&
      size_of(training.precision) <= 2)
    training.formats.master_weights = false;
  if (!training.formats.master_weights && is_listed(training.optimizer, "muon adafactor")) {
    training.formats.master_weights = true;
    tune.leave_out("the run has no fp32 master weights, but " + training.optimizer +
                   " is modeled only with them, which adds 4 bytes per trained parameter");
  }
  if (training.loss == Loss::kChunkedNll && tune.run.plan.tp > 1) training.loss = Loss::kChunked;
  if (is_chunked(training.loss) && std::ranges::count(tune.adapters.targets, "lm_head") > 0) {
    training.loss = Loss::kFused;
    tune.leave_out("the memory that the chunked loss saves, because lm_head has an adapter");
  }
  if (is_chunked(training.loss) && tune.run.model.logits_bias) {
    training.loss = Loss::kPlain;
    tune.leave_out("the memory that the chunked loss saves, because lm_head has a bias");
  }
  if (training.formats.master_weights && training.optimizer != "adam_8bit")
    training.formats.moments.reset();
  // The frozen weights do not stay in fp32 with DeepSpeed, because it casts the whole model to the
  // run's precision.
  if (tune.distribution == Distribution::kDeepspeed) tune.adapters.upcast_frozen = false;
  if (tune.uses_zero_3() && size_of(training.precision) == 2 &&
      !tune.releases.has(Change::kZero3KeepsDtypes))
    tune.adapters.dtype = StateDtype::kBf16;
}

/// Sets the switches in which the run's Transformers differs from the stack.
void finish_transformers_release(FineTune& tune) {
  FrameworkRun& run = tune.run;
  if (!run.stack.starts_with("transformers")) return;
  if (tune.attention != AttentionApi::kSdpa)
    run.choices.emplace_back("attn_implementation",
                             kAttentionApiNames[static_cast<std::size_t>(tune.attention)]);
  else if (run.model.attention_sinks) {  // SDPA has no sinks, so the default is eager attention.
    std::erase_if(run.choices, [](const auto& choice) { return choice.first == "attention"; });
    run.choices.emplace_back("attention", "unfused");
  }
  if (!tune.releases.has(Change::kLabelsShifted) && tune.objective.kind != ObjectiveKind::kDpo &&
      !is_chunked(run.training.loss) && run.stack == "transformers")
    tune.set_switch("shifted_logits", true);
  if (!tune.releases.has(Change::kTransformers5) && run.model.experts.are_used())
    tune.set_switch("grouped_gemm", false);
}

/// Stores the releases and the absent packages on which the choice of a kernel depends.
void finish_packages(FineTune& tune) {
  PackageVersions packages = tune.options.versions;
  std::erase_if(packages, [](const auto& stated) {
    const auto covers = [&](const KernelRule& rule) {
      return rule.covers(stated.first, stated.second);
    };
    return stated.first != Package::kTorch && std::ranges::none_of(kernel_rules(), covers);
  });
  FrameworkRun& run = tune.run;
  if (run.stack == "unsloth") packages.erase(Package::kFla);  // It has its own copy.
  if (packages.empty() || run.stack == "torchtune") return;
  run.choices.emplace_back("packages", package_list(packages));
  Traits traits;
  traits.attn_implementation = tune.attention;
  traits.packages = packages;
  Problems problems;
  const Model model =
      run.training.images ? with_images(run.model, *run.training.images, problems) : run.model;
  for (const KernelRule* const rule :
       job_kernel_rules(model, layer_types(model), run.plan, run.training, traits))
    if (rule->releases && rule->form != KernelForm::kCannotStart)
      tune.assume("slow_kernel", "--versions selects a slow path: " + std::string(rule->text) +
                                     "; " + std::string(rule->fix));
}

/// Decides whether LoRA applies to the MoE experts. With Transformers 5, it applies only if the
/// targets explicitly name MLP modules; "experts." before a name needs no switch. That release
/// stores a layer's experts as one tensor, which both PEFT's all-linear and bitsandbytes skip.
void finish_experts(FineTune& tune) {
  const bool names_mlp = std::ranges::any_of(tune.adapters.targets, [&](const std::string& target) {
    // A described model may give these names to its dense MLPs alone.
    return is_listed(target, "gate_proj up_proj down_proj gate_up_proj") ||
           (is_listed(target, "w1 w2 w3") &&
            std::ranges::none_of(tune.run.model.modules, [&](const std::string& entry) {
              return entry.starts_with(target + "=");
            }));
  });
  tune.adapters.on_experts = names_mlp || !tune.run.model.experts.are_used() ||
                             !tune.run.stack.starts_with("transformers") ||
                             !tune.releases.has(Change::kTransformers5);
}

/// Strips ms-swift's suffix "#N" (use N samples) from the names in `tune.data_files`. Returns N for
/// each dataset, or 0 for a dataset without the suffix.
std::vector<std::int64_t> take_sample_counts(FineTune& tune) {
  std::vector<std::int64_t> counts;
  for (std::string& name : tune.data_files) {
    const std::size_t mark = name.rfind('#');
    counts.push_back(mark == std::string::npos
                         ? 0
                         : number_of<std::uint32_t>(name.substr(mark + 1)).value_or(0));
    if (counts.back() > 0) name.resize(mark);
  }
  if (!counts.empty() && std::ranges::min(counts) > 0)
    tune.max_samples =
        std::llround(tune.without_held_out(std::accumulate(counts.begin(), counts.end(), 0.0)));
  return counts;
}

/// Returns the config's default system prompt, which applies to samples that lack their own. As in
/// ms-swift, a value that ends in ".txt" names a file that contains the prompt.
std::string system_prompt_of(Config& config, FineTune& tune) {
  constexpr std::size_t kMaxBytes = std::size_t{1} << 20;
  std::string text;
  if (const Flag* flag =
          config.find(config.first_of("system default_system default_system_message")))
    for (const std::string& word : flag->values) text += (text.empty() ? "" : " ") + word;
  if (!text.ends_with(".txt")) return text;
  const std::string file = tune.files.locate(text, config.file());
  if (file.empty())
    tune.leave_out("the tokens of the system prompt, because " + text + " is not here");
  return file.empty() ? "" : read_text_file(file, kMaxBytes);
}

/// Reads the dataset given with --lengths. Without that option, reads the datasets named in
/// `config` if all of them are local JSON files, and draws `counts` samples from them. Returns
/// nullopt if no dataset is read.
std::optional<DataSet> data_set_of(Config& config, std::vector<std::int64_t> counts,
                                   FineTune& tune) {
  const FrameworkOptions& options = tune.options;
  DataSetOptions counting{.tokenizer = options.tokenizer,
                          .model_folder = tune.model_folder,
                          .trains_on_pairs = tune.objective.kind == ObjectiveKind::kDpo,
                          .system = system_prompt_of(config, tune)};
  if (!options.lengths.empty() && options.mean_length > 0)
    throw Error(ErrorKind::kUsage, "--lengths and --mean-length both give the lengths; use one",
                {"--mean-length"});
  if (!options.lengths.empty()) return read_data_set(std::span(&options.lengths, 1), counting);
  std::vector<std::string> paths;
  for (const std::string& name : tune.data_files) {
    paths.push_back(is_listed(name, "*.json *.jsonl *.json.gz *.jsonl.gz")
                        ? tune.files.locate(name, config.file())
                        : "");
    if (paths.back().empty()) return std::nullopt;
  }
  if (paths.empty() || options.mean_length > 0) return std::nullopt;
  for (const std::string& name : tune.data_files)
    if (tune.files.is_stale(name, config.file()))
      tune.leave_out("the script's changes to " + name +
                     ": the samples are those that the file has now");
  counting.drawn = std::move(counts);
  counting.first_samples = tune.first_samples;
  try {
    return read_data_set(paths, counting);
  } catch (const Error& error) {
    if (!options.tokenizer.empty()) throw;
    leave_out_as(kUnusedInput, tune.run.left_out,
                 "the data set: " + error.problems().front().text());
    return std::nullopt;
  }
}

/// Returns the maximum sequence length to use if the config sets none: the length of the longest
/// sample in `data`, or, without data, a guess based on the mean length `mean`.
std::int64_t limit_without_key(const std::optional<DataSet>& data, double mean, FineTune& tune) {
  if (data) return std::ranges::max(data->lengths);
  // Choose a maximum sequence length of at least three times the mean sample length. With the
  // default standard deviation of half the mean, this truncates fewer than 1 % of the samples.
  constexpr std::uint64_t kUsualLimit = 2048;
  auto limit = static_cast<std::int64_t>(
      std::max(kUsualLimit, std::bit_ceil(static_cast<std::uint64_t>(3 * mean))));
  if (const Model& model = tune.run.model;
      model.position_embedding == PositionEmbedding::kLearned && model.max_positions > 0)
    limit = std::min(limit, model.max_positions);
  tune.assume(
      "longest_sample",
      "the longest sample has " + std::to_string(limit) +
          " tokens, which is a guess, because the file sets no limit; it decides the memory, "
          "so give it with --seq-len, or the data set with --lengths",
      {{"tokens", std::to_string(limit)}}, "--seq-len");
  return limit;
}

void use_logged_length(const LoggedLength& logged, FineTune& tune) {
  const bool adds_padding = !logged.has_padding && tune.lengths.batching == Batching::kPadded &&
                            tune.run.plan.micro_batch_size > 1;
  tune.lengths.mean = logged.mean;
  tune.lengths.sd = adds_padding ? std::round(logged.mean / 2) : 0;
  tune.run.has_only_mean_length = true;
  tune.assume("logged_mean_length",
              "a sample has " + std::to_string(std::llround(logged.mean)) + " tokens" +
                  (logged.has_padding ? " with its padding" : "") + ", the mean by the log's " +
                  logged.counter +
                  "; the longest samples decide the memory, so give them with --lengths",
              {{"tokens", std::to_string(std::llround(logged.mean))}}, "--lengths");
}

void finish_lengths(const std::optional<DataSet>& data, FineTune& tune) {
  const FrameworkOptions& options = tune.options;
  Training& training = tune.run.training;
  SequenceLengths& lengths = tune.lengths;
  if (options.length_sd >= 0 && options.mean_length == 0)
    throw Error(ErrorKind::kUsage, "--length-sd requires --mean-length", {"--mean-length"});
  if (!options.tokenizer.empty() && !data)
    throw Error(ErrorKind::kUsage, "--tokenizer counts the tokens of a data set; add --lengths",
                {"--lengths"});
  if (options.seq_len != 0) training.seq_len = options.seq_len;
  const std::int64_t image_tokens = finish_images(data ? data->images : std::nullopt, tune);
  if (!lengths.varies_tokens() && training.seq_len == 0)
    throw Error(ErrorKind::kUsage,
                "the run packs samples, but no setting gives the length of a packed sequence; add "
                "--seq-len (ms-swift uses the model's maximum context length)",
                {"--seq-len"});
  const std::optional<LoggedLength> logged =
      data || options.mean_length > 0 || image_tokens > 0 || !lengths.varies_tokens()
          ? std::nullopt
          : logged_length(tune);
  const double mean = logged ? logged->mean : static_cast<double>(options.mean_length);
  if (training.seq_len == 0) training.seq_len = image_tokens + limit_without_key(data, mean, tune);
  // A plan has two pieces per rank. ms-swift pads a sequence to fit the ranks, but TRL does not.
  if (const std::int64_t pieces = 2 * tune.run.plan.cp;
      pieces > 2 && training.seq_len % pieces != 0) {
    training.seq_len += pieces - training.seq_len % pieces;
    tune.assume("padded_length",
                "the longest sequence is padded to " + std::to_string(training.seq_len) +
                    " tokens, a multiple of 2 * cp; TRL needs pad_to_multiple_of for that",
                {{"tokens", std::to_string(training.seq_len)}});
  }
  if (data) {
    lengths.listed = data->lengths;
    lengths.mean = std::accumulate(lengths.listed.begin(), lengths.listed.end(), 0.0) /
                   static_cast<double>(lengths.listed.size());
    tune.assume("lengths_of_data_set", data->method);
    if (!data->warning.empty()) tune.assume("uncertain_lengths", data->warning);
  } else if (options.mean_length > 0) {
    const bool has_sd = options.length_sd >= 0;
    lengths.mean = static_cast<double>(options.mean_length);
    lengths.sd = static_cast<double>(has_sd ? options.length_sd : options.mean_length / 2);
    if (!has_sd)
      tune.assume("length_deviation",
                  "the lengths deviate by half of their mean; --length-sd changes that", {},
                  "--length-sd");
  } else if (logged) {
    use_logged_length(*logged, tune);
  } else {
    if (lengths.varies_tokens()) tune.run.guessed.emplace_back("--lengths FILE or --mean-length N");
    tune.assume("samples_at_limit",
                "every sample has " + std::to_string(training.seq_len) +
                    " tokens, the limit; --lengths or --mean-length gives the real lengths",
                {{"tokens", std::to_string(training.seq_len)}}, "--mean-length");
    if (lengths.batching == Batching::kPadded && lengths.too_long == TooLong::kCut) return;
    lengths.mean = static_cast<double>(std::max<std::int64_t>(training.seq_len - image_tokens, 1));
  }
  if (tune.cuts_before_concatenating && lengths.batching == Batching::kConcatenated) {
    lengths.mean = std::min(lengths.mean, static_cast<double>(training.seq_len));
    for (std::int64_t& length : lengths.listed) length = std::min(length, training.seq_len);
  }
  lengths.image_tokens = image_tokens;
  training.lengths = std::make_shared<const SequenceLengths>(lengths);
}

/// Sets the run's numbers of samples and epochs. Must be called after finish_lengths().
void finish_run_length(const std::optional<DataSet>& data, FineTune& tune) {
  FrameworkRun& run = tune.run;
  const Plan& plan = run.plan;
  const auto real = [](std::int64_t number) { return static_cast<double>(number); };
  const double sequences_per_step = real(run.num_gpus) / real(plan.tp * plan.cp) *
                                    real(plan.micro_batch_size) * real(run.microbatches);
  // Round down, because the prediction gives any remaining samples another step.
  const auto samples_of = [&](double sequences) {
    return std::max(std::floor(sequences * sequence_content(run.training).samples), 1.0);
  };
  run.samples = real(tune.options.samples);
  if (run.samples == 0 && data) run.samples = tune.without_held_out(real(data->samples));
  if (run.samples == 0 && tune.options.logged_samples > 0)
    run.samples = samples_of(real(tune.options.logged_samples));
  if (tune.max_steps > 0) {
    run.samples = samples_of(real(tune.max_steps) * sequences_per_step);
    run.epochs = 1;
    return tune.assume("samples_of_max_steps",
                       "the run has the samples of max_steps = " + std::to_string(tune.max_steps) +
                           " steps, whatever the size of the data set",
                       {{"max_steps", std::to_string(tune.max_steps)}});
  }
  const double limit = tune.max_steps_per_epoch > 0
                           ? samples_of(real(tune.max_steps_per_epoch) * sequences_per_step)
                           : real(tune.max_samples);
  if (limit > 0 && (run.samples == 0 || run.samples > limit)) {
    run.samples = limit;
    tune.assume("epoch_size",
                "an epoch has " + std::to_string(std::llround(limit)) +
                    " samples, the most that the file allows; --samples gives a smaller data set",
                {{"samples", std::to_string(std::llround(limit))}}, "--samples");
  }
  if (run.samples == 0)
    leave_out_as(kUnusedInput, run.left_out,
                 "the length of the run, because the size of the data set is not known; add "
                 "--lengths or --samples for hours and dollars");
}

using DataSetOnce = std::optional<std::optional<DataSet>>;

/// `data_set` is read by the first call, and reused by the calls for other releases.
FrameworkRun finished_run(Config& config, FineTune& tune, DataSetOnce& data_set) {
  FrameworkRun& run = tune.run;
  Training& training = run.training;
  config.raise_problems();
  if (!tune.quantized_by.empty() && !tune.has_adapters())
    config.refuse(tune.quantized_by,
                  ": quantized weights cannot be trained; add LoRA adapters, or load the model in "
                  "16 bits",
                  /*unsupported=*/false);
  config.raise_problems();
  for (Problem& problem : tune.missing) problem.file = config.file();
  if (!tune.missing.empty()) throw Error(ErrorKind::kUsage, std::move(tune.missing));

  finish_gpus(tune);
  finish_numbers(tune);
  finish_transformers_release(tune);
  finish_experts(tune);
  std::vector<std::int64_t> counts = take_sample_counts(tune);
  if (!data_set) data_set.emplace(data_set_of(config, std::move(counts), tune));
  const std::optional<DataSet>& data = *data_set;
  finish_lengths(data, tune);
  finish_run_length(data, tune);
  finish_packages(tune);
  // One sample needs less than a training step with all logits. Unsloth's loss never holds them.
  const bool adds_logits = tune.evaluation_logits && is_chunked(training.loss);
  if (tune.eval_batch_size > (adds_logits ? 0 : 1) && run.stack != "unsloth")
    run.eval_batch_size = tune.eval_batch_size;
  if (adds_logits && run.eval_batch_size > 0) tune.set_switch("evaluation_logits", true);
  training.global_batch_size = 0;
  run.plan.says_recompute = true;
  if (tune.has_adapters()) training.adapters = std::make_shared<const Adapters>(tune.adapters);
  if (tune.objective.kind == ObjectiveKind::kDpo)
    training.objective = std::make_shared<const Objective>(tune.objective);
  if (const WeightOptions& smaller = tune.smaller_weights;
      smaller.frozen_embedding || smaller.frozen_layers > 0 || smaller.rounding.is_used())
    training.smaller_weights = std::make_shared<const WeightOptions>(smaller);
  config.report_unread_keys(tune.known_keys, run);
  return std::move(run);
}

}  // namespace

Config config_of(const RunFile& file, const std::map<std::string, std::string>& replaced) {
  const FlagList written = read_settings(file.text, file.path, replaced);
  std::vector<Flag> flags = written.all();
  // An argument replaces a whole section of the file, except for the overrides in it. In torchtune,
  // it replaces only the section's _component_.
  std::erase_if(flags, [&](const Flag& flag) {
    return !replaced.contains(flag.name) &&
           std::ranges::any_of(file.arguments, [&](const Flag& argument) {
             return !replaced.contains(argument.name) &&
                    flag.name.starts_with(argument.name + ".") &&
                    !written.peek(argument.name + "._component_");
           });
  });
  auto nulls = written.empty_settings;
  for (const Flag& argument : file.arguments) {
    if (replaced.contains(argument.name)) continue;
    std::erase_if(flags, [&](const Flag& flag) { return flag.name == argument.name; });
    if (argument.values.empty())
      nulls.insert(argument.name);
    else
      flags.push_back(argument);
  }
  FlagList settings(file.path, std::move(flags));
  settings.empty_settings = std::move(nulls);
  return Config(std::move(settings), file.text);
}

std::int64_t gpus_of_logged_replica(const FrameworkRun& run) {
  const auto* const format =
      std::ranges::find(kTrainingFormats, run.imported_from, &TrainingFormat::name);
  return run.plan.tp * (format != std::end(kTrainingFormats) && format->hides_cp ? 1 : run.plan.cp);
}

FrameworkRun read_fine_tuning_run(std::span<const RunFile> files, const NamedFiles& named,
                                  std::map<std::string, std::string> replaced,
                                  const FrameworkOptions& options, const Library& library) {
  FineTune tune{.options = options,
                .library = library,
                .gpus_per_node = load_topology(options.topology, library).node.gpus,
                .files = named};
  RunFile training{.format = "", .path = files.front().path, .text = "{}"};
  auto read = read_bare_trainer;
  for (const RunFile& file : files) {
    const auto* const format =
        std::ranges::find(kTrainingFormats, file.format, &TrainingFormat::name);
    if (format != std::end(kTrainingFormats) && training.format.empty()) {
      training = file;
      read = format->read;
    } else if (file.format == "accelerate" && !tune.launcher) {
      tune.launcher = launcher_of(file, replaced);
    } else if (file.format == "deepspeed" && !tune.deepspeed) {
      tune.deepspeed = config_of(file, {});
    } else if (file.format != kTrainerLogFormat) {
      throw Error(ErrorKind::kUsage, "--with " + file.path + " is a file of " + file.format +
                                         "; a run has at most one fine-tuning configuration, one "
                                         "file of Accelerate and one of DeepSpeed");
    }
  }
  if (training.format == "torchtune" && files.size() > 1)
    throw Error(ErrorKind::kUsage, "torchtune uses neither Accelerate nor DeepSpeed; remove --with",
                {"--with"});
  // --set bf16=true replaces the job's fp16, whereas the job's own arguments conflict with it.
  if (Config given = config_of(training, replaced);
      replaced.contains("bf16") && given.on("bf16") && given.on("fp16"))
    replaced.emplace("fp16", "false");
  const Config config = config_of(training, replaced);
  const Releases releases(options.versions, config, training.format == "llama-factory");
  DataSetOnce data_set;
  const auto run_with = [&](const Releases& applied) {
    FineTune copy = tune;
    Config settings = config;
    copy.releases = applied;
    settings.defaults = &framework_defaults(training.format == kCustomProgramFormat ? "accelerate"
                                            : training.format.empty()               ? "peft"
                                                                      : training.format);
    if (const auto note = applied.note()) copy.run.assumed.push_back(*note);
    read(settings, copy);
    return finished_run(settings, copy, data_set);
  };
  FrameworkRun run = run_with(releases);
  run.imported_from = is_listed(training.format, "axolotl llama-factory ms-swift trl torchtune")
                          ? training.format
                          : "trainer";
  if (training.format == "torchtune") return run;
  for (const Releases& other : releases.alternatives()) {
    try {
      run.other_releases.push_back(run_with(other));
      run.other_releases.back().release = other.label();
    } catch (const Error&) {
      continue;  // A release under which the configuration is invalid is not the user's.
    }
  }
  return run;
}

}  // namespace stepcast

#include "sim/apps/interop/importers/run_import.h"

#include <algorithm>
#include <bit>
#include <filesystem>
#include <numeric>

#include "sim/apps/interop/importers/deepspeed/deepspeed.h"
#include "sim/apps/interop/importers/fine_tuning/fine_tuning_run.h"
#include "sim/apps/interop/importers/fine_tuning/logged_lengths.h"
#include "sim/apps/interop/importers/fine_tuning/unsloth.h"
#include "sim/apps/interop/importers/foreign_programs.h"
#include "sim/apps/interop/importers/logs/log_measurement.h"
#include "sim/apps/interop/importers/logs/logged_configuration.h"
#include "sim/apps/interop/importers/logs/torchtitan_messages.h"
#include "sim/apps/interop/importers/logs/unsloth_banner.h"
#include "sim/apps/interop/importers/megatron/megatron_flags.h"
#include "sim/apps/interop/importers/megatron/megatron_script.h"
#include "sim/apps/interop/importers/megatron/megatron_vocabulary.h"
#include "sim/apps/interop/importers/model_identity.h"
#include "sim/apps/interop/importers/nanotron/nanotron.h"
#include "sim/apps/interop/importers/nemo/nemo.h"
#include "sim/apps/interop/importers/own_keys.h"
#include "sim/apps/interop/importers/recognise.h"
#include "sim/apps/interop/importers/run_folders.h"
#include "sim/apps/interop/importers/torchtitan/exported_script.h"
#include "sim/apps/interop/importers/torchtitan/torchtitan.h"
#include "sim/apps/interop/importers/trainer_runs/launch_script.h"
#include "sim/apps/interop/importers/trainer_runs/output_folder.h"
#include "sim/apps/interop/importers/trainer_runs/swift_folder.h"
#include "sim/apps/interop/settings/settings.h"
#include "sim/base/file_io.h"
#include "sim/base/file_pieces.h"
#include "sim/base/messages/problem_codes.h"
#include "sim/base/output/output_path.h"
#include "sim/base/words.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/scenario/measured_json.h"
#include "sim/scenario/setting_names.h"
#include "sim/scenario/spellings.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

/// Returns the text of the file to import. For a log or an exported torchtitan script, returns only
/// the embedded configuration.
std::string configuration_text(const RunInput& input) {
  if (input.own_log) return input.own_log->torchtitan_config;
  const std::string text = read_text_file(input.file, kMaxRunFileBytes);
  const std::string embedded = exported_titan_config(text);
  return embedded.empty() ? text : embedded;
}

std::string recognized_format(const std::string& text, const std::string& file) {
  const std::string_view format = format_of(text, file);
  if (format.empty())
    throw Error(ErrorKind::kInput,
                {{.file = file,
                  .message = "has an unrecognized format: it is no script, configuration or log of "
                             "a framework that `stepcast import --help` lists; " +
                             predict_advice() + ". " + std::string(kCaptureAdvice)}});
  return std::string(format);
}

/// Returns the flags of a Megatron-LM command line, launch script or logged command.
FlagList megatron_input_flags(RunInput& input) {
  if (!input.command.empty()) return megatron_command_flags(input.command, input.settings);
  if (!input.own_log)
    return megatron_script_flags(configuration_text(input), input.file, input.settings);
  input.assumed.push_back(assumption_note(
      "last_logged_command", "the run is that of the last training command that the log quotes"));
  return megatron_command_flags(input.own_log->megatron_command, input.settings, input.file);
}

/// Spreads the run's GPUs over the launcher's `nodes`, or adds a note if the topology's nodes
/// cannot hold them so. A rack is one node here and many hosts to a launcher, so it is filled.
void place_on_launcher_nodes(std::int64_t nodes, FrameworkRun& run, RunInput& input) {
  const std::int64_t gpus = run.num_gpus;
  if (nodes == 0 || gpus <= 1) return;
  constexpr std::int64_t kMaxHostGpus = 16;
  const Library& library = *input.options.library;
  const std::int64_t size =
      load_topology(machine_for(input.options.topology, gpus, library), library).node.gpus;
  if (size > kMaxHostGpus || (gpus + size - 1) / size == nodes) return;
  if (gpus % nodes == 0 && gpus / nodes < size) {
    run.gpus_per_node = gpus / nodes;
    for (FrameworkRun& other : run.other_releases) other.gpus_per_node = run.gpus_per_node;
    return;
  }
  input.assumed.push_back(
      assumption_note("launcher_nodes",
                      "the " + std::to_string(gpus) + " GPUs fill nodes of " +
                          std::to_string(size) + ", although the launcher has " +
                          counted(nodes, "node") + "; another --topology changes that",
                      {{"nodes", std::to_string(nodes)}}, "--topology"));
}

FrameworkRun read_megatron_input(RunInput& input) {
  if (input.own_log && input.own_log->megatron_arguments)
    return read_megatron_arguments(*input.own_log->megatron_arguments, input.file, input.settings);
  FlagList flags = megatron_input_flags(input);
  const TrainingLog* const log = input.log();
  complete_vocabulary(flags, log && log->megatron_arguments ? &*log->megatron_arguments : nullptr,
                      *input.options.library);
  FrameworkRun run = read_megatron_flags(flags);
  if (input.options.num_gpus == 0)
    place_on_launcher_nodes(
        flags.whole("--nnodes",
                    flags.has("--world-size") || !flags.has("--nproc-per-node") ? 0 : 1),
        run, input);
  return run;
}

template <FrameworkRun (*read)(FlagList& settings, const FrameworkOptions& options)>
FrameworkRun read_settings_input(RunInput& input) {
  FlagList settings = read_settings(configuration_text(input), input.file, input.settings);
  FrameworkRun run = read(settings, input.options);
  if (run.num_gpus != 0 || input.options.num_gpus != 0 || !input.log()) return run;
  // Read the settings again with the number of GPUs from the log, because the meaning of some
  // settings depends on that number.
  input.options.num_gpus = input.log()->stated(RunFact::kGpus);
  return read(settings, input.options);
}

/// Collects the configuration files of a fine-tuning run. `settings` holds the user's --set
/// overrides. If the input is a launch script, overrides of its shell variables are applied here
/// and removed from `settings`.
DescribedRun described_run(RunInput& input, std::map<std::string, std::string>& settings) {
  std::vector<RunFile> further;
  for (const std::string& file : input.further_files) {
    const std::string text = read_text_file(file, kMaxRunFileBytes);
    further.push_back({recognized_format(text, file), file, text});
  }
  const FrameworkOptions& options = input.options;
  const Topology topology = load_topology(options.topology, *options.library);
  const std::int64_t node_gpus =
      options.num_gpus > 0 ? std::min(options.num_gpus, topology.node.gpus) : topology.node.gpus;
  DescribedRun run;
  if (input.format == kLaunchScriptFormat)
    return read_launch_script({input.format, input.file, configuration_text(input)},
                              std::move(further), settings, node_gpus);
  if (input.format != kOutputFolderFormat) {
    run.files = {{input.format, input.file, configuration_text(input)}};
    run.lacks_arguments =
        input.format == kTrainerLogFormat && input.own_log->trainer_arguments.empty();
  } else if (const std::string folder = wandb_files_folder(input.file); folder.empty()) {
    run = find_swift_arguments(input.file).empty()
              ? read_output_folder(input.file, input.log(), options.num_gpus, topology)
              : read_swift_folder(input.file, input.options);
  } else if (WandbRun wandb = read_wandb_run(folder); wandb.has_trainer_arguments()) {
    run = read_wandb_arguments(std::move(wandb));
  } else {
    run = read_launch_script(
        {std::string(kLaunchScriptFormat), wandb.file("wandb-metadata.json"), wandb.script()},
        std::exchange(further, {}), settings, node_gpus);
    // Weights & Biases does not record the launcher, so the rebuilt script has no real GPU count.
    run.num_gpus = run.nodes = 0;
    std::erase_if(run.assumed, [](const Note& note) { return note.code == kGpuCountCode; });
  }
  run.files.insert(run.files.end(), further.begin(), further.end());
  return run;
}

/// Returns the number of GPUs installed in the run's machines, or 0 if unknown. Records the
/// assumption that the run used all of them.
std::int64_t assumed_machine_gpus(RunInput& input) {
  if (input.machine_gpus > 0)
    input.assumed.push_back(
        assumption_note(kGpuCountCode,
                        "the run has all " + counted(input.machine_gpus, "GPU") +
                            " that Weights & Biases saw; --gpus changes that",
                        {{"num_gpus", std::to_string(input.machine_gpus)}}, "--gpus"));
  return input.machine_gpus;
}

/// Returns the command-line options, such as "--gpus N", with which the user can replace the
/// importer's guesses. Skips the settings that the user has already specified.
std::vector<std::string> open_guesses(const DescribedRun& described, const RunInput& input) {
  std::vector<std::string> guessed;
  for (const GuessedSetting& guess : described.guessed) {
    const bool is_replaced =
        guess.key.empty() ? input.options.num_gpus != 0 : input.settings.contains(guess.key);
    if (!is_replaced) guessed.push_back(guess.advice);
  }
  return guessed;
}

/// Returns whether the sharding has to be guessed: the run is a multi-GPU full fine-tuning, and no
/// input specifies FSDP or DeepSpeed.
bool is_sharding_guessed(const DescribedRun& described, const RunInput& input,
                         const std::map<std::string, std::string>& settings,
                         const FrameworkRun& run) {
  return described.lacks_arguments && run.num_gpus > 1 && !run.training.adapters &&
         input.further_files.empty() && !settings.contains("fsdp") &&
         !settings.contains("deepspeed");
}

std::string joined_options(const std::vector<std::string>& options) {
  std::string text;
  for (const std::string& option : options) text += (text.empty() ? "" : ", ") + option;
  return text;
}

/// Takes the number of GPUs from the log if it is not known yet. Throws Error(kUsage), asking for
/// --gpus, if it is still unknown because the launch script's GPU count could not be evaluated.
void complete_gpus(DescribedRun& described, RunInput& input) {
  std::int64_t& gpus = input.options.num_gpus;
  if (gpus == 0 && input.log()) gpus = input.log()->stated(RunFact::kGpus);
  if (gpus == 0 && input.machine_gpus == 1) gpus = 1;
  if (gpus != 0 || described.gpu_problems.empty()) return;
  described.gpu_problems.back().message += "; give the number of GPUs with --gpus";
  described.gpu_problems.back().related.emplace_back("--gpus");
  throw Error(ErrorKind::kUsage, std::move(described.gpu_problems));
}

/// Returns whether `note` reports an assumed GPU count, or an assumed value for a script variable
/// whose name starts with "GPU", such as GPUS_PER_NODE.
bool concerns_gpu_count(const Note& note) {
  return note.code == kGpuCountCode ||
         std::ranges::any_of(split_at(field_value(note.fields, "variables"), ", "),
                             [](const std::string& name) { return name.starts_with("GPU"); });
}

/// Selects the model by the numbers in Unsloth's banner, if that is the only source of the model.
void complete_unsloth_model(RunInput& input) {
  std::string& model = input.options.model;
  if (input.format != kTrainerLogFormat || !model.empty() || !input.further_files.empty()) return;
  const TrainingLog& log = *input.own_log;
  if (!log.trainer_arguments.contains(kUnslothKey) || !log.model.config.empty()) return;
  model = model_of_unsloth_banner(log.model, log.stated(RunFact::kLayers), *input.options.library);
  if (model.empty())
    throw Error(
        ErrorKind::kUsage,
        {{.file = log.file,
          .message = "is a log of Unsloth whose parameter counts identify no shipped model; add "
                     "--model config.json, or --model with a name from `stepcast list models`",
          .related = {"--model"}}});
  input.assumed.push_back(
      assumption_note("shipped_model",
                      "the model has the sizes of " + model +
                          ", which match Unsloth's banner; --model changes that",
                      {{"model", model}}, "--model"));
}

/// Adds the versions that --versions leaves open: from the log, then from the files that a run
/// saves in its folder or from a script's `pip install`, and then from a requirements.txt beside
/// the imported file.
void complete_versions(RunInput& input) {
  PackageVersions& versions = input.options.versions;
  for (const auto& [package, logged] : input.log() ? input.log()->versions : PackageVersions())
    if (const Version given = versions.try_emplace(package, logged).first->second; given != logged)
      input.assumed.push_back(assumption_note("contradicted_version",
                                              "the run has " + versions_text({{package, given}}) +
                                                  ", although its log states " + logged.text(),
                                              {{"logged", logged.text()}}, "--versions"));
  std::vector<std::string> files;
  if (input.format == kLaunchScriptFormat) files.push_back(input.file);
  if (input.format == kOutputFolderFormat) {
    for (const char* name : {"README.md", "config.json", "generation_config.json"})
      files.push_back(find_output_file(input.file, name));
    if (const std::string folder = wandb_files_folder(input.file); !folder.empty())
      files.push_back(folder + "/requirements.txt");
  }
  files.push_back(std::filesystem::path(input.file).replace_filename("requirements.txt"));
  for (const std::string& file : files) {
    std::error_code failed;
    if (!std::filesystem::is_regular_file(file, failed)) continue;
    const std::size_t known = versions.size();
    versions.merge(versions_in_file(file));
    if (versions.size() > known)
      input.assumed.push_back(assumption_note(
          "versions_file", "the run has the versions in " + file, {{"file", file}}, "--versions"));
  }
}

FrameworkRun read_fine_tuning_input(RunInput& input) {
  complete_unsloth_model(input);
  complete_versions(input);
  FrameworkOptions& options = input.options;
  std::map<std::string, std::string> settings = input.settings;
  DescribedRun described = described_run(input, settings);
  std::vector<std::string> guessed = open_guesses(described, input);
  const std::int64_t nodes = options.num_gpus == 0 ? described.nodes : 0;
  if (options.num_gpus == 0)
    options.num_gpus = described.num_gpus;
  else
    std::erase_if(described.assumed, concerns_gpu_count);
  const std::int64_t given_gpus = options.num_gpus;
  if (input.log()) complete_from_trainer_log(*input.log(), described.files, settings, options);
  const bool counts_replicas = options.num_gpus != given_gpus;
  complete_gpus(described, input);
  const auto read_run = [&] {
    return read_fine_tuning_run(described.files, described.named, settings, options,
                                *options.library);
  };
  FrameworkRun run;
  try {
    run = read_run();
    // The Trainer's batch sizes give the number of replicas, each of which may span several GPUs.
    if (const std::int64_t replica = gpus_of_logged_replica(run); counts_replicas && replica > 1) {
      options.num_gpus *= replica;
      run = read_run();
    }
    if (options.num_gpus == 0 && input.machine_gpus > 0 &&
        std::ranges::any_of(run.assumed, concerns_gpu_count)) {
      options.num_gpus = assumed_machine_gpus(input);
      guessed.emplace_back("--gpus N");
      run = read_run();
    }
  } catch (const Error& error) {
    if (error.kind() != ErrorKind::kUsage || guessed.empty() || !input.log()) throw;
    // Append the options for the guessed settings to the error, so that the user sees all missing
    // options at once.
    std::vector<Problem> problems = error.problems();
    problems.back().message +=
        "; for its time to count, also add " + joined_options(guessed) +
        ", and if you know them --mean-length N and --set deepspeed=FILE or fsdp=full_shard|false";
    problems.back().related.emplace_back("--set");
    throw Error(error.kind(), std::move(problems));
  }
  // The logged FLOP count can reveal ZeRO-3, but not whether the run offloads to the CPU. So the
  // sharding is reported as a guess even then.
  const bool guesses_sharding = is_sharding_guessed(described, input, settings, run);
  if (guesses_sharding && shows_zero_3(options.logged_work, run.model)) {
    settings["deepspeed"] = "zero3";
    run = read_run();
    described.assumed.push_back(assumption_note(
        "zero_stage",
        "the run uses ZeRO-3 without offload, because total_flos counts almost no parameters",
        {{"zero_stage", "3"}}, "--set"));
  }
  place_on_launcher_nodes(nodes, run, input);
  run.environment = described.environment;
  if (described.threads > 0 && run.plan.replicas.offload != Offload::kNone) {
    run.integer_traits.emplace_back("omp_num_threads", described.threads);
    for (FrameworkRun& other : run.other_releases)
      other.integer_traits.emplace_back("omp_num_threads", described.threads);
  }
  for (const Note& note : described.assumed)
    if (note.is_omission) run.left_out.push_back(note);
  std::erase_if(described.assumed, [](const Note& note) { return note.is_omission; });
  run.assumed.insert(run.assumed.begin(), described.assumed.begin(), described.assumed.end());
  run.guessed.insert(run.guessed.begin(), guessed.begin(), guessed.end());
  if (guesses_sharding)
    run.guessed.emplace_back("--set deepspeed=FILE or --set fsdp=full_shard|false");
  options.model.clear();  // --model has been applied to `run`; do not apply it again.
  return run;
}

struct RunFormat {
  std::string_view name;
  /// Imports the run. It may modify `input.options`, by filling in values from a log or by clearing
  /// options that it has already applied.
  FrameworkRun (*read)(RunInput& input);
  std::string_view command = {};  ///< trains with a file of this format, if one command does
};

constexpr RunFormat kRunFormats[] = {
    {"megatron-lm", read_megatron_input},
    {"megatron-bridge", read_settings_input<read_bridge_run>},
    {"nemo", read_settings_input<read_nemo_run>},
    {"torchtitan", read_settings_input<read_torchtitan_run>},
    {"nanotron", read_settings_input<read_nanotron_run>},
    {"deepspeed", read_settings_input<read_deepspeed_run>},
    {"axolotl", read_fine_tuning_input, "axolotl train"},
    {"llama-factory", read_fine_tuning_input, "llamafactory-cli train"},
    {"ms-swift", read_fine_tuning_input},
    {"trl", read_fine_tuning_input},
    {"torchtune", read_fine_tuning_input},
    {"peft", read_fine_tuning_input},
    {"accelerate", read_fine_tuning_input},
    {kLaunchScriptFormat, read_fine_tuning_input},
    {kOutputFolderFormat, read_fine_tuning_input},
    {kTrainerLogFormat, read_fine_tuning_input},
};

/// Stores `log`, the result of parsing `input.file`, as `input.own_log`, and returns the format of
/// the configuration printed in the log. Returns "" and stores nothing if the file is not a log.
std::string adopt_own_log(RunInput& input, TrainingLog log) {
  const std::string& file = input.file;
  const bool is_long = RegularFile(file).size() > kMaxRunFileBytes;
  if (log.format == LogFormat::kUnknown || log.format == LogFormat::kProgressBar) {
    if (!is_long) return "";
    throw Error(ErrorKind::kInput,
                {{.file = file,
                  .message = "is larger than 4 MiB, which only a log may be, and has no lines of "
                             "Megatron-LM, torchtitan or the Trainer in its first 256 MiB"}});
  }
  // A launch script may contain pasted iteration lines and so look like a log. Return "" for such a
  // file, so that it is imported as a script.
  const bool is_script = is_listed(file, "*.sh *.bash *.slurm *.sbatch") || !log.has_steps;
  if (log.format == LogFormat::kMegatron && !log.megatron_arguments && !is_long &&
      (is_script || log.megatron_command.empty()) &&
      configuration_text(input).find("--num-layers") != std::string::npos)
    return "";
  const bool has_model = !input.options.model.empty() || !input.further_files.empty();
  input.own_log = std::move(log);
  return std::string(format_of_configuration(*input.own_log, has_model));
}

/// Returns whether `model`, which --model selected, differs from the model that the run's own log
/// or output folder records. Returns false if the user only supplied a missing or refuted model.
bool replaces_recorded_model(RunInput input, const FrameworkOptions& options, const Model& model) {
  if (!input.own_log && input.format != kOutputFolderFormat) return false;
  input.options = options;
  input.options.model.clear();
  try {
    const FrameworkRun run =
        std::ranges::find(kRunFormats, input.format, &RunFormat::name)->read(input);
    if (run.num_gpus == 0 && input.options.num_gpus == 0)
      input.options.num_gpus = input.log()->stated(RunFact::kGpus);
    const Scenario recorded = parse_scenario(scenario_text(run, input.options), *options.library);
    return contradictions(*input.log(), recorded).empty() &&
           !have_same_layers(recorded.model, model);
  } catch (const Error&) {
    return false;
  }
}

/// Returns whether a log in `format` cannot belong to a configuration of `framework`.
bool is_of_other_framework(LogFormat format, Framework framework) {
  if (format == LogFormat::kUnknown || format == LogFormat::kProgressBar) return false;
  if (framework == Framework::kTorchtitan) return format != LogFormat::kTorchtitan;
  if (framework == Framework::kMegatron) return format != LogFormat::kMegatron;
  return format == LogFormat::kTorchtitan;
}

/// Returns the measurements in the run's log. Returns none if the user's `options` override the
/// logged configuration, because the log then measures a different run. Throws Error(kInput) for
/// any other mismatch between the log and `scenario`.
LogMeasurement logged_measurement(const RunInput& input, const FrameworkOptions& options,
                                  const Scenario& scenario) {
  const TrainingLog& log = *input.log();
  std::vector<Problem> problems = contradictions(log, scenario);
  if (log.rl_sign.empty() && is_of_other_framework(log.format, scenario.software.framework))
    problems = {{.file = log.file,
                 .message = "is the log of another framework than " + scenario.software.name}};
  const bool is_changed =
      !input.given_log && (overrides_configuration(log, input.settings, options) ||
                           (log.format == LogFormat::kMegatron && !problems.empty() &&
                            (options.num_gpus != 0 || options.seq_len != 0)));
  if (is_changed || (problems.empty() && !options.model.empty() &&
                     replaces_recorded_model(input, options, scenario.model)))
    return {
        .notes = {source_note("figures_of_other_run",
                              "nothing: the options describe another run than the logged one")}};
  if (problems.empty()) return measurement_of(log, scenario, input.readings);
  problems.back().message +=
      "; give the log of this run, or correct the configuration with --gpus, --seq-len, --model or "
      "--set";
  problems.back().related = {"--gpus", "--seq-len", "--model", "--set"};
  throw Error(ErrorKind::kInput, std::move(problems));
}

/// If the configuration was reconstructed from torchtitan's log messages, fills in the kind of
/// selective checkpointing, which the messages omit, and records the assumptions made.
void complete_inferred_config(RunInput& input) {
  if (!input.own_log || !input.own_log->is_config_inferred) return;
  input.assumed.push_back(assumption_note(
      "torchtitan_defaults",
      "the log has no configuration, so the settings that its messages do not state have "
      "torchtitan's "
      "defaults; import the TOML file with --log if it changes others"));
  constexpr const char* kOption = "activation_checkpoint.selective_ac_option";
  const auto& logged = input.own_log->torchtitan_settings;
  if (logged.contains(kTitanRecomputeKey) && logged.at(kTitanRecomputeKey) == "selective" &&
      input.settings.emplace(kOption, "op").second)
    input.assumed.push_back(assumption_note("selective_recompute",
                                            "selective checkpointing is per operator; --set " +
                                                std::string(kOption) +
                                                "=2 selects every second layer",
                                            {{"setting", kOption}}, "--set"));
}

/// Marks the logged measurements as based on guesses if the import had to guess any settings. Also
/// marks the peak memory as partial if only the mean sample length is known, since the peak depends
/// on the longest sample.
void mark_guesses(const FrameworkRun& run, LogMeasurement& measurement) {
  Published& figures = measurement.figures;
  if (figures.source.empty()) return;
  if (run.has_only_mean_length && figures.peak_memory > Bytes(0))
    mark_memory_as_partial(figures, PartialMemory::kUnknownLongestSample);
  if (run.guessed.empty()) return;
  mark_as_guessed(figures, joined_options(run.guessed));
  measurement.notes.push_back(warning_note(
      "guessed_settings",
      "--measured learns from this run only if it is imported with " + joined_options(run.guessed),
      {{"options", joined_options(run.guessed)}}));
}

/// Adds the nearest plan to `problems` if the replicas of `run` do not divide its GPUs.
void add_plan_for_all_gpus(FrameworkRun run, const RunInput& input,
                           std::vector<Problem>& problems) {
  FrameworkOptions options = input.options;
  const std::int64_t gpus = options.num_gpus != 0 ? options.num_gpus : run.num_gpus;
  const std::int64_t replica = run.plan.tp * run.plan.cp * run.plan.pp;
  if (gpus % replica == 0) return;
  // A batch that follows from the replicas must not restrict their number.
  if (run.training.global_batch_size == 0 && run.microbatches == 1)
    run.training.global_batch_size = gpus * run.plan.micro_batch_size;
  // Only whole replicas can be written. Their number divides the GPUs, since it may set the batch.
  const auto replicas = std::bit_floor(std::max<std::uint64_t>(gpus / replica, 1));
  options.num_gpus = replica * std::gcd(gpus, static_cast<std::int64_t>(replicas));
  try {
    load_with_imported_keys(scenario_text(run, options), *options.library,
                            {"num_gpus=" + std::to_string(gpus)});
  } catch (const Error& error) {
    for (const Problem& found : error.problems())
      if (found.code == problem_code::kNearestPlan)
        problems.push_back(
            {.file = input.file, .path = found.path, .message = found.message, .code = found.code});
  }
}

/// Writes `run` as a scenario and parses it back, as other commands will. Errors are rewritten to
/// name the settings of the imported file instead of scenario fields.
Scenario parsed_scenario(const FrameworkRun& run, const RunInput& input, const std::string& name) {
  try {
    return parse_scenario(scenario_text(run, input.options), *input.options.library, name);
  } catch (const Error& error) {
    const bool is_infeasible = error.kind() == ErrorKind::kInfeasible;
    std::vector<Problem> problems = error.problems();
    for (Problem& problem : problems) {
      if (problem.code != problem_code::kNearestPlan || problem.remedies.empty()) continue;
      const Scenario asked = read_scenario_files(
          parse_json(scenario_text(run, input.options), name).root(), *input.options.library);
      const std::string keys = in_imported_keys(asked, problem.remedies.front().settings);
      if (!keys.empty()) problem.message += "; " + keys;
    }
    if (is_infeasible) add_plan_for_all_gpus(run, input, problems);
    throw with_unknown_causes(
        in_terms_of_settings({error.kind(), std::move(problems)}, name, input.file, run.sources),
        is_infeasible ? run.unknown : std::vector<UnknownSetting>());
  }
}

/// Returns the command that captures the imported run.
std::string capture_command(const RunInput& input, std::int64_t num_gpus) {
  const auto* const format = std::ranges::find(kRunFormats, input.format, &RunFormat::name);
  const std::string& topology = input.options.topology;
  // The file alone is not the imported run if --set has changed it, or if the shell would split its
  // name.
  const bool is_complete = input.settings.empty() &&
                           input.file.find_first_of(" \t'\"$;&|<>()*?`\\") == std::string::npos;
  std::string command = "COMMAND";
  if (is_complete && is_listed(input.file, "*.sh *.bash"))
    command = "bash " + input.file;
  else if (is_complete && !format->command.empty())
    command = std::string(format->command) + " " + input.file;
  return "stepcast capture --topology " + (topology.starts_with('{') ? "FILE" : topology) +
         " --gpus " + std::to_string(num_gpus) + " -o " + unused_file_name("run", ".json") +
         " -- " + command;
}

std::vector<Note> import_notes(const FrameworkRun& run, const RunInput& input,
                               const LogMeasurement& measurement) {
  std::vector<Note> notes = setting_notes(run.assumed, run.left_out);
  for (const Problem& problem : run.model.warnings) {
    const Note warning = warning_note(problem);
    notes.push_back(omission_note(warning.code, warning.text, warning.fields));
  }
  if (!run.unknown.empty()) {
    const std::string names = listed_names(run.unknown);
    notes.push_back(omission_note("ignored_settings", "unknown, but accepted: " + names,
                                  {{"settings", names}}));
    if (const std::string command = capture_command(input, run.num_gpus); may_change_step(names))
      notes.push_back(
          warning_note("wider_intervals",
                       "warning: the intervals are wider, since that may change the step; to "
                       "predict the run with it: " +
                           command,
                       {{"command", command}}));
  }
  for (const Note& note : measurement.notes) notes.push_back(prefixed_note("measured: ", note));
  return notes;
}

}  // namespace

std::vector<Note> setting_notes(const std::vector<Note>& assumed,
                                const std::vector<Note>& left_out) {
  std::vector<Note> notes;
  for (const Note& note : assumed) notes.push_back(prefixed_note("assumed: ", note));
  notes.insert(notes.end(), left_out.begin(), left_out.end());
  return notes;
}

std::vector<std::string_view> run_formats() {
  std::vector<std::string_view> names;
  for (const RunFormat& format : kRunFormats) names.push_back(format.name);
  return names;
}

bool is_fine_tuning_format(std::string_view format) {
  const auto* const known = std::ranges::find(kRunFormats, format, &RunFormat::name);
  return known != std::end(kRunFormats) && known->read == read_fine_tuning_input;
}

void RunInput::add_log(TrainingLog log) {
  const bool is_empty = !log.has_steps && log.whole_run_seconds_per_step == 0;
  if (given_log && is_empty && given_log->format != LogFormat::kUnknown) log.file = given_log->file;
  given_log = given_log ? completed_log(std::move(log), *given_log) : std::move(log);
}

void recognize_input(RunInput& input, const ReadLog& read_log) {
  std::string& format = input.format;
  const std::string& file = input.file;
  const bool is_swift_file =
      is_listed(file, "*args.json *logging.jsonl") && !find_swift_arguments(file).empty();
  if (format == kOutputFolderFormat ||
      (format == "auto" &&
       (is_trainer_output(file) || is_swift_file || !wandb_files_folder(file).empty())))
    return recognize_run_folder(input, read_log);
  const bool may_be_log =
      input.command.empty() &&
      is_one_of(format, {"auto", "megatron-lm", "torchtitan", kTrainerLogFormat});
  const std::string logged = may_be_log ? adopt_own_log(input, read_log(file)) : "";
  if (format == "auto")
    format = logged.empty() ? recognized_format(configuration_text(input), file) : logged;
  else if (logged != format && (!logged.empty() || format == kTrainerLogFormat))
    throw Error(
        ErrorKind::kInput,
        {{.file = file, .message = "is not in the format " + format + "; use auto instead"}});
}

ImportedRun import_run(RunInput input, const Library& library, const std::string& scenario_file) {
  const auto* const format = std::ranges::find(kRunFormats, input.format, &RunFormat::name);
  STEPCAST_CHECK(format != std::end(kRunFormats), input.format + " does not describe a run");
  input.options.library = &library;
  if (input.log()) {
    reject_rl_log(*input.log());
    input.options.logged_model = input.log()->model;
  }
  const FrameworkOptions given_options = input.options;
  complete_inferred_config(input);
  FrameworkRun run = format->read(input);
  if (run.imported_from.empty()) run.imported_from = input.format;
  choose_attention_for_precision(run);
  const TrainingLog* const log = input.log();
  if (log && run.num_gpus == 0) run.num_gpus = log->stated(RunFact::kGpus);
  if (run.num_gpus == 0 && input.options.num_gpus == 0) run.num_gpus = assumed_machine_gpus(input);
  run.assumed.insert(run.assumed.begin(), input.assumed.begin(), input.assumed.end());
  if (input.own_log)
    if (const auto beside = take_settings_beside_step(run.unknown); !beside.empty())
      leave_out_beside_step(
          run.left_out, listed_names(beside) + ": unknown, but by name without effect on a step");
  const Scenario scenario = parsed_scenario(run, input, scenario_file);
  // The scenario keeps the dropout only where a prediction warns of it.
  if (run.has_fused_attention_dropout && scenario.stack.attention_implementation == "AITER")
    run.traits.emplace_back("attention_dropout", true);
  if (scenario.model.name == kUnnamedModel) run.model.name = name_by_sizes(scenario.model, library);
  LogMeasurement measurement =
      log ? logged_measurement(input, given_options, scenario) : LogMeasurement{};
  mark_guesses(run, measurement);
  run.measured = measurement.figures;
  run.num_gpus = scenario.num_gpus;
  ImportedRun imported{.scenario = scenario_text(run, input.options),
                       .notes = import_notes(run, input, measurement)};
  if (!measurement.notes.empty()) imported.measurement_remark = measurement.notes.back().text;
  return imported;
}

}  // namespace stepcast

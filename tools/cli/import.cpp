// stepcast import: files of ours from what other programs write.
#include <algorithm>
#include <array>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <map>
#include <memory>

#include "sim/base/file_io.h"
#include "sim/base/file_pieces.h"
#include "sim/base/json_writer.h"
#include "sim/base/words.h"
#include "sim/interop/frameworks/deepspeed.h"
#include "sim/interop/frameworks/fine_tuning/fine_tuning_run.h"
#include "sim/interop/frameworks/logs/log_measurement.h"
#include "sim/interop/frameworks/logs/logged_configuration.h"
#include "sim/interop/frameworks/megatron/megatron_flags.h"
#include "sim/interop/frameworks/megatron/megatron_script.h"
#include "sim/interop/frameworks/nanotron.h"
#include "sim/interop/frameworks/nemo/nemo.h"
#include "sim/interop/frameworks/recognise.h"
#include "sim/interop/frameworks/settings.h"
#include "sim/interop/frameworks/torchtitan/torchtitan.h"
#include "sim/interop/topologies/node_sketch.h"
#include "sim/model/huggingface_quantization.h"
#include "sim/scenario/cluster.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/progress.h"

namespace stepcast::cli {
namespace {

struct ImportArguments {
  std::string format;
  std::string file;
  std::vector<std::string> command;  ///< the training command after `--`, instead of `file`
  std::string output;
  ImportOptions options;
  FrameworkOptions run;
  std::vector<std::string> variables;  ///< "NAME=VALUE"
  std::vector<std::string> further_files;
  std::string log_file;
  std::optional<TrainingLog> own_log;    ///< `file`, if that is a log
  std::optional<TrainingLog> given_log;  ///< `log_file`

  /// Returns the log whose measurements the scenario gets, or null.
  const TrainingLog* log() const { return given_log ? &*given_log : own_log ? &*own_log : nullptr; }
};

std::optional<Device> find_device(const std::string& name, const Library& library) {
  if (name.empty()) return std::nullopt;
  return load_device(name, library);
}

/// A cluster of such nodes.
template <NodeSketch (*read)(const std::string& text, const std::string& file)>
std::string topology_of(const ImportArguments& arguments, const Library& library) {
  const NodeSketch sketch = read(read_text_file(arguments.file, kMaxImportBytes), arguments.file);
  std::string text =
      topology_text(sketch, arguments.options, find_device(arguments.options.device, library));
  // What is written must be what `check` and all other commands accept.
  read_cluster(parse_json(text, arguments.output).root(), library);
  return text;
}

/// The config.json beside a model's weights, with every field that follows from it written out.
std::string model_of(const ImportArguments& arguments, const Library& library) {
  const std::string& file = arguments.file;
  Model model = load_model(file.find('/') == std::string::npos ? "./" + file : file, library);
  if (!arguments.options.name.empty()) model.name = arguments.options.name;
  for (const Problem& warning : model.warnings)
    std::fprintf(stderr, "warning: %s\n", warning.text().c_str());
  if (model.vision)
    std::fputs(
        "assumed: the size of a sample, in vision.parts.pixels.image and vision.text_tokens\n",
        stderr);
  if (const auto checkpoint = quantized_checkpoint(read_json_file(file).root()))
    std::fprintf(
        stderr,
        "left out: quantization_config: a model file has only the sizes, but these weights "
        "are in the format %s, which cannot be trained in full; %s\n",
        checkpoint->format.c_str(),
        checkpoint->base_weights.empty()
            ? "stepcast does not model that format"
            : ("for QLoRA set training.adapters, and training.base_weights to \"" +
               checkpoint->base_weights + "\"")
                  .c_str());
  JsonWriter json;
  write_model(json, model);
  return json.text();
}

std::map<std::string, std::string> variables_of(const std::vector<std::string>& words) {
  std::map<std::string, std::string> variables;
  for (const std::string& word : words) {
    const std::size_t equals = word.find('=');
    if (equals == 0 || equals == std::string::npos)
      throw Error(ErrorKind::kUsage, "--set " + word + ": expected NAME=VALUE, such as NNODES=16");
    variables[word.substr(0, equals)] = word.substr(equals + 1);
  }
  return variables;
}

void say_each(const char* before, const std::vector<std::string>& sentences) {
  for (const std::string& sentence : sentences)
    std::fprintf(stderr, "%s%s\n", before, sentence.c_str());
}

TrainingLog read_log_aloud(const std::string& file) {
  Activity activity("reading " + file);
  return read_training_log(file, [&](double share) { activity.advance(share); });
}

/// Returns the text of the file to import; of a log, the configuration in it.
std::string configuration_text(const ImportArguments& arguments) {
  if (arguments.own_log) return arguments.own_log->torchtitan_config;
  return read_text_file(arguments.file, kMaxImportBytes);
}

/// Returns the words of the training command, with the sizes that torchrun would take from its
/// environment if the command lacks them.
std::vector<std::string> command_words(const ImportArguments& arguments) {
  std::vector<std::string> words = arguments.command;
  const auto options =
      std::ranges::find_if(
          words,
          [](const std::string& word) { return word.starts_with("--") || word.ends_with(".py"); }) -
      words.begin();
  for (const auto& [variable, option] :
       {std::pair("PET_NNODES", "--nnodes="), std::pair("PET_NPROC_PER_NODE", "--nproc-per-node=")})
    if (const char* const value = std::getenv(variable))
      words.insert(words.begin() + options, option + std::string(value));
  return words;
}

FrameworkRun megatron_run(const ImportArguments& arguments) {
  if (!arguments.command.empty()) {
    FlagList flags =
        megatron_command_flags(command_words(arguments), variables_of(arguments.variables));
    return read_megatron_flags(flags);
  }
  if (arguments.own_log)
    return read_megatron_arguments(*arguments.own_log->megatron_arguments, arguments.file,
                                   variables_of(arguments.variables));
  return read_megatron_run(configuration_text(arguments), arguments.file,
                           variables_of(arguments.variables));
}

/// A run by its file of settings.
template <FrameworkRun (*read)(FlagList& settings, const FrameworkOptions& options)>
FrameworkRun run_of_settings(const ImportArguments& arguments) {
  FlagList settings = read_settings(configuration_text(arguments), arguments.file,
                                    variables_of(arguments.variables));
  return read(settings, arguments.run);
}

void require_topology(const ImportArguments& arguments) {
  if (arguments.run.topology.empty())
    throw Error(ErrorKind::kUsage,
                "a run's configuration does not name its cluster; add it with --topology (stepcast "
                "list topologies)");
}

/// Returns the measurements of the run's log. Options may turn the configuration in a log into
/// another run, which has none. Any other contradiction is an error.
LogMeasurement logged_measurement(const ImportArguments& arguments, const Scenario& scenario) {
  const TrainingLog& log = *arguments.log();
  std::vector<Problem> problems = contradictions(log, scenario);
  const FrameworkOptions& options = arguments.run;
  if (!arguments.given_log &&
      (overrides_configuration(log, variables_of(arguments.variables), options) ||
       (log.format == LogFormat::kMegatron && !problems.empty() &&
        (options.num_gpus != 0 || options.seq_len != 0))))
    return {.notes = {"nothing: the options describe another run than the logged one"}};
  if (problems.empty()) return measurement_of(log, scenario);
  problems.back().message +=
      "; give the log of this run, or correct the configuration with --gpus, --seq-len, --model or "
      "--set";
  throw Error(ErrorKind::kInput, std::move(problems));
}

/// Reads the scenario as other commands will. Its errors name the settings of the imported file.
Scenario parsed_scenario(const FrameworkRun& run, const FrameworkOptions& options,
                         const ImportArguments& arguments, const Library& library) {
  const std::string name = arguments.output == "-" ? "scenario" : arguments.output;
  try {
    return parse_scenario(scenario_text(run, options), library, name);
  } catch (const Error& error) {
    throw in_terms_of_settings(error, name, arguments.file, run.sources);
  }
}

/// Returns the scenario of an imported run, and prints what the import assumed and left out.
std::string checked_scenario(FrameworkRun run, FrameworkOptions options,
                             const ImportArguments& arguments, const Library& library) {
  options.name = arguments.options.name;
  const TrainingLog* const log = arguments.log();
  if (log && run.num_gpus == 0) run.num_gpus = log->stated(RunFact::kGpus);
  const Scenario scenario = parsed_scenario(run, options, arguments, library);
  const LogMeasurement measurement =
      log ? logged_measurement(arguments, scenario) : LogMeasurement{};
  run.measured = measurement.figures;
  say_each("assumed: ", run.assumed);
  say_each("left out: ", run.left_out);
  if (!run.unknown.empty())
    say_each("left out: unknown, but accepted: ", {listed_names(run.unknown)});
  say_each("measured: ", measurement.notes);
  return scenario_text(std::move(run), options);
}

/// A training run of another framework.
template <FrameworkRun (*read)(const ImportArguments& arguments)>
std::string scenario_of(const ImportArguments& arguments, const Library& library) {
  require_topology(arguments);
  return checked_scenario(read(arguments), arguments.run, arguments, library);
}

std::string recognized_format(const std::string& text, const std::string& file) {
  const std::string_view format = format_of(text, file);
  if (format.empty())
    throw Error(ErrorKind::kInput, {{.file = file,
                                     .message = "has an unrecognized format; specify the format "
                                                "instead of auto (stepcast import --help)"}});
  return std::string(format);
}

/// A fine-tuning run, which may have several files.
std::string fine_tuning_scenario_of(const ImportArguments& arguments, const Library& library) {
  require_topology(arguments);
  std::vector<RunFile> files = {{arguments.format, arguments.file, configuration_text(arguments)}};
  for (const std::string& file : arguments.further_files) {
    const std::string text = read_text_file(file, kMaxImportBytes);
    files.push_back({recognized_format(text, file), file, text});
  }
  FrameworkOptions options = arguments.run;
  std::map<std::string, std::string> settings = variables_of(arguments.variables);
  if (arguments.log()) complete_from_trainer_log(*arguments.log(), files, settings, options);
  const FrameworkRun run = read_fine_tuning_run(files, settings, options, library);
  options.model.clear();  // The run has the model already.
  return checked_scenario(run, options, arguments, library);
}

enum class Subject : std::uint8_t { kNode, kModel, kRun, kFineTuning };

/// What other programs write, and the file of ours that it becomes. To add one: a row.
struct Format {
  std::string_view name;
  Subject about;  ///< which options are of use
  std::string (*text)(const ImportArguments& arguments, const Library& library);
};

constexpr std::array kFormats = {
    Format{"nccl-topology", Subject::kNode, topology_of<read_nccl_topology>},
    Format{"nvidia-smi-topo", Subject::kNode, topology_of<read_nvidia_smi_topology>},
    Format{"huggingface-config", Subject::kModel, model_of},
    Format{"megatron-lm", Subject::kRun, scenario_of<megatron_run>},
    Format{"megatron-bridge", Subject::kRun, scenario_of<run_of_settings<read_bridge_run>>},
    Format{"nemo", Subject::kRun, scenario_of<run_of_settings<read_nemo_run>>},
    Format{"torchtitan", Subject::kRun, scenario_of<run_of_settings<read_torchtitan_run>>},
    Format{"nanotron", Subject::kRun, scenario_of<run_of_settings<read_nanotron_run>>},
    Format{"deepspeed", Subject::kRun, scenario_of<run_of_settings<read_deepspeed_run>>},
    Format{"axolotl", Subject::kFineTuning, fine_tuning_scenario_of},
    Format{"llama-factory", Subject::kFineTuning, fine_tuning_scenario_of},
    Format{"trl", Subject::kFineTuning, fine_tuning_scenario_of},
    Format{"torchtune", Subject::kFineTuning, fine_tuning_scenario_of},
    Format{"peft", Subject::kFineTuning, fine_tuning_scenario_of},
    Format{"accelerate", Subject::kFineTuning, fine_tuning_scenario_of},
    Format{kTrainerLogFormat, Subject::kFineTuning, fine_tuning_scenario_of},
};

const Format& find_format(const std::string& name) {
  std::string known;
  for (const Format& format : kFormats) {
    if (format.name == name) return format;
    known += (known.empty() ? "" : ", ") + std::string(format.name);
  }
  throw Error(ErrorKind::kUsage, "import " + name + ": unknown format; known: " + known);
}

/// An option of another kind of file would change nothing.
void refuse_useless_options(const Format& format, const Options& options) {
  const bool is_fine_tuning = format.about == Subject::kFineTuning;
  for (const Option& option : options.all()) {
    if (!option.given || !option.names.starts_with("--") || option.names == "--name") continue;
    const auto require = [&](bool applies, const char* subjects) {
      if (applies) return;
      throw Error(ErrorKind::kUsage, option.names + " applies only to " + subjects + ", and " +
                                         std::string(format.name) +
                                         " does not describe one; remove the option");
    };
    if (is_one_of(option.names, {"--with", "--samples", "--mean-length", "--length-sd"}))
      require(is_fine_tuning, "fine-tuning runs");
    else if (is_one_of(option.names, {"--topology", "--gpus", "--set", "--model", "--seq-len",
                                      "--accept", "--log"}))
      require(is_fine_tuning || format.about == Subject::kRun, "runs");
    else
      require(format.about == Subject::kNode, "nodes");
  }
}

/// Reads the file to import as a log, and returns the format of the configuration in it. Returns ""
/// if the file is no log.
std::string read_own_log(ImportArguments& arguments) {
  const std::string& file = arguments.file;
  TrainingLog log = read_log_aloud(file);
  const bool is_long = RegularFile(file).size() > kMaxImportBytes;
  if (log.format == LogFormat::kUnknown || log.format == LogFormat::kProgressBar) {
    if (!is_long) return "";
    throw Error(ErrorKind::kInput,
                {{.file = file,
                  .message = "is larger than 4 MiB, which only a log may be, and has no lines of "
                             "Megatron-LM, torchtitan or the Trainer in its first 256 MiB"}});
  }
  // A file with a command line is a launch script, even if it quotes some iterations.
  if (log.format == LogFormat::kMegatron && !log.megatron_arguments && !is_long &&
      read_text_file(file, kMaxImportBytes).find("--num-layers") != std::string::npos)
    return "";
  const bool has_model = !arguments.run.model.empty() || !arguments.further_files.empty();
  arguments.own_log = std::move(log);
  return std::string(format_of_configuration(*arguments.own_log, has_model));
}

/// Replaces the format "auto", and reads the logs.
void recognize_files(ImportArguments& arguments) {
  std::string& format = arguments.format;
  const std::string& file = arguments.file;
  if (!arguments.command.empty()) {
    if (!file.empty() || !is_one_of(format, {"auto", "megatron-lm"}))
      throw Error(ErrorKind::kUsage,
                  "arguments after -- take the place of the file, and only for megatron-lm: "
                  "stepcast import megatron-lm --topology NAME -o FILE -- ARGS...");
    format = "megatron-lm";
  }
  const bool may_be_log =
      arguments.command.empty() &&
      is_one_of(format, {"auto", "megatron-lm", "torchtitan", kTrainerLogFormat});
  const std::string logged = may_be_log ? read_own_log(arguments) : "";
  if (format == "auto") {
    format =
        logged.empty() ? recognized_format(read_text_file(file, kMaxImportBytes), file) : logged;
    std::fprintf(stderr, "read as: %s\n", format.c_str());
  } else if (logged != format && (!logged.empty() || format == kTrainerLogFormat)) {
    throw Error(
        ErrorKind::kInput,
        {{.file = file, .message = "is not in the format " + format + "; use auto instead"}});
  }
  if (!arguments.log_file.empty()) arguments.given_log = read_log_aloud(arguments.log_file);
}

int import_command(ImportArguments arguments, const Options& options) {
  recognize_files(arguments);
  const Format& format = find_format(arguments.format);
  refuse_useless_options(format, options);
  if (arguments.options.name.empty() && arguments.output != "-" && format.about == Subject::kNode)
    arguments.options.name = std::filesystem::path(arguments.output).stem();
  const Library library = find_library();
  arguments.run.library = &library;
  write_output(arguments.output, format.text(arguments, library));
  return 0;
}

}  // namespace

void add_import(Options& options, std::function<int()>& run) {
  const auto arguments = std::make_shared<ImportArguments>();
  ImportOptions& import = arguments->options;
  options
      .add("format", arguments->format,
           "auto (detect the format), nccl-topology (XML from NCCL_TOPO_DUMP_FILE), "
           "nvidia-smi-topo (nvidia-smi topo -m), huggingface-config (a model's config.json), "
           "megatron-lm (a launch script, a list of flags, or the arguments in a run's log), or a "
           "run configuration of megatron-bridge, nemo, torchtitan, nanotron, deepspeed, axolotl, "
           "llama-factory, trl, torchtune, accelerate or peft (adapter_config.json), or "
           "trainer-log (a log of the Hugging Face Trainer)")
      .required();
  options
      .add(
          "file", arguments->file,
          "the file to import; for megatron-lm, -- ARGS... gives the arguments of torchrun instead")
      .required()
      .or_command(arguments->command);
  options.add("-o,--output", arguments->output, "the file to write; - is standard output")
      .writes_file()
      .required();
  options.add(
      "--name", import.name,
      "name of the topology, model or scenario (default: that of the output file or the weights)");
  options
      .add("--topology", arguments->run.topology,
           "for a run: the cluster, a shipped name or a file")
      .named_in("topologies");
  options
      .add("--gpus", arguments->run.num_gpus,
           "for a run: number of GPUs, if the file does not give it")
      .between(1, 1 << 24);
  options
      .add("--set", arguments->variables,
           "for a run: set a variable or argument of its script (NNODES=16, 1=7B), a flag "
           "(seq-length=4096) or a configuration setting")
      .may_repeat();
  options
      .add(
          "--model", arguments->run.model,
          "for a run: the model, a shipped name or a file, if the configuration has no model sizes")
      .named_in("models");
  options
      .add("--seq-len", arguments->run.seq_len,
           "for a run: sequence length in tokens, if the file does not give it")
      .between(1, 1 << 24);
  options
      .add("--accept", arguments->run.accepted,
           "for a run: unknown settings to ignore, separated by commas, or all; the scenario "
           "records them")
      .separated_by(',')
      .may_repeat();
  options.add("--log", arguments->log_file,
              "for a run: its log, whose step time and peak memory predict and fit then use");
  options
      .add("--with", arguments->further_files,
           "for fine-tuning: another file of the run, such as Accelerate's or DeepSpeed's")
      .may_repeat();
  options.add("--samples", arguments->run.samples, "for fine-tuning: samples in the training set")
      .between(1, std::int64_t{1} << 40);
  options
      .add("--mean-length", arguments->run.mean_length,
           "for fine-tuning: mean tokens of a sample (default: every sample has the limit)")
      .between(1, 1 << 24);
  options
      .add("--length-sd", arguments->run.length_sd,
           "for fine-tuning: standard deviation of the lengths (default: half of their mean)")
      .between(0, 1 << 24);
  options.add("--device", import.device, "a shipped device or a file").named_in("devices");
  options
      .add("--device-profile", import.device_profile,
           "a shipped name or a file; default: chosen for the device")
      .named_in("device_profiles");
  options.add("--network-profile", import.network_profile, "a shipped name or a file")
      .named_in("network_profiles");
  options.add("--nodes", import.num_nodes, "number of nodes").between(1, 1 << 20);
  options.add("--nics", import.nics, "only these NICs, separated by commas").separated_by(',');
  options.add("--nic-bandwidth", import.nic_bandwidth, "bandwidth per NIC, such as \"400 Gb/s\"");
  options.add("--nvlink-bandwidth", import.nvlink_bandwidth,
              "bandwidth per NVLink and direction (default: that of the device's generation)");
  options.add("--pcie-bandwidth", import.pcie_bandwidth, "bandwidth per GPU slot and direction");
  options.add(
      "--socket-bandwidth", import.socket_bandwidth,
      "bandwidth between two CPU sockets, per direction, if the GPUs are connected by PCIe");
  options.add("--host-power", import.host_power, "power of a node under load, excluding its GPUs");
  run = [arguments, &options] { return import_command(*arguments, options); };
}

}  // namespace stepcast::cli

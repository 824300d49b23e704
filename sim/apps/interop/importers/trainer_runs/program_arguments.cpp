#include "sim/apps/interop/importers/trainer_runs/program_arguments.h"

#include <filesystem>

#include "sim/apps/interop/importers/fine_tuning/custom_program.h"
#include "sim/apps/interop/importers/fine_tuning/rl_methods.h"
#include "sim/apps/interop/importers/fine_tuning/trainer.h"
#include "sim/apps/interop/importers/recognise.h"
#include "sim/apps/interop/importers/trainer_runs/python_source.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

/// The settings, by their names in TRL, for which the importer looks up default values in the
/// source code of the user's training script.
constexpr std::string_view kDefaultedKeys =
    "model_name_or_path max_length max_seq_length use_peft lora_r lora_alpha lora_dropout "
    "lora_target_modules lora_modules_to_save load_in_4bit load_in_8bit use_bnb_nested_quant "
    "packing optim per_device_train_batch_size gradient_accumulation_steps gradient_checkpointing "
    "num_train_epochs max_steps bf16 fp16 torch_dtype beta use_unsloth use_unsloth_gc use_liger "
    "use_liger_kernel torch_compile deepspeed fsdp use_dora padding_free tf32 attn_implementation "
    "activation_offloading precompute_ref_log_probs packing_strategy loss_type";
/// The Python classes and functions whose keyword arguments are imported as settings of the run.
constexpr std::string_view kConfiguringCalls =
    "TrainingArguments SFTConfig DPOConfig SFTTrainer DPOTrainer LoraConfig "
    "FastLanguageModel.get_peft_model";
/// The calls that may give the model's dtype, in rising order of precedence.
constexpr std::string_view kLoadingCalls =
    "dict .from_config Model.from_pretrained ToText.from_pretrained Generation.from_pretrained "
    "ForCausalLM.from_pretrained";
/// TRL's trainers, in order of precedence for a program that mentions several.
constexpr std::string_view kTrlTrainers =
    "GRPO PPO RLOO OnlineDPO XPO NashMD KTO ORPO CPO SimPO BCO GKD Reward DPO";
constexpr std::string_view kOtherHeads =
    "SequenceClassification TokenClassification ImageClassification Seq2SeqLM MaskedLM "
    "QuestionAnswering";

constexpr std::string_view kArgumentModules = "args argument arguments params *_args *_arguments";

/// Returns the file name of the Python program or module `name`.
std::string python_file_name(std::string name) {
  if (!name.ends_with(".py")) {
    std::ranges::replace(name, '.', '/');
    name += ".py";
  }
  return name;
}

class TrainingProgram {
 public:
  TrainingProgram(const TrainingCommand& command, const std::string& script,
                  std::vector<Note>& assumed)
      : name_(std::filesystem::path(command.program).filename()) {
    const auto program = command.files.find(python_file_name(command.program), script);
    if (!program) return;
    if (!program->why_unknown.empty())
      leave_out(assumed, "the settings in the code of " + name_ +
                             ", which is unknown: " + program->why_unknown);
    else if (program->is_substitute)
      assumed.push_back(assumption_note("configuration_file",
                                        command.program + " is the file " + program->path,
                                        {{"name", command.program}, {"file", program->path}}));
    code_ = python_code(program->text);
    for (const std::string& module : imported_modules(code_))
      if (is_listed(module.substr(module.rfind('.') + 1), kArgumentModules))
        if (const auto file = command.files.find(python_file_name(module), program->path))
          imported_ += python_code(file->text) + "\n";
  }

  const std::string& name() const { return name_; }
  const std::string& code() const { return code_; }
  /// Returns the default values of the program's arguments, including arguments declared in
  /// imported modules such as arguments.py.
  std::vector<Flag> defaults() const { return argument_defaults(imported_ + code_); }
  /// Returns keyword arguments from the script's calls of TrainingArguments, LoraConfig and the
  /// other kConfiguringCalls. `find` selects and parses the arguments; for example,
  /// literal_arguments returns those with literal values.
  std::vector<Flag> keywords(decltype(literal_arguments) find) const {
    std::vector<Flag> flags;
    for (const std::string& function : split_at(kConfiguringCalls, " "))
      for (Flag& flag : find(code_, function)) {
        if (flag.name == "r") flag.name = "lora_r";
        flags.push_back(std::move(flag));
      }
    return flags;
  }
  /// Returns the Trainer settings that the user's script takes from its own command-line options.
  /// Each Flag holds the setting's name and, as its value, the option's name. For example,
  /// `max_length=args.cutoff` yields "max_length" with the value "cutoff".
  std::vector<Flag> custom_names() const {
    std::vector<Flag> flags = keywords(forwarded_options);
    std::erase_if(flags, [](const Flag& flag) {
      return !is_listed(flag.name, kDefaultedKeys) || is_listed(flag.values[0], kDefaultedKeys);
    });
    return flags;
  }
  bool is_read() const { return !code_.empty(); }
  bool has(std::string_view text) const { return code_.find(text) != std::string::npos; }
  /// Returns whether the code gives `name` the `value`, in a call or in an assignment.
  bool sets(const std::string& name, const std::string& value) const {
    return has(name + "=" + value) || has(name + " = " + value);
  }
  bool is_named(std::string_view words) const {
    return std::ranges::any_of(words_of_name(name_),
                               [&](const std::string& word) { return is_listed(word, words); });
  }

  /// Returns whether the user's training script adds LoRA adapters regardless of its command-line
  /// arguments.
  bool always_adds_adapters() const {
    if (has("get_peft_model(")) return always_runs(code_, "get_peft_model(");
    return always_runs(code_, "LoraConfig(") && always_runs(code_, ",peft_config=") &&
           !sets("peft_config", "None");
  }

  /// Returns the kind of trainer, such as "sft" or "dpo", inferred from the program's file name or
  /// source code. Returns "" if it cannot be inferred.
  std::string trainer() const {
    const std::vector<std::string> trainers = split_at(kTrlTrainers, " ");
    // The name may also mention another stage of the project, as in sft_for_dpo.py or dpo.run_sft.
    if (is_listed(name_, "*.sft *.run_sft *.train_sft")) return "sft";
    const bool is_sft = is_named("sft") && (has("SFTTrainer") || sets("trainer", "Trainer("));
    for (const std::string& trainer : trainers)
      if (is_named(lower_case(trainer)) && (has(trainer) || !(is_sft || has("SFTTrainer("))))
        return lower_case(trainer);
    if (is_sft) return "sft";
    for (const std::string& trainer : trainers)
      if (has(trainer + "Trainer(") || has(trainer + "Trainer)")) return lower_case(trainer);
    return is_named("sft") || has("Trainer(") ? "sft" : "";
  }

 private:
  std::string name_, code_, imported_;
};

void reject_other_heads(const TrainingProgram& program, const TrainingCommand& command,
                        const std::string& script) {
  for (const std::string& head : split_at(kOtherHeads, " "))
    if (program.has("ModelFor" + head) && !program.has("ForCausalLM"))
      throw Error(ErrorKind::kUnsupported,
                  {{.file = script,
                    .line = command.line,
                    .message = program.name() + " trains a model for " + head +
                               ", which is not supported; only causal language models are",
                    .unsupported = true}});
}

/// Infers the import format, such as "trl" or "llama-factory", of a command that has no
/// configuration file.
std::string format_of_arguments(const TrainingProgram& program, Config& arguments) {
  if (program.has("sft_main(")) return "ms-swift";
  if (program.is_named("llamafactory lmf") || program.has("run_exp(") ||
      arguments.has("finetuning_type") || (arguments.has("stage") && arguments.has("template")))
    return "llama-factory";
  // If the script's source is unavailable, recognize TRL's own scripts by name. A generic name such
  // as sft.py counts only if the command has none of the arguments that are typical of custom
  // scripts.
  const bool is_trl = program.is_read()
                          ? program.has("SFTConfig") || program.has("DPOConfig")
                          : program.is_named("trl") ||
                                (is_one_of(program.name(), {"sft.py", "dpo.py"}) &&
                                 !arguments.peek("model_max_length block_size data_path use_lora"));
  return is_trl ? "trl" : std::string(kCustomProgramFormat);
}

/// Guesses the LoRA target modules from the program's source: "all-linear" if it targets all linear
/// layers, and otherwise the projection names that appear as string literals.
std::vector<std::string> modules_in_code(const TrainingProgram& program) {
  if (program.has("all-linear") || program.has("_linear_names(")) return {"all-linear"};
  std::vector<std::string> modules;
  for (const std::string& name :
       split_at("q_proj k_proj v_proj o_proj gate_proj up_proj down_proj", " "))
    if (program.has('"' + name + '"') || program.has("'" + name + "'")) modules.push_back(name);
  return modules;
}

/// Returns the settings found in the program's source (argument defaults and hard-coded values),
/// under their TRL names.
Config defaults_in_code(const TrainingProgram& program) {
  std::vector<Flag> flags = program.defaults();
  std::ranges::move(program.keywords(literal_arguments), std::back_inserter(flags));
  Config defaults(FlagList(program.name(), std::move(flags)));
  for (const Flag& key : program.custom_names())
    if (const Flag* const option = defaults.find(key.values[0]))
      defaults.add_derived(key.name, key.values[0], option->values);
  add_trl_names(defaults);
  // Assume that a program without TRL's ModelConfig loads the model itself, perhaps in another
  // file. The model's dtype then defaults as in Transformers, not as in TRL.
  std::string dtype;
  if (program.has("torch_dtype=torch.bfloat16")) dtype = "bfloat16";
  if (program.has("ForCausalLM.from_pretrained(") && !program.has("dtype")) dtype = kDefaultDtype;
  if (program.has("torch_dtype=torch.float32")) dtype = "float32";
  for (const std::string& function : split_at(kLoadingCalls, " "))
    for (const Flag& flag : literal_arguments(program.code(), function))
      if (is_listed(flag.name, "dtype torch_dtype"))
        dtype = flag.values.front();
      else if (flag.name == "attn_implementation")
        defaults.add(flag);
  if (!defaults.has("torch_dtype") && program.is_read() && !program.has("ModelConfig"))
    defaults.add({.name = "torch_dtype",
                  .values = {dtype.empty() ? "auto" : dtype},
                  .written_as = dtype.empty() ? kGuessedDtype : ""});
  if (const auto modules = modules_in_code(program);
      !modules.empty() && !defaults.has("lora_target_modules"))
    defaults.add({.name = "lora_target_modules", .values = modules});
  const auto turn_on = [&](const char* key) {
    if (!defaults.has(key)) defaults.add({.name = key, .values = {"true"}});
  };
  if (always_runs(program.code(), "FastLanguageModel.from_pre")) turn_on("use_unsloth");
  if (defaults.word("use_gradient_checkpointing") == "unsloth") turn_on("use_unsloth_gc");
  if (program.sets("load_in_4bit", "True")) turn_on("load_in_4bit");
  if (!defaults.peek("load_in_*") && always_runs(program.code(), "load_in_8bit=True"))
    turn_on("load_in_8bit");
  if (program.sets("bnb_4bit_use_double_quant", "True")) turn_on("use_bnb_nested_quant");
  return defaults;
}

/// If the user's script passes one of its own command-line options unchanged to a Trainer setting,
/// renames that option in `arguments`. For example, with `max_length=args.cutoff`, "cutoff" becomes
/// "max_length". One option may supply several settings.
void rename_custom_options(const TrainingProgram& program, std::vector<Flag>& arguments) {
  const std::vector<Flag> given = arguments;
  for (const Flag& key : program.custom_names()) {
    if (std::ranges::count(arguments, key.name, &Flag::name) > 0) continue;
    std::erase_if(arguments, [&](const Flag& argument) { return argument.name == key.values[0]; });
    for (const Flag& argument : given)
      if (argument.name == key.values[0]) arguments.emplace_back(argument).name = key.name;
  }
}

/// Replaces each store_false option in `arguments` with its destination, turned off.
void apply_negating_options(const TrainingProgram& program, std::vector<Flag>& arguments) {
  for (const Flag& option : program.defaults())
    for (Flag& argument : arguments) {
      // The command's reader has already turned --no_X into X=false.
      const bool is_negated = std::ranges::count(argument.values, "false") > 0;
      if (option.written_as != (is_negated ? "no_" : "") + argument.name ||
          option.name.starts_with("no_"))
        continue;
      argument.name = option.name;
      argument.values = {"false"};
    }
}

/// Returns whether the program turns activation checkpointing on, whatever its arguments are.
bool always_checkpoints(const TrainingProgram& program, bool is_quantized) {
  // PEFT's prepare_model_for_kbit_training() enables checkpointing for a quantized model by
  // default.
  return always_runs(program.code(), ".gradient_checkpointing_enable(") ||
         (is_quantized && always_runs(program.code(), "prepare_model_for_kbit_training(model)"));
}

/// Adds the defaults found in the program's source to `file`, and decides whether the run trains
/// adapters. `given` holds the explicit arguments, which take precedence.
void add_program_defaults(const TrainingProgram& program, Config given, RunFile& file,
                          std::vector<Note>& assumed) {
  add_trl_names(given);
  Config defaults = defaults_in_code(program);
  const bool has_own_options = program.is_read()
                                   ? !program.has("ModelConfig") && !program.has("get_peft_config(")
                                   : file.format != "trl";
  if (has_own_options && !given.has("use_peft") && !defaults.has("use_peft")) {
    if (given.peek("lora_r lora_alpha lora_target_modules") != nullptr ||
        program.always_adds_adapters()) {
      defaults.add({.name = "use_peft", .values = {"true"}});
    } else if (program.has("LoraConfig(") || program.has("get_peft_model(") ||
               program.is_named("lora qlora peft")) {
      throw Error(
          ErrorKind::kUsage,
          {{.file = file.path,
            .message = program.name() + " may train adapters, but no argument says so; add --set "
                                        "use_peft=true or --set use_peft=false",
            .related = {"--set"}}});
    }
  }
  const auto is_on = [&](const char* key) { return (given.has(key) ? given : defaults).on(key); };
  if (given.on("load_in_8bit")) defaults.add({.name = "load_in_4bit", .values = {"false"}});
  const bool uses_peft = is_on("use_peft"), is_quantized = is_on("load_in_4bit");
  if (always_checkpoints(program, is_quantized || is_on("load_in_8bit"))) {
    // This overrides the command's argument too, but not --set.
    file.arguments.push_back({.name = "gradient_checkpointing", .values = {"true"}});
    defaults.add(file.arguments.back());
  }
  const bool is_dpo = config_of(file, {}).word("trainer") != "sft";
  std::string listed;
  for (const std::string& key : split_at(kDefaultedKeys, " ")) {
    const bool is_length = is_listed(key, "max_*length");
    if (!defaults.has(key) || given.has(key) ||
        (is_length && given.peek("max_length max_seq_length")) ||
        (!uses_peft && is_listed(key, "lora_* load_in_* use_dora")) || (key == "beta" && !is_dpo) ||
        (is_listed(key, "precompute_* packing_strategy loss_type") && file.format != "trl") ||
        (key == "attn_implementation" && defaults.word(key) == "auto") ||
        (key == "use_unsloth_gc" && !is_on("use_unsloth")) ||
        (!is_quantized && key == "use_bnb_nested_quant"))
      continue;
    const std::vector<std::string> values = defaults.find(key)->values;
    file.arguments.push_back({.name = key, .values = values});
    if (defaults.find(key)->written_as == kGuessedDtype)
      file.arguments.back().written_as = kGuessedDtype;
    if (is_one_of(values.front(), {"false", "auto", kDefaultDtype})) continue;
    listed += " " + key;
    for (const std::string& value : values) listed += (&value == values.data() ? "=" : ",") + value;
  }
  if (!listed.empty())
    assumed.push_back(assumption_note(
        "program_defaults", program.name() + " supplies" + listed + "; --set changes any of these",
        {{"program", program.name()}}, "--set"));
}

/// Names the sizes of a step that the program's code sets in a way that is not evaluated.
void leave_out_computed_sizes(const TrainingProgram& program, Config known,
                              std::vector<Note>& assumed) {
  add_trl_names(known);
  for (const Flag& flag : program.keywords(computed_arguments)) {
    const std::string keys =
        is_listed(flag.name, "max_length max_seq_length") ? "max_length max_seq_length" : flag.name;
    if (is_listed(
            flag.name,
            "per_device_train_batch_size gradient_accumulation_steps max_length max_seq_length") &&
        !known.peek(keys) && !known.is_null(flag.name))
      leave_out(assumed, flag.name + ", which " + program.name() +
                             " sets to a value that is not a literal number; add --set " +
                             flag.name + "=N");
  }
}

/// Returns the training configuration file, if there is one. A file that the user supplied takes
/// precedence, and is removed from `run.files`. Otherwise the file that the command names is read.
std::optional<RunFile> take_config_file(const TrainingCommand& command, const std::string& script,
                                        DescribedRun& run) {
  const auto given = std::ranges::find_if(run.files, [](const RunFile& file) {
    return !is_one_of(file.format, {"accelerate", "deepspeed"});
  });
  if (given != run.files.end()) {
    RunFile file = std::move(*given);
    run.files.erase(given);
    return file;
  }
  if (command.config_file.empty()) return std::nullopt;
  const auto named = command.files.read(command.config_file, script, run.assumed);
  if (!named)
    throw Error(ErrorKind::kUsage, {{.file = script,
                                     .line = command.line,
                                     .message = "the configuration " + command.config_file +
                                                " was not found; add it with --with FILE",
                                     .related = {"--with"}}});
  const std::string& path = named->path;
  RunFile file{.format = "", .path = path, .text = named->text};
  file.format = format_of(file.text, path);
  if (is_swift_program(command.program)) file.format = "ms-swift";
  if (file.format.empty() && command.program.starts_with("trl ")) file.format = "trl";
  if (!is_one_of(file.format, {"axolotl", "llama-factory", "ms-swift", "trl", "torchtune"}))
    throw Error(ErrorKind::kUnsupported,
                {{.file = script,
                  .line = command.line,
                  .message = path + " is not a configuration of axolotl, LLaMA-Factory, "
                                    "ms-swift, TRL or torchtune; other formats are not supported",
                  .unsupported = true}});
  return file;
}

}  // namespace

void add_training_file(const TrainingCommand& command, const std::string& script,
                       const std::map<std::string, std::string>& settings, DescribedRun& run) {
  const TrainingProgram program(command, script, run.assumed);
  reject_other_heads(program, command, script);
  const std::optional<RunFile> config = take_config_file(command, script, run);
  RunFile file = config.value_or(RunFile{.format = "", .path = script, .text = "{}"});
  file.arguments = command.arguments;
  // The arguments' line numbers refer to the launch script. Clear them, because error messages
  // would show them as lines of the config file.
  if (config)
    for (Flag& argument : file.arguments) argument.line = 0;
  apply_negating_options(program, file.arguments);
  rename_custom_options(program, file.arguments);
  Config given = config_of(file, settings);
  if (!config)
    file.format =
        is_swift_program(command.program) ? "ms-swift" : format_of_arguments(program, given);
  if (file.format == "ms-swift" && program.is_named("rlhf") && !given.has("rlhf_type"))
    file.arguments.push_back({.name = "rlhf_type", .values = {"dpo"}});
  if (is_one_of(file.format, {"trl", kCustomProgramFormat})) {
    std::string trainer = program.trainer();
    if (trainer.empty() && file.format != "trl") trainer = given.has("beta") ? "dpo" : "sft";
    if (!trainer.empty()) file.arguments.push_back({.name = "trainer", .values = {trainer}});
    if (!command.program.starts_with("trl "))
      run.assumed.push_back(assumption_note(
          "custom_program",
          program.name() + (program.is_read() ? "" : ", which is not here,") + " runs " +
              (file.format == "trl" ? "a trainer of TRL" : "Transformers' Trainer") +
              " as its arguments say, and changes nothing else",
          {{"program", program.name()}}));
    add_program_defaults(program, std::move(given), file, run.assumed);
    leave_out_computed_sizes(program, config_of(file, settings), run.assumed);
  }
  run.files.insert(run.files.begin(), std::move(file));
}

}  // namespace stepcast

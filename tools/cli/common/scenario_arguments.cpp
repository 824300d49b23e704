#include "tools/cli/common/scenario_arguments.h"

#include <algorithm>
#include <cstdio>
#include <functional>
#include <iterator>
#include <map>
#include <utility>

#include "sim/apps/choose/search/training_changes.h"
#include "sim/apps/choose/study/resizing/resizing.h"
#include "sim/base/json_writer.h"
#include "sim/base/named_by.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/number_suffix.h"
#include "sim/base/text/text_wrap.h"
#include "sim/base/text_encoding.h"
#include "sim/base/words.h"
#include "sim/question/measurements.h"
#include "sim/scenario/references.h"
#include "sim/scenario/spellings.h"
#include "sim/stepcast.h"
#include "sim/topology/network_kinds.h"
#include "tools/cli/common/cluster_names.h"
#include "tools/cli/common/output.h"
#include "tools/cli/common/progress.h"

namespace stepcast::cli {

/// A flag that sets one field of the scenario.
struct FieldFlag {
  const char* names;
  const char* path;
  const char* help;
  /// The `stepcast list` category from which shell completion takes this flag's possible values.
  const char* category = "";
  /// The field value that a boolean flag sets, or null if the flag takes an argument.
  const char* value = nullptr;
  /// Converts the flag's argument to the field's value; may be null.
  std::string (*convert)(const std::string&) = nullptr;
};

namespace {

constexpr FieldFlag switch_flag(const char* names, const char* path, const char* value,
                                const char* help) {
  return {names, path, help, "", value};
}

/// Converts comma-separated module names, such as "q_proj,v_proj", to a JSON list. Returns
/// "all_linear" for both "all_linear" and PEFT's spelling, "all-linear".
std::string module_list(const std::string& names) {
  if (names == "all-linear" || names == "all_linear") return "all_linear";
  std::string list;
  for (std::size_t begin = 0; begin <= names.size();) {
    const std::size_t end = std::min(names.find(',', begin), names.size());
    list += list.empty() ? "[" : ", ";
    append_json_string(list, names.substr(begin, end - begin));
    begin = end + 1;
  }
  return list + "]";
}

/// Converts a price such as "0.40" or "$0.40" to "0.4 USD/h". Returns any other text unchanged.
std::string dollars_per_hour(const std::string& price) {
  const auto number = hourly_price(price);
  return number ? number_text(*number) + " USD/h" : price;
}

/// Returns the batch size `count` unchanged. Throws for a value in millions, such as "4M", because
/// the user means tokens and the batch size counts sequences.
std::string sequence_count(const std::string& count) {
  if (!count.ends_with('M')) return count;
  throw Error(ErrorKind::kUsage,
              "--global-batch-size " + count +
                  ": the batch counts sequences; divide its tokens by --seq-len",
              {"--global-batch-size"});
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
    {"--stack", "stack", "the software (default: megatron-core; to fine-tune, transformers)",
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

bool is_plan_change(const std::string& change) { return Override(change).is_inside("plan"); }

bool is_fine_tuning(const Changes& changes) {
  return std::ranges::any_of(kFineTuningFlags, [&](const FieldFlag& flag) {
    return value_set(changes, flag.path).has_value();
  });
}

std::string first_name(const FieldFlag& flag) {
  const std::string names = flag.names;
  return names.substr(0, names.find(','));
}

/// Rejects an ambiguous count such as "50.000", whose point may separate thousands.
void require_clear_count(const FieldFlag& flag, const std::string& text) {
  const std::string_view path = flag.path;
  if (!takes_suffix(path.substr(path.rfind('.') + 1))) return;
  if (const std::string error = ambiguous_point(text); !error.empty())
    throw Error(ErrorKind::kUsage, first_name(flag) + ": " + error, {first_name(flag)});
}

/// Gives a server without NICs one for the network `kind`, unless that is the plain Ethernet which
/// `nodes` assumes already. The other networks are not sold at its 10 Gb/s.
void assume_nic_of(const NetworkKind& kind, const Topology& server, ResizedNodes& nodes) {
  if (server.node.nics > 0 || kind.queue_pairs > 0 || kind.profile == "nccl-tcp") return;
  const double stated = server.node.nic_bandwidth.value() * 8 / 1e9;
  const std::string speed = number_text(stated > 0 ? stated : 100, 6) + " Gb/s";
  std::erase_if(nodes.changes, overrides_within("topology.node.nic_bandwidth"));
  nodes.changes.push_back("topology.node.nic_bandwidth=" + speed);
  if (server.network_profile.empty())
    nodes.changes.push_back("topology.network_profile=" + std::string(kind.profile));
  nodes.assumption = "assumed: " + speed + " " + std::string(kind.label) +
                     " between nodes, because " + server.name +
                     " has no network; topology.node.nic_bandwidth changes that";
}

}  // namespace

std::string field_of_flag(std::string_view name) {
  for (const auto flags : std::initializer_list<std::span<const FieldFlag>>{
           kQuestionFlags, kFineTuningFlags, kRlFlags, kImageFlags, kPlanFlags})
    for (const FieldFlag& flag : flags)
      if (std::ranges::count(split_at(flag.names, ","), name) > 0) return flag.path;
  return name == "--profile" ? "device_profile" : "";
}

std::string note_text(const Note& note, NoteLayout layout) {
  if (layout == NoteLayout::kOneLine) return note.text + "\n";
  if (layout == NoteLayout::kWrapped) return wrap_text(note.text, 0);
  const bool needs_label = note.kind == Note::Kind::kWarning && !note.is_omission;
  const bool wraps =
      note.kind == Note::Kind::kAssumption && note.text.find('\n') == std::string::npos;
  return wraps ? wrap_text(note.text, 0) : (needs_label ? "warning: " : "") + note.text + "\n";
}

void print_note(const Note& note, NoteLayout layout) {
  PrintedText::record(note);
  std::fputs(note_text(note, layout).c_str(), stderr);
}

void assume_and_print(ScenarioSource& source, std::string_view code, std::string text,
                      MessageFields fields, std::string option) {
  source.notes.assume(code, std::move(text), std::move(fields), std::move(option));
  print_note(source.notes.all().back());
}

const Option& declare_measured(Options& options, std::vector<std::string>& paths,
                               std::vector<std::string>& readings) {
  const Option& measured =
      options
          .add("--measured", paths,
               "judge a real run and learn from it: 6.42s, \"9800 tokens/s/gpu\", 54GiB, any log, "
               "a scenario with measured figures, FILE+LOG, or a folder")
          .may_repeat()
          .changes_scenario();
  options
      .add("--measured-as", readings,
           "how to read a log: a unit such as tokens/s/gpu, or FIELD=UNIT such as dt=ms")
      .may_repeat()
      .changes_scenario()
      .needs(measured);
  return measured;
}

Option& declare_profile(Options& options, std::vector<std::string>& changes) {
  const auto file = std::make_shared<std::string>();
  Option& option =
      options.add("--profile", *file, "your kernel times: a file from `stepcast profile`");
  option.on_given = [file, &changes] {
    changes.insert(changes.begin(), "device_profile=" + *file);
  };
  return option.named_in("device_profiles").changes_scenario();
}

DeviceProfile load_profile_for(const std::string& file, const Device& device,
                               const Library& library) {
  DeviceProfile profile = named_by("--profile", [&] { return load_device_profile(file, library); });
  if (serves(profile, device.name)) return profile;
  throw Error(ErrorKind::kInput,
              "--profile " + file + ": is a profile of " + profile.device + ", not of " +
                  device.name + "; profile that GPU, or remove the flag",
              {"--profile"});
}

void declare_set(Options& options, std::vector<std::string>& changes, bool is_job) {
  if (is_job) declare_profile(options, changes);
  options
      .add("--set", changes,
           "change a field, such as plan.tp=4, topology.node.nic_bandwidth=\"200 Gb/s\", "
           "topology.wan[0].latency=\"5 ms\", topology=dgx-h200 or stack.gemm_efficiency=0.9; null "
           "removes it")
      .may_repeat()
      .changes_scenario();
}

void ScenarioArguments::declare_flags(std::span<const FieldFlag> flags, const char* group,
                                      Options& options) {
  for (const FieldFlag& flag : flags) {
    FlagValue& value = flags_.emplace_back(FlagValue{.flag = &flag});
    if (flag.value != nullptr)
      options.add(flag.names, value.is_on, flag.help).in_group(group).changes_scenario();
    else
      options.add(flag.names, value.text, flag.help)
          .named_in(flag.category)
          .in_group(group)
          .changes_scenario();
  }
}

void ScenarioArguments::declare(Options& options, const std::string& help) {
  options.add("scenario", question_.scenario, help + "; or give --model and --topology")
      .named_in("scenarios");
  declare_flags(kQuestionFlags, kJobGroup, options);
  options.add("--tokens", tokens_, "the length of the run, such as 15T, for its days and cost")
      .number_in(1, 1e18)
      .in_group(kJobGroup);
  options
      .add("--batch-size", batch_size_,
           "with flags of fine-tuning, the same as --mbs; otherwise as --global-batch-size")
      .in_group(kJobGroup)
      .changes_scenario();
  options
      .add("--nodes,--num-nodes,--nnodes", nodes_, "whole nodes of the topology, instead of --gpus")
      .between(1, 1'000'000)
      .in_group(kJobGroup)
      .changes_scenario();
  declare_gpus_per_node(options, gpus_per_node_).in_group(kJobGroup).changes_scenario();
  options
      .add("--network", network_, "replace the topology's network by one such as ethernet or efa")
      .in_group(kJobGroup)
      .changes_scenario();
  declare_flags(kFineTuningFlags, "Fine-tuning", options);
  options
      .add("--tokenizer", question_.tokenizer,
           "the tokenizer.json for the data set of --lengths (default: the model's)")
      .in_group("Fine-tuning")
      .changes_scenario();
  declare_flags(kRlFlags, "RL", options);
  declare_flags(kImageFlags, "Images", options);
  declare_set(options, question_.sets);
  options.group(kJobGroup, "--profile --set");
}

void ScenarioArguments::declare_accumulation(Options& options) {
  options
      .add("--gradient-accumulation-steps", question_.accumulation_steps,
           "microbatches per step, instead of --global-batch-size")
      .between(1, 1'000'000)
      .in_group(kPlanGroup)
      .changes_scenario();
}

void ScenarioArguments::declare_plan(Options& options) {
  question_.needs_plan = question_.fits_plan = true;
  declare_flags(kPlanFlags, kPlanGroup, options);
  options.group(kJobGroup, "--gpus");
  declare_accumulation(options);
}

void ScenarioArguments::declare_fixed_plan(Options& options) {
  fixes_plan_ = true;
  declare_flags(std::span(kPlanFlags).subspan(1), kPlanGroup, options);
  declare_accumulation(options);
  // A search mode accepts or rejects all `sets_scenario` flags together. Exclude the plan flags
  // from that group, because only some modes read them.
  for (Option& option : options.all())
    if (option.group == kPlanGroup) option.sets_scenario = false;
}

PlanPattern ScenarioArguments::fixed_plan() const {
  std::string text;
  for (const std::string& change : spelled_out(changes_of_flags()))
    if (is_plan_change(change)) text += change.substr(change.find('.') + 1) + ",";
  return text.empty() ? PlanPattern{} : read_plan_pattern(text);
}

ScenarioArguments ScenarioArguments::with_default_plan() const {
  ScenarioArguments changed = *this;
  changed.question_.fits_plan = false;
  return changed;
}

ScenarioArguments ScenarioArguments::with_stated_run() const {
  ScenarioArguments changed = *this;
  changed.question_.learns_from_scenario = true;
  return changed;
}

ScenarioArguments ScenarioArguments::with_flag(const std::string& name, std::string text) const {
  ScenarioArguments changed = *this;
  std::ranges::find(changed.flags_, name, [](const FlagValue& value) {
    return first_name(*value.flag);
  })->text = std::move(text);
  return changed;
}

ScenarioArguments ScenarioArguments::with_switch(const std::string& name) const {
  ScenarioArguments changed = *this;
  changed.is_quiet_ = true;
  const auto wanted = std::ranges::find_if(
      flags_, [&](const FlagValue& value) { return first_name(*value.flag) == name; });
  STEPCAST_CHECK(wanted != flags_.end() && wanted->flag->value, "no switch is called " + name);
  for (FlagValue& value : changed.flags_)
    if (std::string_view(value.flag->path) == wanted->flag->path)
      value = {.flag = value.flag, .is_on = value.flag == wanted->flag};
  return changed;
}

ScenarioArguments ScenarioArguments::with_default_topology(const std::string& name) const {
  ScenarioArguments changed = *this;
  if (question_.scenario.empty() && !value_set(changes_of_flags(), "topology"))
    changed.question_.sets.insert(changed.question_.sets.begin(), "topology=" + name);
  return changed;
}

void ScenarioArguments::compare_topologies(const std::vector<std::string>& names,
                                           const Library& library) {
  question_.compared_topologies = names;
  const std::string file = value_set(question_.sets, "device_profile").value_or("null");
  if (file == "null") return;
  const DeviceProfile profile =
      named_by("--profile", [&] { return load_device_profile(file, library); });
  if (std::ranges::none_of(names, [&](const std::string& name) {
        return is_timed_on(profile, load_topology(name, library).device.name);
      }))
    throw Error(
        ErrorKind::kInput,
        "--profile " + file + ": is a profile of " + profile.device +
            ", which none of the compared clusters has; add such a cluster, or remove the flag",
        {"--profile"});
  for (std::string& change : question_.sets)
    if (overrides_within("device_profile")(change)) change.insert(0, "optional_");
  question_.sets.emplace_back("device_profile=null");
}

Changes ScenarioArguments::settings_for(const Scenario& wanted, Changes settings) const {
  if (!question_.scenario.empty()) return settings;
  ScenarioArguments changed = quietly().with_default_plan();
  changed.question_.measured.clear();
  changed.question_.measured_as.clear();
  changed.question_.sets.insert(changed.question_.sets.end(), settings.begin(), settings.end());
  const Library library = find_library();
  try {
    for (std::string& setting :
         settings_between(changed.source(library).load_open(library).scenario, wanted))
      if (!setting.starts_with("stack.") && std::ranges::count(settings, setting) == 0)
        settings.push_back(std::move(setting));
  } catch (const Error&) {
    // The settings conflict with a default plan that `wanted` has replaced, so replace it too.
    std::erase_if(settings, is_plan_change);
    settings.push_back(plan_setting(wanted.plan));
  }
  return settings;
}

bool ScenarioArguments::sets(const std::string& path) const {
  return value_set(changes_of_flags(), path) || value_set(question_.sets, path);
}

bool ScenarioArguments::changes_cluster() const {
  const auto is_of_cluster = [](const std::string& change) {
    return is_listed(Override(change).section(),
                     "topology prices placement device_profile network_profile");
  };
  return !question_.measured.empty() || !network_.empty() || gpus_per_node_ > 0 ||
         std::ranges::any_of(changes_of_flags(), is_of_cluster) ||
         std::ranges::any_of(question_.sets, is_of_cluster);
}

bool ScenarioArguments::leaves_open(const std::string& path) const {
  return question_.scenario.empty() && !sets(path);
}

std::vector<Economy> ScenarioArguments::open_economies() const {
  std::vector<Economy> open;
  for (const Economy& economy : economies())
    if (leaves_open(std::string(economy.field))) open.push_back(economy);
  return open;
}

std::string ScenarioArguments::take_flag(const std::string& name) {
  for (FlagValue& value : flags_)
    if (first_name(*value.flag) == name) return std::exchange(value.text, "");
  STEPCAST_CHECK(false, "no flag is called " + name);
}

Changes ScenarioArguments::changes_of_flags() const {
  Changes all;
  std::map<std::string, const FieldFlag*> setters;
  for (const auto& [flag, text, is_on] : flags_) {
    if (text.empty() && !is_on) continue;
    require_clear_count(*flag, text);
    if (const auto [first, is_new] = setters.emplace(flag->path, flag); !is_new)
      throw Error(ErrorKind::kUsage, first_name(*first->second) + " and " + first_name(*flag) +
                                         " both set " + flag->path + "; use one of them");
    all.push_back(std::string(flag->path) + "=" +
                  (is_on           ? flag->value
                   : flag->convert ? flag->convert(text)
                                   : text));
  }
  if (!batch_size_.empty()) {
    const bool is_per_gpu = is_fine_tuning(all);
    const std::string path = is_per_gpu ? "plan.micro_batch_size" : "training.global_batch_size";
    if (setters.contains(path))
      throw Error(ErrorKind::kUsage, "--batch-size and " + first_name(*setters.at(path)) +
                                         " both set " + path +
                                         "; use --mbs and --global-batch-size");
    all.push_back(path + "=" + sequence_count(batch_size_));
  }
  if (number_set(all, "plan.virtual_stages", 1) > 1) all.emplace_back("plan.schedule=interleaved");
  return all;
}

std::string ScenarioArguments::topology_for(const std::string& flag, const Library& library) const {
  if (leaves_open("topology"))
    throw Error(ErrorKind::kUsage, flag + " needs one cluster; add --topology");
  Changes changes = changes_of_flags();
  changes.insert(changes.end(), question_.sets.begin(), question_.sets.end());
  std::erase_if(changes, std::not_fn(overrides_within("topology")));
  return topology_argument({name().empty() ? "{}" : name(), changes}, library);
}

std::int64_t ScenarioArguments::gpus_of_nodes(const Library& library) const {
  if (nodes_ == 0 || gpus_per_node_ > 0) return nodes_ * gpus_per_node_;
  const Topology topology = load_topology(topology_for("--nodes", library), library);
  std::int64_t gpus = 0, left = nodes_;
  for (const NodeGroup& group : topology.node_groups) {
    const std::int64_t taken = std::min(left, group.num_nodes);
    gpus += taken * group.node.gpus;
    left -= taken;
  }
  return gpus + left * topology.node.gpus;
}

ResizedNodes ScenarioArguments::resized(const Library& library) const {
  if (gpus_per_node_ == 0 && nodes_ <= 1) return {};
  const std::string topology =
      topology_for(gpus_per_node_ > 0 ? "--gpus-per-node" : "--nodes", library);
  std::int64_t gpus = gpus_per_node_;
  if (gpus == 0) {
    const Topology server = load_topology(topology, library);
    if (server.num_nodes > 1 || !server.node_groups.empty() || !server.data_centers.empty())
      return {};
    gpus = server.node.gpus;
  }
  ResizedNodes nodes = resized_nodes(topology, gpus, library, nodes_);
  if (!network_.empty())
    assume_nic_of(network_kind_named(network_, "--network"), load_topology(topology, library),
                  nodes);
  // A GPU name such as "h100" may resolve to a different topology later, but `nodes.changes` is
  // valid only for the current one. So set that topology explicitly.
  if (const std::string machine = library_name(topology, library, &Library::topology_file);
      machine != topology)
    nodes.changes.insert(nodes.changes.begin(), "topology=" + machine);
  return nodes;
}

VariedNetwork ScenarioArguments::chosen_network(const Library& library,
                                                std::int64_t num_gpus) const {
  if (network_.empty()) return {};
  NetworkVariant variant{.kind = &network_kind_named(network_, "--network")};
  const std::string topology = topology_for("--network", library);
  // A search over GPU counts passes num_gpus = 1 as a placeholder. In that case, size the network
  // by the GPU count in the flags or the scenario.
  variant.num_gpus = num_gpus > 1 ? num_gpus : stated_gpus(library);
  return resize_network(NetworkEdit(topology, library, {}, question_.sets), variant);
}

std::int64_t ScenarioArguments::stated_gpus(const Library& library) const {
  if (nodes_ > 0) return gpus_of_nodes(library);
  for (const Changes& changes : {question_.sets, changes_of_flags()})
    if (const auto text = value_set(changes, "num_gpus"))
      return number_of<std::int64_t>(*text).value_or(0);
  if (name().empty()) return 0;
  const auto gpus =
      open_own_or_named(name(), library, &Library::scenario_file).root().member("num_gpus");
  return gpus ? gpus->as_integer().value_or(0) : 0;
}

Changes ScenarioArguments::changes_of_cluster_flags(const Library& library,
                                                    std::int64_t num_gpus) const {
  Changes changes = resized(library).changes;
  std::ranges::move(chosen_network(library, num_gpus).changes, std::back_inserter(changes));
  if (nodes_ == 0) return changes;
  if (sets("num_gpus")) throw Error(ErrorKind::kUsage, "give --nodes or --gpus, not both");
  changes.push_back("num_gpus=" + std::to_string(gpus_of_nodes(library)));
  return changes;
}

ScenarioSource ScenarioArguments::source(const Library& library, std::int64_t num_gpus) const {
  ScenarioSource source = resolved(library, num_gpus);
  if (std::string network = resized(library).assumption; !network.empty() && !is_quiet_)
    assume_and_print(source, "network_of_resized_nodes", std::move(network),
                     {{"gpus_per_node", std::to_string(nodes_ > 0 ? gpus_of_nodes(library) / nodes_
                                                                  : gpus_per_node_)}});
  if (!is_quiet_)
    for (const Note& note : chosen_network(library, num_gpus).notes)
      assume_and_print(source, note.code, "with --network " + network_ + ", " + note.text,
                       note.fields);
  if (!batch_size_.empty() && !is_quiet_)
    assume_and_print(source, "batch_size_meaning",
                     std::string("taking --batch-size as ") + (is_fine_tuning(changes_of_flags())
                                                                   ? "--mbs, the batch of one GPU"
                                                                   : "--global-batch-size"),
                     {{"batch_size", batch_size_}});
  return source;
}

ScenarioSource ScenarioArguments::resolved(const Library& library, std::int64_t num_gpus) const {
  Question question = question_;
  question.flags = changes_of_flags();
  std::ranges::move(changes_of_cluster_flags(library, num_gpus),
                    std::back_inserter(question.flags));
  question.num_gpus = num_gpus;
  question.tokens = tokens_.value_or(0);
  if (!fixes_plan_) return resolve_and_print_notes(std::move(question), library, is_quiet_);
  // In a search, plan flags such as --tp influence the scenario's defaults, so resolve the scenario
  // with them. Remove them afterwards, so that the search does not treat them as a complete plan
  // from the user.
  Changes fixed = spelled_out(question.flags);
  std::erase_if(fixed, std::not_fn(is_plan_change));
  if (!question.scenario.empty()) std::erase_if(question.flags, is_plan_change);
  // With --set, the user has a plan anyway, whose fields may depend on the flags.
  if (question.scenario.empty() && std::ranges::any_of(question.sets, is_plan_change))
    fixed.clear();
  ScenarioSource source = resolve_and_print_notes(std::move(question), library, is_quiet_);
  for (const std::string& change : fixed) std::erase(source.changes, change);
  return source;
}

WorkloadKind ScenarioArguments::kind(const Library& library) const {
  Changes given = changes_of_flags();
  given.insert(given.end(), question_.sets.begin(), question_.sets.end());
  return kind_of(question_.scenario, given, library);
}

ScenarioSource resolve_and_print_notes(Question question, const Library& library, bool is_quiet) {
  std::optional<Activity> activity;
  question.on_work = [&](const std::string& work) {
    if (activity)
      activity->now(work);
    else
      activity.emplace(work);
  };
  question.on_note = [&](const Note& note) {
    activity.reset();
    if (!is_quiet) print_note(note);
  };
  return resolve(question, library);
}

}  // namespace stepcast::cli

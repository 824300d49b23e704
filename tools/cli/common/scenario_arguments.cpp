#include "tools/cli/common/scenario_arguments.h"

#include <algorithm>
#include <charconv>
#include <cstdio>
#include <filesystem>
#include <optional>

#include "sim/base/json_writer.h"
#include "sim/model/composition.h"
#include "sim/plan/rules/composition_rules.h"
#include "sim/scenario/references.h"
#include "sim/scenario/resolve.h"
#include "sim/scenario/written_out.h"
#include "tools/cli/common/named_by.h"

namespace stepcast::cli {
namespace {

using Changes = std::vector<std::string>;

/// A flag that sets one field of the scenario.
struct FieldFlag {
  const char* names;
  const char* path;
  const char* help;
  const char* category = "";  ///< of `stepcast list`, for completion
};
constexpr FieldFlag kQuestionFlags[] = {
    {"--model", "model", "a shipped model, a file, or a Hugging Face config.json", "models"},
    {"--topology", "topology", "a shipped cluster or a file", "topologies"},
    {"--stack", "stack", "the training software (default without a file: megatron-core)", "stacks"},
    {"--global-batch-size", "training.global_batch_size",
     "sequences per step (default without a file: 4 per GPU)"},
    {"--seq-len", "training.seq_len", "tokens per sequence (default without a file: 4096)"},
    {"--precision", "training.precision", "such as bf16 or fp8 (default: bf16)"},
};
constexpr FieldFlag kPlanFlags[] = {
    {"--gpus", "num_gpus", "number of GPUs (default without a file: one node); dp is derived"},
    {"--tp", "plan.tp", "tensor-parallel size; without a file it turns on sequence parallelism"},
    {"--pp", "plan.pp", "pipeline-parallel size"},
    {"--vpp", "plan.virtual_stages", "virtual pipeline stages; selects the interleaved schedule"},
    {"--cp", "plan.cp", "context-parallel size"},
    {"--ep", "plan.ep", "expert-parallel size"},
    {"--etp", "plan.etp", "expert tensor-parallel size"},
    {"--mbs,--micro-batch-size", "plan.micro_batch_size", "sequences per microbatch"},
    {"--zero-stage", "plan.zero_stage",
     "0 to 3 (default without a file: 1 for Megatron-LM, 3 for torchtitan, otherwise 0)"},
    {"--recompute", "plan.recompute", "activation checkpointing, such as none or full"},
};

constexpr std::string_view kDefaultStack = "megatron-core";
constexpr std::int64_t kDefaultSeqLen = 4096, kDefaultSequencesPerGpu = 4;

void declare_flags(std::span<const FieldFlag> flags, Options& options,
                   std::map<std::string, std::string>& values) {
  for (const FieldFlag& flag : flags)
    options.add(flag.names, values[flag.path], flag.help).named_in(flag.category);
}

/// Returns the value of the last change of `path`.
std::optional<std::string> value_set(const Changes& changes, const std::string& path) {
  for (auto change = changes.rbegin(); change != changes.rend(); ++change)
    if (change->starts_with(path + "=")) return change->substr(path.size() + 1);
  return std::nullopt;
}

/// Returns `otherwise` unless `path` is set to a number; the scenario's reader reports other
/// values.
std::int64_t number_set(const Changes& changes, const std::string& path, std::int64_t otherwise) {
  const std::string text = value_set(changes, path).value_or("");
  int number = 0;
  std::from_chars(text.data(), text.data() + text.size(), number);
  return number > 0 ? number : otherwise;
}

/// Returns the changes for the values that a question without a file leaves open.
Changes default_changes(const Changes& given, const Library& library, std::int64_t num_gpus) {
  Changes defaults;
  std::string note;
  const auto assume = [&](const char* flag, const char* path, const std::string& value) {
    if (value_set(given, path)) return;
    defaults.push_back(path + ("=" + value));
    note += " " + std::string(flag) + " " + value;
  };
  const Model model =
      named_by("--model", [&] { return load_model(*value_set(given, "model"), library); });
  const Topology topology =
      named_by("--topology", [&] { return load_topology(*value_set(given, "topology"), library); });
  assume("--stack", "stack", std::string(kDefaultStack));
  if (num_gpus == 0) {
    assume("--gpus", "num_gpus", std::to_string(topology.node.gpus));
    num_gpus = number_set(given, "num_gpus", topology.node.gpus);
  }
  assume("--global-batch-size", "training.global_batch_size",
         std::to_string(kDefaultSequencesPerGpu * num_gpus));
  if (!counts_samples(model))
    assume("--seq-len", "training.seq_len",
           std::to_string(model.max_positions > 0 ? std::min(model.max_positions, kDefaultSeqLen)
                                                  : kDefaultSeqLen));
  if (!note.empty()) std::fprintf(stderr, "assuming%s\n", note.c_str());
  return defaults;
}

/// Returns the settings with which the users of the stack's framework start.
Changes usual_plan(const Changes& given, const Library& library) {
  Changes plan = {"plan={}"};
  if (number_set(given, "plan.tp", 1) > 1) plan.emplace_back("plan.sequence_parallel=true");
  const std::string stack = value_set(given, "stack").value_or(std::string(kDefaultStack));
  if (value_set(given, "plan.zero_stage") || stack.starts_with('{')) return plan;
  const Framework framework =
      named_by("--stack", [&] { return load_stack(stack, library); }).software.framework;
  if (framework == Framework::kTorchtitan) plan.emplace_back("plan.zero_stage=3");
  if (framework == Framework::kMegatron)
    plan.insert(plan.end(), {"plan.zero_stage=1", "plan.overlap_grad_reduce=true",
                             "plan.overlap_param_gather=true"});
  return plan;
}

}  // namespace

Scenario ScenarioSource::load(const Library& library) const {
  return load_changed_scenario(scenario, library, changes);
}

std::string ScenarioSource::as_argument(const Library& library) const {
  return changes.empty() ? scenario : changed_scenario_text(scenario, library, changes);
}

void declare_set(Options& options, std::vector<std::string>& changes) {
  options
      .add("--set", changes,
           "change a field, such as plan.tp=4, topology.node.nic_bandwidth=\"200 Gb/s\", "
           "topology.wan[0].latency=\"5 ms\", topology=dgx-h200 or stack.gemm_efficiency=0.9; null "
           "removes it")
      .may_repeat();
}

ScenarioSource changed_source(const std::string& scenario, const Library& library,
                              Changes changes) {
  const auto is_set = [&](const char* path) { return value_set(changes, path).has_value(); };
  if (is_set("plan") || is_set("plan.dp") ||
      std::ranges::none_of(std::array{"num_gpus", "plan.tp", "plan.pp", "plan.cp"}, is_set))
    return {scenario, std::move(changes)};
  const JsonValue root = open_own_or_named(scenario, library, &Library::scenario_file).root();
  const auto plan = root.member("plan");
  const bool has_gpus =
      value_set(changes, "num_gpus").value_or(root.member("num_gpus") ? "" : "null") != "null";
  if (plan && plan->member("dp") && has_gpus) changes.emplace_back("plan.dp=null");
  return {scenario, std::move(changes)};
}

void ScenarioArguments::declare(Options& options, const std::string& help) {
  options.add("scenario", scenario_, help + "; without one, give --model and --topology")
      .named_in("scenarios");
  declare_flags(kQuestionFlags, options, flags_);
  declare_set(options, sets_);
}

void ScenarioArguments::declare_plan(Options& options) {
  has_plan_ = true;
  declare_flags(kPlanFlags, options, flags_);
}

Changes ScenarioArguments::changes() const {
  Changes all;
  for (const auto& [path, value] : flags_)
    if (!value.empty()) all.push_back(path + "=" + value);
  if (number_set(all, "plan.virtual_stages", 1) > 1) all.emplace_back("plan.schedule=interleaved");
  all.insert(all.end(), sets_.begin(), sets_.end());
  return all;
}

ScenarioSource ScenarioArguments::source(const Library& library, std::int64_t num_gpus) const {
  const Changes given = changes();
  if (!scenario_.empty()) return changed_source(scenario_, library, given);
  const auto model = value_set(given, "model");
  if (!model || !value_set(given, "topology"))
    throw Error(ErrorKind::kUsage,
                "scenario is required: give a shipped name or a file, or --model and --topology");
  Changes all = default_changes(given, library, num_gpus);
  if (has_plan_)
    for (std::string& change : usual_plan(given, library)) all.push_back(std::move(change));
  all.insert(all.end(), given.begin(), given.end());
  std::string text = "{\"name\": ";
  append_json_string(text,
                     is_path(*model) ? std::filesystem::path(*model).stem().string() : *model);
  // The nulls only set the order of the keys; the changes give them their values.
  return {text + R"(, "model": null, "topology": null, "stack": null})", std::move(all)};
}

}  // namespace stepcast::cli

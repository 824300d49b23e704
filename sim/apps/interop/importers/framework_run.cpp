#include "sim/apps/interop/importers/framework_run.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "sim/base/copy_json.h"
#include "sim/base/json_document.h"
#include "sim/base/json_writer.h"
#include "sim/base/messages/note_effect.h"
#include "sim/base/messages/problem_codes.h"
#include "sim/base/plain_text.h"
#include "sim/plan/fields/fields.h"
#include "sim/scenario/environment.h"
#include "sim/scenario/measured_json.h"
#include "sim/scenario/setting_names.h"

namespace stepcast {
namespace {

// Expresses the difference between two scenarios as values of --set.

using ValuesByPath = std::map<std::string, std::string>;

void add_values(const JsonValue& value, const std::string& path, ValuesByPath& values) {
  if (value.is_object()) {
    for (const std::string& key : value.keys())
      add_values(*value.member(key), path.empty() ? key : path + "." + key, values);
    return;
  }
  JsonWriter json;
  copy_json(json, value);
  std::string text = value.as_string().value_or(json.text());
  std::erase(text, '\n');
  // A stack without switches is written as its name alone.
  values[path == "stack" ? "stack.like" : path] = std::move(text);
}

/// Returns the overrides, such as "training.loss=plain", that turn the scenario `from` into `to`.
std::vector<std::string> changes_between(const JsonValue& from, const JsonValue& to) {
  ValuesByPath before, after;
  add_values(from, "", before);
  add_values(to, "", after);
  std::vector<std::string> changes;
  for (const auto& [path, text] : before)
    if (!after.contains(path)) changes.push_back(path + "=null");
  for (const auto& [path, text] : after)
    if (const auto old = before.find(path); old == before.end() || old->second != text)
      changes.push_back(path + "=" + text);
  return changes;
}

std::string without_dashes(const std::string& name) {
  return name.substr(std::min(name.find_first_not_of('-'), name.size()));
}

std::string comparable_name(const std::string& name) {
  std::string bare = without_dashes(name);
  std::ranges::replace(bare, '_', '-');
  return bare;
}

/// Returns a single Problem that lists all of `settings`, which must come from one file. Separate
/// problems could be cut off, because an Error prints only its first few.
Problem unknown_settings_problem(const std::vector<UnknownSetting>& settings) {
  std::string listed, option;
  for (const UnknownSetting& setting : settings) {
    listed += (listed.empty() ? "" : ", ") + setting.name;
    if (setting.line > 0) listed += " (line " + std::to_string(setting.line) + ")";
    option += (option.empty() ? "" : ",") + without_dashes(setting.name);
  }
  const bool one = settings.size() == 1;
  return {.file = settings.front().file,
          .message = std::string(one ? "unknown setting" : "unknown settings") +
                     " that may change the run: " + listed + "; to import the run without " +
                     (one ? "it" : "them") + ", add --accept " + option,
          .unsupported = true,
          .related = {"--accept"}};
}

void write_stack_of(JsonWriter& json, const FrameworkRun& run) {
  const bool has_traits = !run.traits.empty() || !run.integer_traits.empty();
  if (run.launch.empty() && run.switches.empty() && run.choices.empty() && !has_traits)
    return json.member("stack", run.stack);
  json.key("stack");
  json.begin_object(JsonWriter::Layout::kOneLine);
  json.member("like", run.stack);
  if (!run.launch.empty()) json.member("launch", run.launch);
  for (const auto& [key, is_on] : run.switches) json.member(key, is_on);
  for (const auto& [key, value] : run.choices) json.member(key, value);
  if (has_traits) {
    json.key("traits");
    json.begin_object();
    for (const auto& [key, is_on] : run.traits) json.member(key, is_on);
    for (const auto& [key, number] : run.integer_traits) json.member(key, number);
    json.end_object();
  }
  json.end_object();
}

/// Returns the name of the framework setting from which the scenario field `field` was imported, or
/// `field` itself if its source was not recorded.
std::string setting_of_field(const FrameworkRun& run, const std::string& field) {
  const auto source = std::ranges::find(run.sources, field, &FieldSource::field);
  return source == run.sources.end() ? field : source->setting;
}

/// Returns a fragment of an error message, ", set by A and B", where A and B are the framework
/// settings that make tp, cp or pp greater than 1. Returns "" if no such setting was recorded.
std::string degree_settings(const FrameworkRun& run) {
  std::string text;
  for (const auto& [field, setting, line] : run.sources)
    if ((field == "plan.tp" && run.plan.tp > 1) || (field == "plan.cp" && run.plan.cp > 1) ||
        (field == "plan.pp" && run.plan.pp > 1))
      text += (text.empty() ? ", set by " : " and ") + setting;
  return text;
}

/// Writes how `run` would differ under each of its other releases, except where that repeats an
/// earlier entry.
void write_other_releases(JsonWriter& json, FrameworkRun run, const FrameworkOptions& options) {
  const std::vector<FrameworkRun> others = std::exchange(run.other_releases, {});
  if (others.empty()) return;
  const auto parsed = [&](FrameworkRun described) {
    described.measured = {};
    described.unknown.clear();
    described.left_out.clear();
    described.assumed.clear();
    described.model.warnings.clear();
    described.environment.clear();
    described.imported_from.clear();
    return parse_json(scenario_text(std::move(described), options), "scenario").root();
  };
  const JsonValue assumed = parsed(std::move(run));
  std::vector<std::vector<std::string>> written = {{}};
  for (const FrameworkRun& other : others) {
    std::vector<std::string> changes = changes_between(assumed, parsed(other));
    if (std::ranges::count(written, changes) > 0) continue;
    if (written.size() == 1) {
      json.key("other_releases");
      json.begin_array();
    }
    json.begin_object(JsonWriter::Layout::kOneLine);
    json.member("release", other.release);
    json.key("set");
    json.begin_array();
    for (const std::string& change : changes) json.value(change);
    json.end_array();
    json.end_object();
    written.push_back(std::move(changes));
  }
  if (written.size() > 1) json.end_array();
}

}  // namespace

void add_unknown_settings(FlagList& settings, const std::function<bool(const Flag&)>& is_harmless,
                          std::vector<UnknownSetting>& unknown) {
  for (const std::string& name : settings.never_asked())
    if (const Flag& flag = *settings.find(name); !is_harmless(flag))
      unknown.push_back({.name = flag.written_as.empty() ? name : flag.written_as,
                         .file = settings.file(),
                         .line = flag.line});
}

void require_accepted(std::span<const UnknownSetting> unknown,
                      std::span<const std::string> accepted) {
  std::set<std::string> names;
  for (const std::string& name : accepted) names.insert(comparable_name(name));
  if (names.contains("all")) return;
  std::map<std::string, std::vector<UnknownSetting>> by_file;
  for (const UnknownSetting& setting : unknown)
    if (!names.contains(comparable_name(setting.name))) by_file[setting.file].push_back(setting);
  if (by_file.empty()) return;
  std::vector<Problem> problems;
  problems.reserve(by_file.size());
  for (const auto& [file, settings] : by_file)
    problems.push_back(unknown_settings_problem(settings));
  throw Error(ErrorKind::kUnsupported, std::move(problems));
}

std::vector<UnknownSetting> take_settings_beside_step(std::vector<UnknownSetting>& unknown) {
  const auto rest =
      std::stable_partition(unknown.begin(), unknown.end(), [](const UnknownSetting& setting) {
        return effect_by_name(setting.name) == NamedEffect::kOnStep;
      });
  std::vector<UnknownSetting> beside(rest, unknown.end());
  unknown.erase(rest, unknown.end());
  return beside;
}

Error with_unknown_causes(const Error& error, std::span<const UnknownSetting> unknown) {
  std::vector<Problem> problems = error.problems();
  if (!unknown.empty())
    problems.push_back({.file = unknown.front().file,
                        .message = "the run may be valid only with " + listed_names(unknown) +
                                   ", which stepcast does not know and cannot apply"});
  return {error.kind(), std::move(problems)};
}

std::string listed_names(std::span<const UnknownSetting> unknown) {
  std::string names;
  for (const UnknownSetting& setting : unknown) names += (names.empty() ? "" : ", ") + setting.name;
  return names;
}

FieldSource source_of_field(FlagList& settings, const FieldSettings& row) {
  const std::vector<std::string> names = split_at(row.settings, " ");
  for (const std::string& name : names)
    if (const Flag* const flag = settings.find(name))
      return {.field = std::string(row.field),
              .setting = flag->written_as.empty() ? name : flag->written_as,
              .line = flag->line};
  return {.field = std::string(row.field), .setting = names.front() + " (not set)"};
}

Error in_terms_of_settings(const Error& error, const std::string& scenario, const std::string& file,
                           const std::vector<FieldSource>& sources) {
  std::vector<Problem> problems = error.problems();
  for (Problem& problem : problems) {
    if (problem.file != scenario || problem.path == "topology") continue;
    problem.file = file;
    problem.line = problem.column = 0;
    // The original message suggests setting plan.stage_balance, which the user cannot do when
    // importing a config. Suggest a different fix.
    if (problem.code == problem_code::kUnevenStages) {
      problem.message = field_value(problem.fields, "rule") +
                        "; change the number of stages or layers, in the file or with --set";
      problem.related = {"--set"};
    }
    const auto source = std::ranges::find(sources, problem.path.substr(0, problem.path.find('[')),
                                          &FieldSource::field);
    if (source == sources.end()) continue;
    // Show the framework's setting and the scenario field that it maps to, as "setting: field",
    // because the message text still refers to the scenario field and its value.
    problem.path = source->setting + ": " + problem.path.substr(problem.path.rfind('.') + 1);
    problem.line = source->line;
  }
  return {error.kind(), std::move(problems)};
}

void choose_attention_for_precision(FrameworkRun& run) {
  // FP32 runs default to unfused attention, except with context parallelism, which requires the
  // fused kernel.
  if (size_of(run.training.precision) < 4 || run.plan.cp > 1 ||
      std::ranges::any_of(run.choices, [](const auto& pair) { return pair.first == "attention"; }))
    return;
  run.choices.emplace_back("attention", "unfused");
  run.assumed.push_back(assumption_note(
      "attention_kernel",
      "attention writes its scores to memory, because FlashAttention needs 16 bits; the "
      "memory-efficient kernel of PyTorch's SDPA does not, but is not modeled in fp32",
      {{"attention", "unfused"}}));
}

void write_omissions(JsonWriter& json, std::vector<Note> notes) {
  std::erase_if(notes, [](const Note& note) {
    return effect_of(note).kind != NoteEffect::Kind::kUncertain &&
           field_value(note.fields, "cause").empty();
  });
  if (notes.empty()) return;
  json.key("left_out");
  json.begin_array();
  for (const Note& note : notes) {
    json.begin_object(JsonWriter::Layout::kOneLine);
    const std::string what = field_value(note.fields, "what");
    json.member("what", what.empty() ? "the effect of this: " + note.text : what);
    if (const std::string cause = field_value(note.fields, "cause"); !cause.empty())
      json.member("cause", cause);
    else if (note.code != "setting_not_modeled")
      json.member("code", note.code);
    json.end_object();
  }
  json.end_array();
}

std::string scenario_text(FrameworkRun run, const FrameworkOptions& options) {
  require_accepted(run.unknown, options.accepted);
  Plan& plan = run.plan;
  if (options.num_gpus != 0) run.num_gpus = options.num_gpus;
  if (!options.model.empty() && !run.changes_model) run.shipped_model = options.model;
  if (options.seq_len != 0) run.training.seq_len = options.seq_len;
  if (run.num_gpus == 0) {
    run.gpu_problems.push_back(
        {.message = run.gpu_problems.empty()
                        ? "stepcast finds no number of GPUs in the file; add it with --gpus"
                        : "so it is unknown on how many GPUs the file runs; add that with --gpus",
         .related = {"--gpus"}});
    throw Error(ErrorKind::kUsage, std::move(run.gpu_problems));
  }
  const std::int64_t replica = plan.tp * plan.cp * plan.pp;
  if (run.num_gpus % replica != 0)
    throw Error(ErrorKind::kInfeasible,
                std::to_string(run.num_gpus) + " GPUs are not a multiple of the " +
                    std::to_string(replica) + " GPUs of one model replica (tp * cp * pp)" +
                    degree_settings(run) + "; give the number of GPUs with --gpus",
                {"--gpus"});
  plan.dp = run.num_gpus / replica;
  if (run.shard_groups > 1 && plan.dp * plan.cp % run.shard_groups != 0)
    throw Error(ErrorKind::kInfeasible,
                {{.path = setting_of_field(run, "plan.shard_group"),
                  .message = ": " + std::to_string(run.shard_groups) +
                             " shard groups must divide the " + std::to_string(plan.dp * plan.cp) +
                             " data-parallel ranks (dp * cp); change it or --gpus",
                  .related = {"--gpus"}}});
  if (run.shard_groups > 1) plan.replicas.shard_group = plan.dp * plan.cp / run.shard_groups;
  // A group of one rank shards nothing.
  if (plan.zero_stage == 1 && plan.replicas.shard_group == 1) {
    plan.zero_stage = plan.replicas.shard_group = 0;
    plan.replicas.overlap_param_gather = false;
  }
  // Disable the secondary weight partition (ZeRO++ hpZ) if it spans the whole shard group, because
  // it is then identical to the primary partition.
  if (plan.replicas.secondary_group >= plan.sharers()) plan.replicas.secondary_group = 0;
  if (run.training.global_batch_size == 0 &&
      __builtin_mul_overflow(plan.dp * plan.micro_batch_size, run.microbatches,
                             &run.training.global_batch_size))
    throw Error(ErrorKind::kInput, "the global batch of " + std::to_string(plan.dp) +
                                       " replicas with " + std::to_string(run.microbatches) +
                                       " microbatches each is too large; reduce the accumulation");

  JsonWriter json;
  json.begin_object();
  if (!options.name.empty()) json.member("name", options.name);
  json.key("model");
  if (run.shipped_model.empty())
    write_model(json, run.model);
  else
    json.value(run.shipped_model);
  json.key("topology");
  if (options.topology.starts_with('{'))
    copy_json(json, parse_json(options.topology, "topology").root());
  else
    json.value(options.topology);
  json.member("num_gpus", run.num_gpus);
  if (run.gpus_per_node > 0) {
    json.key("placement");
    json.begin_object(JsonWriter::Layout::kOneLine);
    json.member("gpus_per_node", run.gpus_per_node);
    json.end_object();
  }
  write_stack_of(json, run);
  json.key("plan");
  write_plan(json, plan);
  json.key("training");
  write_training(json, run.training);
  if (run.samples > 0) {
    json.key("run");
    json.begin_object(JsonWriter::Layout::kOneLine);
    json.member("samples", run.samples);
    json.member("epochs", run.epochs);
    json.end_object();
  }
  if (!run.imported_from.empty()) json.member("imported_from", run.imported_from);
  if (!run.unknown.empty()) json.member("ignored_settings", listed_names(run.unknown));
  write_environment(json, run.environment);
  if (run.eval_batch_size > 0) json.member("eval_batch_size", run.eval_batch_size);
  std::vector<Note> notes = run.left_out;
  notes.insert(notes.end(), run.assumed.begin(), run.assumed.end());
  // The scenario has only the model's sizes, so nothing else could repeat these warnings.
  for (const Problem& problem : run.model.warnings) notes.push_back(warning_note(problem));
  write_omissions(json, std::move(notes));
  write_other_releases(json, run, options);
  if (!run.measured.source.empty()) write_measurements(json, run.measured);
  json.end_object();
  return json.text();
}

}  // namespace stepcast

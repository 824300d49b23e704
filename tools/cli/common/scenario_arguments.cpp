#include "tools/cli/common/scenario_arguments.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <map>
#include <utility>

#include "sim/apps/choose/search/training_changes.h"
#include "sim/base/messages/problem_codes.h"
#include "sim/base/named_by.h"
#include "sim/base/plain_text.h"
#include "sim/base/words.h"
#include "sim/question/measurements.h"
#include "sim/scenario/references.h"
#include "sim/stepcast.h"
#include "tools/cli/common/output_arguments.h"
#include "tools/cli/common/progress.h"

namespace stepcast::cli {

namespace {

bool is_plan_change(const std::string& change) { return Override(change).is_inside("plan"); }

/// Warns if `given` describe failures, checkpoints or delays, but `job` has no run in which they
/// could count.
void warn_of_unused_failures(const Changes& given, const ScenarioSource& job, std::int64_t num_gpus,
                             const Library& library) {
  const auto is_of_failures = [](const std::string& change) {
    return is_listed(Override(change).path,
                     "run.failures run.restart run.checkpoint_* run.allowance");
  };
  if (std::ranges::none_of(given, is_of_failures)) return;
  try {
    if (job.is_rl(library) || Workload(job, library).trainer(num_gpus).run.has_length()) return;
  } catch (const Error&) {
    return;  // The command reports the error, or a search completes the job.
  }
  print_note(warning_note(
      "ignored_option",
      "failures, checkpoints and delays have no effect on one step; add --tokens or --samples"));
}

/// Returns the problem with which the scenario's reader rejects a key of the path of `change`.
std::optional<Problem> unknown_key_of(const Override& change, const ScenarioSource& job,
                                      const Library& library) {
  try {
    if (job.is_rl(library))
      job.load_rl(library);
    else
      job.load_open(library, 1);
  } catch (const Error& error) {
    for (const Problem& problem : error.problems())
      if (problem.code == problem_code::kUnknownKey &&
          change.is_within(Override(problem.path + "=").path))
        return problem;
  }
  return std::nullopt;
}

/// Warns of each null in `sets` whose key is unknown. The reader never sees a removed key, so this
/// gives the key a value instead.
void warn_of_unknown_removals(const Changes& sets, const ScenarioSource& job,
                              const Library& library) {
  for (const std::string& set : sets) {
    const Override removal(set);
    if (removal.value != "null") continue;
    ScenarioSource trial = job;
    std::erase(trial.changes, set);
    if (unknown_key_of(removal, trial, library)) continue;  // The null removes a file's typo.
    trial.changes.push_back(removal.path + "=0");
    if (const auto problem = unknown_key_of(removal, trial, library))
      print_note(warning_note("ignored_option",
                              "--set " + set + " has no effect" + problem->message,
                              {{"option", "--set"}}));
  }
}

}  // namespace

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
      .add(
          "--measured-as", readings,
          "how to read a log: a unit such as tokens/s/gpu, FIELD=UNIT such as dt=ms, loss=FIELD or "
          "partial")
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

void ScenarioArguments::declare_flags(const char* group, Options& options) {
  for (const FieldFlag& flag : field_flags(group)) {
    if (fixes_plan_ && first_name(flag) == "--gpus") continue;  // A search takes a list.
    // A command's own flag keeps its meaning, as --images does in `live`.
    if (std::ranges::count(options.all(), flag.names, &Option::names) > 0) continue;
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
  declare_job(options);
}

void ScenarioArguments::declare_job(Options& options) {
  declare_flags(kJobGroup, options);
  options.add("--tokens", tokens_, "the length of the run, such as 15T, for its days and cost")
      .number_in(1, 1e18)
      .in_group(kJobGroup);
  options
      .add("--batch-size", batch_size_,
           "with flags of fine-tuning, the same as --mbs; otherwise as --global-batch-size")
      .in_group(kJobGroup)
      .changes_scenario();
  cluster_.declare(options);
  declare_flags(kFineTuningGroup, options);
  options
      .add("--tokenizer", question_.tokenizer,
           "the tokenizer.json for the data set of --lengths (default: the model's)")
      .in_group(kFineTuningGroup)
      .changes_scenario();
  declare_flags(kRlGroup, options);
  declare_flags(kImageGroup, options);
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
  declare_flags(kPlanGroup, options);
  options.group(kJobGroup, "--gpus");
  declare_accumulation(options);
}

void ScenarioArguments::declare_fixed_plan(Options& options) {
  fixes_plan_ = true;
  declare_flags(kPlanGroup, options);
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
  return !question_.measured.empty() || !cluster_.network.empty() || cluster_.gpus_per_node > 0 ||
         std::ranges::any_of(flags_and_sets(), is_of_cluster);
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
  if (name == "--network") return std::exchange(cluster_.network, "");
  for (FlagValue& value : flags_)
    if (first_name(*value.flag) == name) return std::exchange(value.text, "");
  STEPCAST_CHECK(false, "no flag is called " + name);
}

Changes ScenarioArguments::changes_of_flags() const {
  Changes all;
  std::map<std::string, const FieldFlag*> setters;
  for (const auto& [flag, text, is_on] : flags_) {
    if (text.empty() && !is_on) continue;
    const std::string value = value_of_flag(*flag, text);
    if (const auto [first, is_new] = setters.emplace(flag->path, flag);
        !is_new && value_set(all, flag->path) != value)
      throw Error(ErrorKind::kUsage, first_name(*first->second) + " and " + first_name(*flag) +
                                         " both set " + flag->path + "; use one of them");
    replace_value(all, flag->path, value);
  }
  if (!batch_size_.empty()) {
    const bool is_per_gpu = is_fine_tuning(all);
    const std::string path = is_per_gpu ? "plan.micro_batch_size" : "training.global_batch_size";
    if (setters.contains(path))
      throw Error(ErrorKind::kUsage, "--batch-size and " + first_name(*setters.at(path)) +
                                         " both set " + path +
                                         "; use --mbs and --global-batch-size");
    const FieldFlag flag{
        .names = "--batch-size", .path = path.c_str(), .help = "", .convert = sequence_count};
    all.push_back(path + "=" + value_of_flag(flag, batch_size_));
  }
  if (number_set(all, "plan.virtual_stages", 1) > 1) all.emplace_back("plan.schedule=interleaved");
  return all;
}

Changes ScenarioArguments::flags_and_sets() const {
  Changes all = changes_of_flags();
  all.insert(all.end(), question_.sets.begin(), question_.sets.end());
  return all;
}

std::string ScenarioArguments::topology_for(const std::string& flag, const Library& library) const {
  if (leaves_open("topology"))
    throw Error(ErrorKind::kUsage, flag + " needs one cluster; add --topology");
  Changes changes = flags_and_sets();
  std::erase_if(changes, std::not_fn(overrides_within("topology")));
  return topology_argument({name().empty() ? "{}" : name(), changes}, library);
}

std::int64_t ScenarioArguments::gpus_of_nodes(const Library& library) const {
  if (cluster_.nodes == 0) return 0;
  return cluster_.gpus_of_nodes(topology_for("--nodes", library), library);
}

std::int64_t ScenarioArguments::stated_gpus(const Library& library) const {
  if (cluster_.nodes > 0) return gpus_of_nodes(library);
  if (const auto text = value_set(flags_and_sets(), "num_gpus"))
    return number_of<std::int64_t>(*text).value_or(0);
  if (name().empty()) return 0;
  const auto gpus =
      open_own_or_named(name(), library, &Library::scenario_file).root().member("num_gpus");
  return gpus ? gpus->as_integer().value_or(0) : 0;
}

VariedNetwork ScenarioArguments::changes_of_cluster(const Library& library,
                                                    std::int64_t num_gpus) const {
  if (cluster_.given_flag().empty()) return {};
  // A search over GPU counts passes num_gpus = 1 as a placeholder. In that case, size the network
  // by the GPU count in the flags or the scenario.
  const std::string topology = topology_for(cluster_.given_flag(), library);
  VariedNetwork cluster = cluster_.changes_of(
      topology, num_gpus > 1 ? num_gpus : stated_gpus(library), question_.sets, library);
  if (cluster_.nodes == 0) return cluster;
  if (value_set(changes_of_flags(), "num_gpus"))
    throw Error(ErrorKind::kUsage, "give --nodes or --gpus, not both");
  cluster.changes.push_back("num_gpus=" + std::to_string(gpus_of_nodes(library)));
  return cluster;
}

bool ScenarioArguments::has_flags() const {
  return !changes_of_flags().empty() || !cluster_.given_flag().empty() || tokens_ ||
         question_.accumulation_steps > 0 || !question_.tokenizer.empty();
}

ScenarioSource ScenarioArguments::stated_source(const Library& library) const {
  // Only resolve() reads a model's size or Hub name, a data set, and the sides of an image.
  if (has_flags() || name().empty() ||
      overrides_any(question_.sets, "model training.lengths training.images.pixels"))
    return with_tokens(workload(library), tokens_).source();
  ScenarioSource source = changed_source(name(), library, question_.sets);
  if (!is_quiet_) warn_of_unknown_removals(question_.sets, source, library);
  return source;
}

ScenarioSource ScenarioArguments::source(const Library& library, std::int64_t num_gpus) const {
  const VariedNetwork cluster = changes_of_cluster(library, num_gpus);
  ScenarioSource source = resolved(library, num_gpus, cluster.changes);
  if (is_quiet_) return source;
  for (const Note& note : cluster.notes)
    assume_and_print(source, note.code, note.text, note.fields);
  warn_of_unknown_removals(question_.sets, source, library);
  if (!tokens_) warn_of_unused_failures(flags_and_sets(), source, num_gpus, library);
  if (!batch_size_.empty())
    assume_and_print(source, "batch_size_meaning",
                     std::string("taking --batch-size as ") + (is_fine_tuning(changes_of_flags())
                                                                   ? "--mbs, the batch of one GPU"
                                                                   : "--global-batch-size"),
                     {{"batch_size", batch_size_}});
  return source;
}

ScenarioSource ScenarioArguments::resolved(const Library& library, std::int64_t num_gpus,
                                           const Changes& of_cluster) const {
  Question question = question_;
  question.flags = changes_of_flags();
  std::ranges::copy(of_cluster, std::back_inserter(question.flags));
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
  return kind_of(question_.scenario, flags_and_sets(), library);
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

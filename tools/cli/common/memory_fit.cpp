#include "tools/cli/common/memory_fit.h"

#include <algorithm>
#include <cmath>

#include "sim/apps/choose/advice/advice_report.h"
#include "sim/apps/choose/search/caution.h"
#include "sim/apps/choose/search/economies.h"
#include "sim/apps/choose/search/memory_remedies.h"
#include "sim/apps/interop/importers/own_keys.h"
#include "sim/apps/judge/runs/measurements.h"
#include "sim/base/messages/audience.h"
#include "sim/base/messages/problem_codes.h"
#include "sim/base/quantity_text.h"
#include "sim/frameworks/framework_rules.h"
#include "sim/plan/sequence_lengths.h"
#include "sim/predict/stage_memory.h"
#include "sim/report/answer_parts.h"
#include "sim/report/host_report.h"
#include "sim/stepcast.h"
#include "tools/cli/common/adapter_advice.h"
#include "tools/cli/common/answer.h"

namespace stepcast::cli {

namespace {

MemoryRemedies remedies_with_progress(const Scenario& scenario, Activity* activity,
                                      const ScenarioArguments* arguments,
                                      double usable_memory = 1) {
  RemedyOptions options{.usable_memory = usable_memory};
  if (arguments && !audience.has_form)
    options.is_fixed = [arguments](const std::string& path) { return arguments->sets(path); };
  if (arguments) options.completed = std::bind_front(&ScenarioArguments::settings_for, arguments);
  if (activity)
    options.progress = [activity](const std::string& setting) {
      activity->now("trying " + setting);
    };
  return find_memory_remedies(scenario, options);
}

std::string own_wording(const Scenario& scenario, const Changes& settings,
                        const ScenarioArguments* arguments) {
  return in_keys_of_file(arguments ? arguments->name() : "", find_library(), scenario, settings);
}

/// Returns the remarks on `remedy` and its wording for the user's own file, each after `separator`.
std::string remedy_details(const Scenario& scenario, const MemoryRemedy& remedy,
                           const ScenarioArguments* arguments, const char* separator) {
  std::string text;
  for (const std::string& detail :
       {remedy_remarks(remedy), own_wording(scenario, remedy.settings, arguments)})
    if (!detail.empty()) text += separator + detail;
  return text;
}

std::vector<ProblemRemedy> remedies_of_failed_run(const MeasuredRun& run, Activity& activity,
                                                  const ScenarioArguments* arguments) {
  std::vector<ProblemRemedy> lines;
  for (const MemoryRemedy& remedy :
       remedies_with_progress(run.scenario, &activity, arguments, usable_memory_after(run.report))
           .found)
    lines.push_back({to_text(remedy.reserved) + " and " + to_text(remedy.step_time) +
                         " per step with" + set_options(remedy.settings) +
                         remedy_details(run.scenario, remedy, arguments, "; "),
                     remedy.settings});
  if (lines.empty())
    lines.push_back(
        {"none of the usual savings is enough; `stepcast search --headroom 25` tries other plans",
         {}});
  return lines;
}

/// Predicts the job that `arguments` specify. If the job does not fit in memory, first applies the
/// fastest remedy, a change of settings that makes it fit. Returns nullopt if there is no remedy.
std::optional<FittingRun> fitting_run(const ScenarioArguments& arguments, Activity* activity) {
  const Library library = find_library();
  ScenarioSource source = arguments.source(library);
  const Scenario scenario = source.load(library);
  if (auto reasons = reasons_not_to_run(scenario.software.framework, scenario, scenario.plan);
      !reasons.empty())
    throw Error(ErrorKind::kUnsupported, std::move(reasons));
  if (fits_in_memory(scenario, scenario.plan)) return FittingRun{"", predict(scenario).report};
  const MemoryRemedies remedies = remedies_with_progress(scenario, activity, &arguments);
  if (remedies.found.empty()) return std::nullopt;
  const std::vector<std::string>& settings = remedies.found.front().settings;
  source.set(settings);
  return FittingRun{set_options(settings), predict(source.load(library)).report};
}

std::string script_remedies_text(const Scenario& scenario) {
  const std::optional<Advice> advice = incidental_advice(scenario, predict(scenario).report);
  if (advice && advice->edited().fit < Fit::kMayFit)
    return "`stepcast explain` shows how " + advice_headline(*advice) + ": " + edits_text(*advice);
  return "Capture the script with a smaller batch, recomputation or more shards, as `stepcast "
         "explain` shows; `stepcast tune "
         "--vary batch-size=1..64` finds the largest value of an argument that fits";
}

std::string remedies_text(const Scenario& scenario, const MemoryRemedies& remedies,
                          Activity* activity, const ScenarioArguments* arguments) {
  if (scenario.recorded) return script_remedies_text(scenario);
  std::string text = remedies.found.size() == 1 ? "It fits with this change:"
                                                : "It fits with any one of these, best first:";
  const std::vector<ProblemRemedy> lines = remedy_lines(remedies);
  for (std::size_t i = 0; i < lines.size(); ++i)
    text += "\n" + lines[i].text +
            remedy_details(scenario, remedies.found[i], arguments, "\n         ");
  const std::string exported =
      remedies_must_export(scenario) && has_exporter(scenario.software.framework)
          ? " and stepcast can export"
          : "";
  if (remedies.found.empty())
    text = remedies.untimed.empty() ? "No change of the plan that this stack supports" + exported +
                                          " makes it fit; use more GPUs, or shorter sequences"
                                    : "It fits, but cannot be simulated, with" + remedies.untimed;
  // Suggest LoRA or QLoRA if no change of settings makes the job fit. For a fine-tuning job,
  // suggest them even if such a change exists, because it can be far slower than LoRA.
  const bool is_fine_tuning = scenario.training.adapters || scenario.run.samples > 0;
  if (arguments == nullptr || (!remedies.found.empty() && !is_fine_tuning)) return text;
  return text + adapter_advice(*arguments, scenario, [&](const ScenarioArguments& changed) {
           if (activity) activity->now("looking for a plan with adapters");
           return fitting_run(changed, activity);
         });
}

/// Returns a hint if the prediction assumes that every sample has the maximum length, or "". Real
/// samples are often far shorter, and need far less memory.
std::string assumed_lengths_text(const Scenario& scenario) {
  const Training& training = scenario.training;
  const SequenceLengths* const lengths = training.lengths.get();
  const bool has_full_samples =
      lengths == nullptr ||
      (lengths->varies_tokens() && lengths->listed.empty() && lengths->sd == 0 &&
       std::llround(lengths->mean) + lengths->image_tokens >= training.seq_len);
  if (!has_full_samples || !is_data_parallel_only(scenario.software.framework)) return "";
  return "This assumes that every sample has the limit of " +
         with_thousands(static_cast<double>(training.seq_len)) +
         " tokens; --mean-length or --lengths gives the real lengths. ";
}

/// If the scenario uses an old software stack, returns text for the out-of-memory error that names
/// the newer stack, which often needs far less memory. Otherwise returns "".
std::string old_software_text(const Scenario& scenario) {
  if (scenario.newer_stack.empty()) return "";
  return " with " + software_of(scenario) + " (today's is stack \"" + scenario.newer_stack + "\")";
}

/// If the job uses only some GPUs of one node, returns text for the error message, explaining that
/// the job gets only a proportional share of the host memory. Otherwise returns "".
std::string shared_host_text(const Scenario& scenario) {
  const Node& node = scenario.topology.node;
  if (scenario.num_gpus >= node.gpus || scenario.topology.all_groups().size() > 1) return "";
  const std::string gpus = std::to_string(scenario.num_gpus);
  return ". The job has " + gpus + " of the node's " + std::to_string(node.gpus) +
         " GPUs, and gets that share of its memory; if no other job runs there, " +
         (node.intra == IntraNode::kNvswitch ? "add --set placement.gpus_per_node=" + gpus
                                             : "raise topology.node.host_memory in proportion");
}

/// Returns the chance of running out of memory and the place of the peak, in parentheses, or "". A
/// captured script has the line that allocates at the peak.
std::string peak_remarks(const Scenario& scenario, const Report& report) {
  const PeakMemory& peak = report.memory[report.fullest_stage].peak;
  const std::string chance = chance_text(report);
  std::string place = peak.moment.empty() ? "" : "peak in " + peak.moment;
  if (scenario.recorded) place = "peak at " + peak.cause;
  const std::string text = chance + (chance.empty() || place.empty() ? "" : "; ") + place;
  return text.empty() ? "" : " (" + text + ")";
}

MessageFields memory_fields(Bytes needed, Bytes capacity) {
  return {{"needed_bytes", std::to_string(needed.value())},
          {"capacity_bytes", std::to_string(capacity.value())}};
}

/// Returns usable_memory_after() for the run that the scenario file stores, or 1 if that did not
/// fail. The file is read without the flags, because another plan or cluster drops its run.
double usable_memory_of_file(const ScenarioArguments& arguments) {
  if (arguments.name().empty() || arguments.sets("model") || arguments.given().touches("measured"))
    return 1;
  try {
    const Scenario stored = load_scenario(arguments.name(), find_library());
    if (!stored.published.is_own || !stored.published.out_of_memory) return 1;
    return usable_memory_after(predict_memory(stored, build_timed_programs(stored)));
  } catch (const Error&) {
    return 1;  // A file without a valid plan describes no run, but can be searched.
  }
}

double usable_memory_of(const std::vector<const MeasuredRun*>& runs,
                        const ScenarioArguments* arguments) {
  const bool reads_file = arguments && std::ranges::none_of(runs, &MeasuredRun::is_superseded);
  double usable = reads_file ? usable_memory_of_file(*arguments) : 1;
  for (const MeasuredRun* const run : runs)
    if (run->scenario.published.out_of_memory && (run->is_of_job || run->resembles_job) &&
        !run->is_superseded && run->report.facts->has_memory)
      usable = std::min(usable, usable_memory_after(run->report));
  return usable;
}

}  // namespace

double assume_usable_memory(const ScenarioArguments& arguments, const Workload& workload) {
  // A search judges the stored run as it is written, even if --set removes it.
  const bool drops_stored = arguments.sets("measured") && !arguments.given().has("measured");
  const std::string& file = workload.source().name();
  std::vector<const MeasuredRun*> runs;
  if (const auto& measured = workload.source().measured)
    for (const MeasuredRun& run : measured->runs)
      if (!drops_stored || run.name != (file.starts_with('{') ? "scenario" : file))
        runs.push_back(&run);
  const double usable = usable_memory_of(runs, &arguments);
  if (const std::string percent = number_text(100 * usable, 2); usable < 1)
    print_note(assumption_note("memory_after_failed_run",
                               "assuming that a plan may use " + percent +
                                   " % of a GPU's memory, since a run with more ran out of memory",
                               {{"percent", percent}}, "--measured"));
  return usable;
}

void warn_of_ignored_failure(const std::string& file) {
  try {
    const Published run = load_scenario(file, find_library()).published;
    if (!run.is_own || !run.out_of_memory) return;
  } catch (const Error&) {
    return;  // A file without a valid plan describes no run.
  }
  print_note(warning_note("failed_run_ignored",
                          file + ": its run ran out of memory, but this search may choose a row "
                                 "that needs as much; leave more memory free with --headroom",
                          {{"file", file}}));
}

std::optional<PlanGap> add_what_is_better(std::span<Assessment> runs, const Notes& notes,
                                          const ScenarioArguments* arguments) {
  if (runs.empty()) return std::nullopt;
  Assessment& first = runs.front();
  const MeasuredRun& run = *first.run;
  if (!run.is_of_job || run.is_probe || run.scenario.recorded || !run.report.facts->has_memory)
    return std::nullopt;
  Activity activity("looking for a better plan");
  if (first.verdict.out_of_memory) first.better = remedies_of_failed_run(run, activity, arguments);
  if (first.verdict.out_of_memory || !first.verdict.time || contradicts_job(run, notes))
    return std::nullopt;
  std::optional<PlanGap> gap =
      find_plan_gap(run.scenario, run.report, Seconds(first.verdict.time->measured));
  if (!gap) return gap;
  std::vector<const MeasuredRun*> all;
  for (const Assessment& one : runs) all.push_back(one.run);
  if (const double usable = usable_memory_of(all, arguments);
      usable < 1 &&
      !fits_in_memory(run.scenario, gap->faster.plan, memory_budget(run.scenario, usable)))
    return std::nullopt;
  if (arguments && !run.is_imported)
    gap->changes =
        arguments->settings_for(with_found_plan(run.scenario, gap->faster.plan), gap->changes);
  const std::string own_keys = own_wording(run.scenario, gap->changes, arguments);
  first.better = {{plan_gap_text(*gap) + (own_keys.empty() ? "" : "; " + own_keys), gap->changes}};
  return gap;
}

FittingJob fitting_job(const Scenario& scenario, Activity& activity, bool ignore_memory,
                       const ScenarioArguments* arguments) {
  activity.now("building the programs");
  Job job = build_timed_programs(scenario);
  activity.now("computing peak memory");
  Report memory = predict_memory(scenario, job);
  if (!ignore_memory) require_fit(scenario, memory, &activity, arguments);
  return {std::move(job), std::move(memory)};
}

void require_fit(const Scenario& scenario, const Report& report, Activity* activity,
                 const ScenarioArguments* arguments) {
  if (report.fit != Fit::kDoesNotFit) return;
  const MemoryRemedies remedies =
      scenario.recorded ? MemoryRemedies{} : remedies_with_progress(scenario, activity, arguments);
  // `capture` reports this error too, and has no --ignore-memory.
  const std::string anyway =
      (scenario.recorded ? "`stepcast predict " + pasteable(scenario.file) + " --ignore-memory`"
                         : "--ignore-memory") +
      " predicts anyway";
  for (const StageMemory& stage : report.memory)
    if (!stage.fits_on_host())
      throw Error(
          ErrorKind::kInfeasible,
          {{.file = scenario.file,
            .path = "plan.offload",
            .message = "does not fit on the host: " +
                       (report.memory.size() == 1 ? "each rank" : "a rank of " + stage.name) +
                       " stores " + to_text(stage.on_host) +
                       " there (90 %: " + to_text(stage.on_host_low) + " to " +
                       to_text(stage.on_host_high) + "; " + host_parts_text(stage) + "), and has " +
                       to_text(stage.host_capacity) + " of the node's host_memory; " +
                       (stage.host_parts.pinned_rounding > stage.on_host - stage.host_capacity
                            ? "it may fit without pin_memory; "
                            : "") +
                       anyway + shared_host_text(scenario) + "\n" + scenario.file + ": " +
                       (scenario.recorded ? "Try a larger shard group, or remove offload"
                                          : remedies_text(scenario, remedies, activity, arguments)),
            .code = problem_code::kOutOfHostMemory,
            .fields = memory_fields(stage.on_host, stage.host_capacity),
            .remedies = remedy_lines(remedies)}});
  const StageMemory& fullest = report.memory[report.fullest_stage];
  throw Error(
      ErrorKind::kInfeasible,
      {{.file = scenario.file,
        .path = scenario.recorded ? "capture" : "plan",
        .message = "does not fit in memory" + old_software_text(scenario) + ": " +
                   stage_label(report, fullest) + " needs " + to_text(fullest.reserved) + " of " +
                   to_text(report.memory_capacity) + peak_remarks(scenario, report) +
                   or_for_form(std::string("; `stepcast memory` shows the breakdown, ") +
                               (scenario.recorded ? "" : "`stepcast search` looks for a plan, ") +
                               anyway) +
                   ". " +
                   (fullest.peaks_without_activations() ? "" : assumed_lengths_text(scenario)) +
                   remedies_text(scenario, remedies, activity, arguments),
        .code = problem_code::kOutOfMemory,
        .fields = memory_fields(fullest.reserved, report.memory_capacity),
        .remedies = remedy_lines(remedies)}});
}

}  // namespace stepcast::cli

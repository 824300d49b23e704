// stepcast diagnose: explains a real step from its PyTorch profiler traces.
#include <cstdio>
#include <filesystem>
#include <memory>

#include "sim/apps/html/pages/diagnosis_page.h"
#include "sim/apps/interop/kineto/trace_files.h"
#include "sim/apps/judge/diagnosis/diagnosis.h"
#include "sim/apps/judge/diagnosis/measured_costs.h"
#include "sim/apps/judge/runs/run_profiles.h"
#include "sim/base/copy_json.h"
#include "sim/base/output/output_path.h"
#include "sim/base/plain_text.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/report/weak_grounds.h"
#include "sim/scenario/written_out.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/answer.h"
#include "tools/cli/common/gpus_option.h"
#include "tools/cli/common/modes.h"
#include "tools/cli/common/progress.h"
#include "tools/cli/common/scenario_arguments.h"
#include "tools/cli/common/verdict_arguments.h"

namespace stepcast::cli {
namespace {

struct DiagnoseArguments : FormatArguments {
  std::vector<std::string> traces;
  ScenarioArguments job;
  Changes changes;  ///< what `job` changes in `scenario`
  std::string scenario, topology, points_file, profile_file, stack_file;
  std::int64_t rank = -1, steps = 0;
  VerdictArguments verdict;
};

TracedRun read_run(const DiagnoseArguments& arguments, Activity& activity) {
  std::vector<RankTimeline> traces;
  const auto take = [&](TraceEvents events) {
    activity.now("analyzing " + events.process.file);
    traces.push_back(timeline_of(std::move(events)));
  };
  const auto progress = [&](const std::string& file, std::uint64_t bytes) {
    activity.now("reading " + file + ", " + to_text(Bytes(static_cast<std::int64_t>(bytes))));
  };
  for (const std::string& path : arguments.traces) read_traces(path, take, progress);
  return join_traces(std::move(traces), arguments.steps);
}

/// Returns the kernel timings of a traced run. Prints to stderr how many operator calls were
/// skipped, and why.
std::vector<MeasuredKernel> reported_points(const TracedRun& run, bool needs_gpu) {
  std::map<std::string_view, std::int64_t> left_out;
  std::size_t launches = 0;
  for (const RankTimeline& trace : run.traces) {
    for (const auto& [why, count] : trace.left_out) left_out[why] += count;
    for (const OperatorSamples& kernel : trace.kernels) launches += kernel.times.size();
  }
  for (const auto& [why, count] : left_out)
    std::fprintf(stderr, "left out, %s: %s\n", std::string(why).c_str(),
                 std::to_string(count).c_str());
  std::vector<MeasuredKernel> points = measured_points(run);
  if (points.empty() || (needs_gpu && run.traces.front().on_cpu))
    throw Error(ErrorKind::kInput,
                {{.file = run.traces.front().process.file,
                  .message = "has no operator with shapes and GPU time; profile with "
                             "record_shapes=True and CUDA activities"}});
  std::fprintf(stderr, "%zu kernels from %zu launches\n", points.size(), launches);
  return points;
}

void write_points(const TracedRun& run, const std::string& file) {
  JsonWriter json;
  write_measured_kernels(json, reported_points(run, true));
  write_output(file, json.text());
}

void require_traced_device(const TracedRun& run, const Hardware& hardware) {
  if (!hardware.has_device_of(run.traces.front()))
    throw Error(ErrorKind::kUsage, "the times of " + run.traces.front().process.file +
                                       " cannot calibrate or judge another device, " +
                                       hardware.device().name +
                                       "; give the cluster of the traced run");
}

/// Throws if a warning with one of `codes` shows that the traced step is not the scenario's step,
/// with which `flag` compares it.
void require_comparable_step(const Diagnosis& diagnosis, const std::string& flag,
                             std::string_view codes) {
  for (const Note& warning : diagnosis.warnings)
    if (is_listed(warning.code, codes))
      throw Error(ErrorKind::kUsage,
                  flag + " needs the scenario of the traced run, and whole steps: " + warning.text,
                  {flag});
}

DeviceProfile write_profile(const TracedRun& run, const Hardware& hardware,
                            double power_limit_watts, const std::string& file) {
  const RankTimeline& first = run.traces.front();
  DeviceProfile profile = with_points(hardware.device_profile(), reported_points(run, false));
  const std::string source = profile.name + ", with the kernel times of the trace " +
                             std::filesystem::path(first.process.file).filename().string();
  if (power_limit_watts > 0) {
    std::erase_if(profile.provenance,
                  [](const auto& fact) { return fact.first == kTimedPowerKey; });
    profile.provenance.emplace_back(kTimedPowerKey, number_text(power_limit_watts) + " W");
  }
  profile.name = name_for_contents(file);
  JsonWriter json;
  write_device_profile(json, profile, source);
  write_output(file, json.text());
  return profile;
}

void write_stack(const DiagnoseArguments& arguments, const TracedRun& run, const Scenario& scenario,
                 const Library& library) {
  const std::string text = changed_scenario_text(
      scenario_argument({arguments.scenario, library, arguments.changes}, library), library,
      measured_stack_costs(run, trace_of_rank(run, arguments.rank), scenario));
  Scenario changed = parse_scenario(text, library, arguments.stack_file);
  changed.device_profile = scenario.device_profile;
  const Seconds step_time = predict(changed).report.step_time;
  JsonWriter json;
  copy_json(json, *parse_json(text, arguments.stack_file).root().member("stack"));
  write_output(arguments.stack_file, json.text());
  print_about_files("with the measured costs, the simulated step is " + to_text(step_time) + "\n");
}

/// Sets the scenario from the flags, or the topology if they describe only a cluster.
void resolve_traced_job(DiagnoseArguments& arguments, const Options& options) {
  warn_of_flags(kWholeRunFlags, "a diagnosis", options);
  ScenarioArguments job = arguments.job.with(&Question::scenario, arguments.scenario);
  if (!job.leaves_open("model")) {
    const ScenarioSource source = job.stated_source(find_library());
    arguments.scenario = source.name();
    arguments.changes = source.changes();
    return;
  }
  arguments.topology = job.take_flag("--topology");
  const char* const of_cluster =
      arguments.topology.empty() ? "" : "--topology --gpus --nodes --gpus-per-node --network";
  for (const Option& option : options.all())
    if (option.given && option.group != kOutputGroup &&
        (!option.group.empty() || option.names == "--write-stack") &&
        !is_listed(option.long_name(), of_cluster))
      throw Error(ErrorKind::kUsage,
                  option.long_name() + " requires --scenario, or --model and --topology",
                  {option.long_name()});
  std::int64_t gpus = gpus_of_text(job.take_flag("--gpus"), 1 << 24);
  arguments.topology = job.cluster().changed_topology(options, arguments.topology, gpus);
}

void check_traced_step(const DiagnoseArguments& arguments, const Scenario& scenario,
                       const Report& report, Diagnosis& diagnosis) {
  const Acceptance acceptance = arguments.verdict.acceptance();
  const Draft source(arguments.scenario, find_library(), arguments.changes);
  Baseline baseline = stored_baseline(scenario, report, stored_inputs(source, find_library()));
  if (scenario.published.is_own) baseline.add({scenario.published.step_time});
  const CheckedVerdict traced{ranks_text({diagnosis.measured.rank}),
                              acceptance.applied_to(*diagnosis.verdict, baseline)};
  diagnosis.verdict = traced.verdict;
  diagnosis.judgement = judge(std::span(&traced, 1), acceptance);
}

int diagnose_command(const DiagnoseArguments& arguments) {
  if (!arguments.profile_file.empty() && arguments.scenario.empty() && arguments.topology.empty())
    throw Error(ErrorKind::kUsage,
                "--write-profile adds to the device profile of a cluster; name it with --topology "
                "or --scenario");
  if (arguments.verdict.is_given() && arguments.scenario.empty())
    throw Error(ErrorKind::kUsage,
                "--fail-if compares the traces with a prediction; add --scenario", {"--fail-if"});
  std::optional<Scenario> scenario;
  std::optional<Cluster> cluster;
  if (!arguments.scenario.empty())
    scenario = load_changed_scenario(arguments.scenario, find_library(), arguments.changes);
  if (!arguments.topology.empty()) cluster = load_cluster(arguments.topology, find_library());

  std::optional<Activity> activity(std::in_place, "reading");
  const TracedRun run = read_run(arguments, *activity);
  activity->now("simulating");
  std::optional<Hardware> hardware;
  std::optional<Prediction> prediction;
  if (cluster) hardware.emplace(*cluster, run.traces.front().process.world_size);
  if (scenario) hardware.emplace(*scenario);
  if (!arguments.profile_file.empty() || !arguments.stack_file.empty())
    require_traced_device(run, *hardware);
  if (scenario) prediction = predict(*scenario);
  Diagnosis diagnosis = diagnose(run, {.rank = arguments.rank,
                                       .hardware = hardware ? &*hardware : nullptr,
                                       .prediction = prediction ? &*prediction : nullptr});
  activity.reset();
  // Some drivers name no chip, and a mixed cluster has several.
  const bool names_chip = diagnosis.device.find_first_of("0123456789") != std::string::npos;
  if (arguments.verdict.is_given() && names_chip && scenario->further_devices.empty())
    require_traced_device(run, *hardware);
  const std::string other_step = "other_rank_count steps_without_optimizer";
  if (arguments.verdict.is_given() && !diagnosis.verdict->time)
    require_comparable_step(
        diagnosis, "--fail-if",
        other_step + " single_process no_gpu_kernels other_form_factor other_device");
  if (!arguments.stack_file.empty())
    require_comparable_step(diagnosis, "--write-stack", other_step);
  if (arguments.verdict.is_given())
    check_traced_step(arguments, *scenario, prediction->report, diagnosis);

  if (!arguments.points_file.empty()) write_points(run, arguments.points_file);
  if (!arguments.profile_file.empty()) {
    const DeviceProfile profile = write_profile(
        run, *hardware, scenario ? scenario->stack.power_limit_watts : 0, arguments.profile_file);
    if (scenario) scenario->device_profile = profile;
  }
  if (!arguments.stack_file.empty()) write_stack(arguments, run, *scenario, find_library());
  Answer answer = diagnosis_answer(diagnosis);
  if (prediction) answer.figures.add({noted(notes_of(*scenario, prediction->report))});
  answer.page = [&](const Document& document) { return diagnosis_page(document, diagnosis); };
  print_answer(answer, arguments);
  return exit_code_of(diagnosis.judgement);
}

}  // namespace

void add_diagnose(Options& options, std::function<int()>& run) {
  const auto arguments = std::make_shared<DiagnoseArguments>();
  options
      .add("traces", arguments->traces,
           "traces of torch.profiler (.json or .json.gz), one for each rank, or a folder or "
           "archive of them")
      .required();
  options
      .add("--scenario", arguments->scenario,
           "the scenario of the run, to compare with its prediction; or give --model and "
           "--topology. --topology alone is the cluster by which collectives and GEMMs are judged")
      .named_in("scenarios");
  arguments->job.declare_job(options);
  arguments->job.declare_plan(options);
  options.add("--rank", arguments->rank, "the rank whose step is split (default: the lowest)")
      .between(0, 1 << 24);
  options
      .add("--steps", arguments->steps,
           "the training steps in each trace (default: its ProfilerStep annotations)")
      .between(1, 1 << 24);
  arguments->declare_format(options);
  options
      .add("--write-points", arguments->points_file,
           "write the kernel times as points, for a device profile or profile --anchors")
      .writes_file();
  options
      .add("--write-profile", arguments->profile_file,
           "write the cluster's device profile with the traced kernel times")
      .writes_file();
  options
      .add("--write-stack", arguments->stack_file,
           "write the scenario's stack with the traced efficiencies and CPU times")
      .writes_file();
  arguments->verdict.declare(options);
  options.introduce(
      "Where does my step lose time against its prediction?\n"
      "  stepcast diagnose traces --scenario job.json\n",
      "--scenario --model --topology --gpus --rank --steps --write-points --write-profile "
      "--write-stack --fail-if --tolerance --verbose --json --report");
  run = [arguments, &options] {
    resolve_traced_job(*arguments, options);
    return diagnose_command(*arguments);
  };
}

}  // namespace stepcast::cli

#include <chrono>
#include <cstdio>
#include <memory>
#include <utility>

#include "sim/html/pages/report_page.h"
#include "sim/report/predicted_events.h"
#include "sim/report/quote.h"
#include "sim/report/report_json.h"
#include "sim/report/report_text.h"
#include "sim/scenario/references.h"
#include "sim/stepcast.h"
#include "sim/stragglers/report.h"
#include "tools/cli/capture/recipes.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/heap.h"
#include "tools/cli/common/memory_fit.h"
#include "tools/cli/common/modes.h"
#include "tools/cli/common/progress.h"
#include "tools/cli/common/rl_step.h"
#include "tools/cli/common/scenario_arguments.h"
#include "tools/cli/common/simulation_arguments.h"
#include "tools/cli/common/trace_file.h"

namespace stepcast::cli {
namespace {

struct PredictArguments {
  ScenarioArguments scenario;
  std::string trace, tensorboard;
  bool trace_all = false;
  bool json = false;
  bool memory = false;
  bool ignore_memory = false;
  std::optional<double> tokens;
  std::string quote;
  std::string page;
  std::vector<std::string> slow;
  std::string jitter;
  std::int64_t draws = 100, seed = 1;
  SimulationArguments simulation;
};

void write_trace(const Prediction& prediction, const std::string& file, bool all_ops) {
  std::vector<std::vector<Bytes>> memory;
  for (const Program& program : prediction.job.programs) memory.push_back(memory_by_call(program));
  write_trace_file(prediction.job, prediction.simulation.trace, memory, file, all_ops);
}

/// A point at the first step, beside the curves of live runs.
void write_events(const Prediction& prediction, const std::string& folder) {
  const std::chrono::duration<double> now = std::chrono::system_clock::now().time_since_epoch();
  EventFile file(folder);
  file.add(now.count(), 1, predicted_scalars(prediction.job, prediction.report));
  file.flush();
}

Prediction predict_aloud(const Scenario& scenario, const PredictArguments& arguments,
                         SimulateOptions options) {
  Activity activity("building the programs");
  FittingJob fitting =
      fitting_job(scenario, activity, arguments.ignore_memory, &arguments.scenario);
  activity.now("simulating");
  options.progress = [&](double share) { activity.advance(share); };
  return predict(scenario, std::move(fitting.job), options, fitting.memory);
}

UnevenSteps uneven_steps_aloud(const Scenario& even, const SlowCluster& slow, Report& report,
                               const Unevenness& asked) {
  Activity activity("simulating");
  return uneven_steps(even, slow, report, asked, [&](int draw, double share) {
    const int draws = asked.jitter->draws;
    activity.now("jitter: sample " + std::to_string(draw + 1) + " of " + std::to_string(draws));
    activity.advance((draw + share) / draws);
  });
}

void freeze(const PredictArguments& arguments, const ScenarioSource& source, const Library& library,
            Seconds step_time) {
  std::vector<std::string> changes = source.changes;
  if (arguments.tokens)
    changes.insert(changes.end(), {"run.tokens=" + number_text(*arguments.tokens, 17),
                                   "run.samples=null", "run.epochs=null"});
  write_output(arguments.quote, quotation(source.scenario, library, changes, step_time));
}

void write_files(const PredictArguments& arguments, const Scenario& scenario,
                 const Prediction& prediction, const SimulateOptions& options) {
  if (!arguments.trace.empty()) write_trace(prediction, arguments.trace, arguments.trace_all);
  if (!arguments.page.empty())
    write_output(arguments.page, report_page(scenario, prediction, options));
  if (!arguments.tensorboard.empty()) write_events(prediction, arguments.tensorboard);
}

/// What was asked of slow parts and of steps that are not alike.
Unevenness unevenness_of(const PredictArguments& arguments) {
  Unevenness asked;
  for (const std::string& part : arguments.slow) asked.slow.push_back(read_slow_part(part));
  if (arguments.jitter.empty()) return asked;
  asked.jitter = read_jitter(arguments.jitter);
  asked.jitter->draws = static_cast<int>(arguments.draws);
  asked.jitter->seed = static_cast<std::uint64_t>(arguments.seed);
  asked.jitter->every_rank = arguments.simulation.options().folding == Folding::kOff;
  return asked;
}

void warn_if_measurement_is_dropped(const ScenarioSource& source, const Library& library,
                                    Scenario& scenario) {
  if (scenario.published.is_own ||
      !open_own_or_named(source.scenario, library, &Library::scenario_file)
           .root()
           .member("measured"))
    return;
  scenario.input_warnings.emplace_back(
      "left out: the measured figures, because the options describe another run");
  print_note({Note::Kind::kWarning, scenario.input_warnings.back()});
}

/// Freeing a job's programs takes time, so that is left to a worker's next prediction or to the
/// system.
std::optional<Prediction>& latest_prediction() {
  static auto& latest = *new std::optional<Prediction>;
  return latest;
}

constexpr Mode kRlStep = {.name = "an RL step",
                          .reads = {kScenarioFlags, "--json --report --tokens --ignore-memory"},
                          .ignores = {"--memory --fidelity --no-fold"},
                          .advice = "--report shows its phases",
                          .rejection = ErrorKind::kUnsupported};

/// A described or captured step reads every flag.
int predict_step(const PredictArguments& arguments, const ScenarioSource& source,
                 const Library& library) {
  Scenario even = source.load(library);
  warn_if_outdated(even);
  even.run.tokens = arguments.tokens.value_or(even.run.tokens);
  SimulateOptions options = arguments.simulation.options();
  options.spans = !arguments.trace.empty() || !arguments.page.empty();
  const Unevenness asked = unevenness_of(arguments);
  warn_if_measurement_is_dropped(source, library, even);
  SlowCluster slow{even, std::move(options)};
  if (!asked.slow.empty()) {
    slow = with_slow_parts(even, std::move(slow.options), asked.slow);
    // The measured run had no straggler.
    if (even.published.is_own) slow.scenario.published = {};
  }
  const Scenario& scenario = slow.scenario;
  Prediction& prediction =
      latest_prediction().emplace(predict_aloud(scenario, arguments, slow.options));
  const UnevenSteps uneven = uneven_steps_aloud(even, slow, prediction.report, asked);
  const Report as_simulated = prediction.report;  // JSON lists idle time by where ranks wait.
  if (!asked.slow.empty()) prediction.report.idle = uneven.idle;
  write_files(arguments, scenario, prediction, slow.options);
  const Seconds step = prediction.report.step_time;
  if (!arguments.quote.empty()) freeze(arguments, source, library, step);
  const std::string remark = quote_remark(source.scenario, library, source.changes, step);
  if (arguments.json) {
    if (!remark.empty()) std::fprintf(stderr, "%s\n", remark.c_str());
    print(report_json(scenario, prediction.job, prediction.simulation, as_simulated,
                      [&](JsonWriter& json) { write_uneven_steps(json, asked, uneven); }));
    return 0;
  }
  print(report_table(scenario, prediction.report));
  print(uneven_steps_text(asked, uneven));
  if (!remark.empty()) print("\n  " + remark + "\n");
  if (arguments.memory) print("\n" + peak_table(prediction.report));
  return 0;
}

int predict_command(const PredictArguments& arguments, const Options& options) {
  prepare_heap();
  latest_prediction().reset();
  const Library library = find_library();
  const Workload workload = arguments.scenario.workload(library);
  if (workload.kind() != WorkloadKind::kRl)
    return predict_step(arguments, workload.source(), library);
  RlScenario scenario = workload.rl();
  check_flags(kRlStep, options);
  scenario.trainer.run.tokens = arguments.tokens.value_or(scenario.trainer.run.tokens);
  print_rl_step(scenario, arguments.json, arguments.page, arguments.ignore_memory);
  return 0;
}

}  // namespace

void add_predict(Options& options, std::function<int()>& run) {
  const auto arguments = std::make_shared<PredictArguments>();
  arguments->scenario.declare(options);
  arguments->scenario.declare_plan(options);
  arguments->scenario.declare_measured(options);
  options.add("--json", arguments->json, "print JSON instead of the table");
  const Option& trace =
      options
          .add("--trace", arguments->trace, "write a Chrome trace (.json or .json.gz) for Perfetto")
          .writes_file();
  options
      .add("--trace-all", arguments->trace_all,
           "write the ops of every rank even if the trace is very large")
      .needs(trace);
  options.add("--report", arguments->page, "write a self-contained HTML report with charts")
      .writes_file();
  options
      .add("--tensorboard", arguments->tensorboard,
           "also write times, waits and bytes sent to this TensorBoard run folder")
      .writes_folder();
  options.add("--memory", arguments->memory,
              "also break down the peak memory of the most loaded stage");
  options.add("--ignore-memory", arguments->ignore_memory,
              "predict a plan that does not fit in memory");
  options
      .add("--tokens", arguments->tokens,
           "also predict days, cost and energy to train on this many tokens (such as 15T), "
           "including failures and restarts")
      .number_in(1, 1e18);
  options
      .add("--freeze", arguments->quote,
           "write a snapshot of the scenario, all files it references and its prediction; "
           "predicting the snapshot reports whether the result has changed")
      .writes_file();
  options
      .add("--slow", arguments->slow,
           "add a straggler: \"gpu 5 = 1.3\" makes that GPU's kernels take 1.3 times as long, "
           "\"node 2 = 1.1\" slows all GPUs of node 2, \"nic 2 = 4\" slows the NICs of node 2. "
           "\"nic 2.3\" is its NIC 3, and \"uplink 2\" one uplink of leaf 2; these two, \"leaf 2\" "
           "and "
           "\"spine 0\" take a factor or \"failed\"")
      .may_repeat();
  const Option& jitter = options.add("--jitter", arguments->jitter,
                                     "add random step-to-step variation, such as "
                                     "kernels=1%,links=5%,hosts=2ms, and report P50, P90 and P99");
  options.add("--draws", arguments->draws, "number of steps to sample for --jitter")
      .between(1, 100'000)
      .with_default_shown()
      .needs(jitter);
  options.add("--seed", arguments->seed, "random seed for --jitter")
      .between(0, 1'000'000'000)
      .needs(jitter);
  arguments->simulation.declare(options);
  options.group(kJobGroup, "--tokens");
  options.group("Output", "--json --trace* --report --tensorboard --memory --freeze");
  options.group("Stragglers and simulation",
                "--ignore-memory --slow --jitter --draws --seed --fidelity --no-fold");
  run = [arguments, &options] { return predict_command(*arguments, options); };
}

}  // namespace stepcast::cli

// stepcast tune: compares several values of scenario fields and picks the best, using either
// predictions or real training runs.
#include <memory>

#include "sim/apps/choose/study/tuning.h"
#include "sim/apps/html/pages/fabrics_page.h"
#include "sim/base/output/output_path.h"
#include "sim/base/plain_text.h"
#include "sim/report/evidence_report.h"
#include "sim/scenario/draft/rules.h"
#include "sim/scenario/written_out.h"
#include "tools/cli/capture/script_tuning.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/answer.h"
#include "tools/cli/common/modes.h"
#include "tools/cli/common/progress.h"
#include "tools/cli/common/scenario_arguments.h"
#include "tools/cli/live/live_tune.h"
#include "tools/cli/spelling/flag_spellings.h"

namespace stepcast::cli {
namespace {

struct TuneArguments {
  ScenarioArguments job;
  LiveTuning live;
  std::vector<std::string> vary;
  std::string goal = "time", page;
  double within_percent = 5;
  bool trains = false, verbose = false;
};

void add_next_step(Document& document, const Tuning& tuning, const Workload& workload,
                   const ScenarioArguments& job, const Options& flags) {
  if (workload.kind() == WorkloadKind::kCaptured) {
    std::vector<std::string> words =
        typed_command("search", flags, {"--verbose", "--report", "--gpus"});
    // In a search, --gpus lists the sizes of clusters to compare.
    if (const auto gpus = workload.source().get("num_gpus"); flags.is_given("--gpus") && gpus)
      words.push_back("--set num_gpus=" + *gpus);
    words.push_back("-o " + unused_file_name("best", ".json"));
    return add_next_command(document, "Save it", std::move(words), "--verbose");
  }
  const std::size_t chosen = tuning.chooses_network() ? tuning.fabrics->chosen : *tuning.chosen;
  std::vector<std::string> words = job_command("predict", flags, true);
  Changes changes = tuning.predictions[chosen].changes;
  if (job.name().empty()) changes = job.settings_for(workload.with(changes).scenario(), changes);
  for (const std::string& change : changes) words.push_back("--set " + pasteable(change));
  const std::string label = "Predict it" + drop_runs_of_job(words, workload.source());
  add_next_command(document, label, std::move(words), "--verbose");
}

/// Returns whether plan.dp must be derived again. As with --set, that is so if a field changes the
/// other degrees or the number of GPUs, unless the user has set plan.dp.
bool outdates_dp(const std::vector<TunedField>& fields, const ScenarioSource& source,
                 const Library& library) {
  Draft varied(scenario_argument(source, library), library);
  for (const TunedField& field : fields)
    if (is_listed(field.name, "plan.tp plan.pp plan.cp plan.dp num_gpus"))
      varied.set(field.name, "1");
  clear_conflicts(varied, library);
  return varied.is_given("plan.dp") && !varied.has("plan.dp") && !source.names("plan.dp");
}

int tune_command(const TuneArguments& arguments, const Options& flags) {
  std::vector<TunedField> fields;
  for (const std::string& text : arguments.vary) fields.push_back(read_tuned_field(text));
  const Library library = find_library();
  LiveTuning live = arguments.live;
  Workload workload = arguments.job.workload(library);
  warn_of_flags("--tokens --epochs --allowance", "a comparison of values", flags);
  if (workload.kind() == WorkloadKind::kRl)
    throw Error(ErrorKind::kUnsupported,
                "tune is not supported for RL; `stepcast search` chooses its settings");
  // The names of a capture may be arguments of its script.
  if (workload.kind() == WorkloadKind::kDescribed) {
    for (TunedField& field : fields) field.name = field_meant_by(field.name);
    if (outdates_dp(fields, workload.source(), library)) workload = workload.with({"plan.dp=null"});
  }
  live.scenario = scenario_argument(workload.source(), library);
  if (arguments.trains) {
    warn_of_flags("--verbose", "live trials", flags);
    live.fields = std::move(fields);
    FormatArguments formats;
    formats.json = live.json;
    return tune_live(live, formats);
  }
  const Tuning tuning = [&] {
    Progress progress("predictions");
    const TuningOptions options{
        .goal = goal_named(arguments.goal),
        .within = arguments.within_percent / 100,
        .progress = [&](std::size_t done, std::size_t total) { progress.update(done, total); },
        .sets = arguments.job.set_values(),
        .job = workload.source()};
    if (workload.kind() != WorkloadKind::kCaptured)
      return tune(live.scenario, fields, options, library);
    return tune_script(live.scenario, fields, options, library).tuning;
  }();
  if (!arguments.page.empty() && !tuning.fabrics)
    throw Error(ErrorKind::kUsage,
                "--report compares networks, or clusters with purchase prices, but the values do "
                "not change the "
                "network; vary a field such as oversubscription");
  if (!arguments.page.empty()) write_output(arguments.page, fabrics_page(*tuning.fabrics));
  if (live.json) return print(tuning_json(tuning)), 0;
  Document document =
      tuning_document(tuning, arguments.verbose ? Detail::kVerbose : Detail::kUsual);
  if (arguments.job.has_measured()) document.paragraph(own_runs_paragraph(workload.trainer()));
  add_next_step(document, tuning, workload, arguments.job, flags);
  print(answer_text(document, workload.source().notes));
  return 0;
}

}  // namespace

void add_tune(Options& options, std::function<int()>& run) {
  const auto arguments = std::make_shared<TuneArguments>();
  LiveTuning& live = arguments->live;
  arguments->job.declare(options);
  arguments->job.declare_plan(options);
  options
      .add("--vary", arguments->vary,
           "a field and its values, in order of preference: plan.between_sites.period=10,50,500; "
           "with --live also learning_rate=1e-4..1e-1; for a capture also an argument of its "
           "script, such as batch-size=1..256 or compile=off,on")
      .may_repeat()
      .required();
  arguments->job.declare_measured(options);
  options.add("--json", live.json, "print JSON instead of the table");
  options.add("--verbose", arguments->verbose, "print every row, and all details");
  Option& trains = options.add("--live", arguments->trains,
                               "train the trials on this machine with successive halving: each "
                               "round keeps the best third by held-out loss");
  options
      .add("--goal", arguments->goal,
           "without --live: objective to minimize for a fixed number of tokens (default: time)")
      .one_of({"time", "rent", "energy"})
      .excludes(trains);
  options
      .add("--within", arguments->within_percent,
           "without --live: choose the first listed value whose result is within this percentage "
           "of the best (default: 5)")
      .number_in(0, 1000)
      .excludes(trains);
  options
      .add("--report", arguments->page,
           "without --live: write an HTML report that plots the price of each network against its "
           "step time")
      .writes_file()
      .excludes(trains);
  const Option& trials =
      options.add("--trials", live.trials, "initial number of trials (default: 27)")
          .between(1, 10'000)
          .needs(trains);
  options
      .add("--steps", live.steps,
           "training steps of the final trials; other batch sizes train on the same number of "
           "tokens (default: 81)")
      .between(1, 1'000'000)
      .needs(trains);
  options
      .add("--hyperband", live.hyperband,
           "use Hyperband: several brackets, from many short trials to few long ones; --steps "
           "determines their number")
      .needs(trains)
      .excludes(trials);
  options.add("--seed", live.seed, "random seed for weights, data and trials (default: 1)")
      .number_in(0, 9007199254740992.0)
      .needs(trains);
  options.add("--text", live.text, "train on the bytes of a file instead of synthetic data")
      .needs(trains);
  options.add("--device", live.device, "as in stepcast live (default: auto)")
      .one_of({"cpu", "cuda", "auto"})
      .needs(trains);
  options.introduce(
      "What is the largest batch of my captured script that fits, and which is fast enough?\n"
      "  stepcast tune run.json --vary batch-size=1..256\n"
      "Which value of a scenario's field is the fastest?\n"
      "  stepcast tune --model llama3-8b --topology h100 --tp 2 --vary seq-len=2k,4k,8k\n",
      "--vary --model --topology --gpus --set --goal --within --live --verbose --json");
  run = [arguments, &options] { return tune_command(*arguments, options); };
}

}  // namespace stepcast::cli

// stepcast tune: the best of several values of fields, by training or by predictions.
#include <memory>

#include "sim/html/pages/fabrics_page.h"
#include "sim/report/evidence_report.h"
#include "sim/study/tuning.h"
#include "tools/cli/capture/script_tuning.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/progress.h"
#include "tools/cli/common/scenario_arguments.h"
#include "tools/cli/live/live_tune.h"

namespace stepcast::cli {
namespace {

struct TuneArguments {
  std::vector<std::string> changes, measured;
  LiveTuning live;
  std::vector<std::string> vary;
  std::string goal = "time", page;
  double within_percent = 5;
  bool trains = false;
};

int tune_command(const TuneArguments& arguments) {
  std::vector<TunedField> fields;
  for (const std::string& text : arguments.vary) fields.push_back(read_tuned_field(text));
  const Library library = find_library();
  LiveTuning live = arguments.live;
  const Question question{
      .scenario = live.scenario, .sets = arguments.changes, .measured = arguments.measured};
  const Workload workload(resolve_aloud(question, library), library);
  if (workload.kind() == WorkloadKind::kRl)
    throw Error(ErrorKind::kUnsupported,
                "tune is not supported for RL; `stepcast search` chooses its settings");
  live.scenario = workload.source().as_argument(library);
  if (arguments.trains) {
    live.fields = std::move(fields);
    return tune_live(live);
  }
  const Tuning tuning = [&] {
    Progress progress("predictions");
    const TuningOptions options{
        .goal = goal_named(arguments.goal),
        .within = arguments.within_percent / 100,
        .progress = [&](std::size_t done, std::size_t total) { progress.update(done, total); }};
    return workload.kind() == WorkloadKind::kCaptured
               ? tune_script(live.scenario, fields, options, library).tuning
               : tune(live.scenario, fields, options, library);
  }();
  if (!arguments.page.empty() && !tuning.fabrics)
    throw Error(ErrorKind::kUsage,
                "--report compares networks for the same GPUs, but the values do not change the "
                "network; vary a field such as oversubscription");
  if (!arguments.page.empty()) write_output(arguments.page, fabrics_page(*tuning.fabrics));
  print(arguments.live.json ? tuning_json(tuning)
                            : to_text(tuning_document(tuning, Detail::kUsual)));
  if (!arguments.live.json && !arguments.measured.empty())
    print(own_runs_paragraph(workload.trainer()) + "\n");
  return 0;
}

}  // namespace

void add_tune(Options& options, std::function<int()>& run) {
  const auto arguments = std::make_shared<TuneArguments>();
  LiveTuning& live = arguments->live;
  options.add("scenario", live.scenario, "a shipped name or a file")
      .named_in("scenarios")
      .required();
  options
      .add("--vary", arguments->vary,
           "a field and its values, in order of preference: plan.between_sites.period=10,50,500; "
           "with --live also learning_rate=1e-4..1e-1; for a capture also an argument of its "
           "script, such as batch-size=1..256 or compile=off,on")
      .may_repeat()
      .required();
  declare_set(options, arguments->changes);
  declare_measured(options, arguments->measured);
  options.add("--json", live.json, "print JSON instead of the table");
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
  run = [arguments] { return tune_command(*arguments); };
}

}  // namespace stepcast::cli

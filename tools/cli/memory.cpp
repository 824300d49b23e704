#include <memory>

#include "sim/apps/html/pages/rl_page.h"
#include "sim/apps/judge/runs/judged_runs.h"
#include "sim/apps/rl/rl/rl_report.h"
#include "sim/report/report_document.h"
#include "sim/report/report_json.h"
#include "sim/stepcast.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/answer.h"
#include "tools/cli/common/modes.h"
#include "tools/cli/common/output_arguments.h"
#include "tools/cli/common/progress.h"
#include "tools/cli/common/rl_step.h"
#include "tools/cli/common/scenario_arguments.h"

namespace stepcast::cli {
namespace {

struct MemoryArguments : FormatArguments {
  ScenarioArguments scenario;
};

constexpr Mode kMemory = {.name = "the memory",
                          .reads = {kScenarioFlags, "--json --verbose --report --csv --tokens"},
                          .unused_job_flags = kWholeRunFlags};
/// Elsewhere, the number of samples decides the longest one.
constexpr Mode kCapturedMemory = {
    .name = "the memory of a capture",
    .reads = kMemory.reads,
    .unused_job_flags = "--price --allowance --tokens --epochs --samples"};

Document with_next_command(Document document, const char* purpose,
                           const std::vector<std::string>& next) {
  add_next_command(document, purpose, next, "--verbose");
  return document;
}

int memory_command(const MemoryArguments& arguments, const Options& options) {
  const Library library = find_library();
  const bool has_runs = options.is_given("--measured");
  const Workload workload =
      arguments.scenario.with(&Question::shows_verdicts, has_runs).workload(library);
  if (Notes notes([](const Note& note) { print_note(note); }); workload.source().measured)
    note_verdicts(*workload.source().measured, notes);
  if (workload.kind() == WorkloadKind::kRl) {  // Its report has the memory of each phase.
    const RlScenario scenario = with_tokens(workload, arguments.scenario.tokens()).rl();
    const RlPrediction prediction = predict_rl_with_progress(scenario);
    const auto document = [&](Detail detail) {
      return with_next_command(rl_memory_document(scenario, prediction, detail), "Find a plan",
                               job_command("search", options, false));
    };
    print_answer(rl_answer(scenario, prediction, document), arguments);
    return 0;
  }
  Scenario scenario = workload.scenario();
  const auto completed = [](const Published& run) {
    return run.step_time > Seconds(0) && !run.out_of_memory;
  };
  bool has_completed = scenario.published.is_own && completed(scenario.published);
  // The notes have given the verdicts, against predictions that the runs had not corrected.
  if (const auto& measured = workload.source().measured) {
    if (!arguments.json) scenario.published = {};
    for (const MeasuredRun& run : measured->runs) {
      if (!run.is_of_job || run.is_superseded) continue;
      has_completed |= completed(run.scenario.published);
      if (run.scenario.published.out_of_memory) scenario.published = run.scenario.published;
    }
  }
  check_flags(workload.kind() == WorkloadKind::kCaptured ? kCapturedMemory : kMemory, options);
  Report report;
  {
    const Activity activity("computing peak memory");
    report = predict_memory(scenario);
  }
  if (has_completed && report.fit == Fit::kDoesNotFit)
    print_note(warning_note(
        "run_fits",
        "the job has a measured step time, so its run may have had a setting that saves memory"));
  const char* purpose = "Predict the step";
  std::vector<std::string> next = job_command("predict", options, true);
  const bool fails = report.fit == Fit::kDoesNotFit;
  if (fails && report.memory[report.fullest_stage].peaks_in_evaluation() &&
      scenario.eval_batch_size > 1) {
    purpose = "Try a smaller evaluation batch";
    next.insert(next.end(), {"--set", "eval_batch_size=1"});
  } else if (fails && !scenario.recorded && !unsearchable_field(scenario)) {
    purpose = "Find a plan";
    next = plan_search_command(options, scenario.training.global_batch_size);
  }
  const auto document = [&](Detail detail) {
    return with_next_command(memory_document(scenario, report, detail), purpose, next);
  };
  print_answer({.schema = "stepcast.memory/2",
                .figures = memory_figures(scenario, report),
                .document = document},
               arguments);
  return 0;
}

}  // namespace

void add_memory(Options& options, std::function<int()>& run) {
  const auto arguments = std::make_shared<MemoryArguments>();
  arguments->scenario.declare(options);
  arguments->scenario.declare_plan(options);
  arguments->scenario.declare_measured(options);
  arguments->declare_format(options);
  options.introduce(
      "What takes the memory of this plan? The flags are those of `stepcast predict`.\n"
      "  stepcast memory --model llama3-70b --topology h100 --gpus 64 --tp 4 --pp 2\n",
      "--model --topology --gpus --seq-len --global-batch-size --stack --tp --pp --ep --cp --mbs "
      "--fsdp "
      "--recompute --lora --qlora --verbose --json");
  run = [arguments, &options] { return memory_command(*arguments, options); };
}

}  // namespace stepcast::cli

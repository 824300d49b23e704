// The mode of `stepcast search` that finds the best settings for the inference engines and the
// trainer of an RL job on one cluster.
#include <algorithm>
#include <utility>

#include "sim/apps/html/pages/rl_page.h"
#include "sim/apps/rl/rl/rl_report.h"
#include "sim/base/messages/problem_codes.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/progress.h"
#include "tools/cli/search/arguments.h"

namespace stepcast::cli {
namespace {

Workload rl_workload(const SearchArguments& arguments, const ScenarioArguments& scenario,
                     const Library& library) {
  Workload workload = scenario.workload(library, arguments.max_gpus());
  if (!arguments.gpus.empty())
    workload = workload.with({"num_gpus=" + std::to_string(arguments.max_gpus())});
  return with_tokens(workload, scenario.tokens());
}

/// Tries --lora, --qlora and QLoRA with Unsloth in turn. Returns the flags of the first variant
/// that fits in memory, or "".
std::string flags_that_fit(const SearchArguments& arguments, const Library& library) {
  const ScenarioArguments asked = arguments.scenario.quietly();
  std::vector<std::pair<std::string, ScenarioArguments>> changes;
  if (!asked.sets("training.base_weights"))
    changes.emplace_back("--lora", asked.with_flag("--lora"));
  changes.emplace_back("--qlora", asked.with_flag("--qlora"));
  changes.emplace_back("--qlora --stack unsloth",
                       asked.with_flag("--qlora").with_flag("--stack", "unsloth"));
  RlSearchOptions options = arguments.workload_options().rl;
  options.plans = 1;
  for (const auto& [flags, changed] : changes) try {
      if (!search_rl(rl_workload(arguments, changed, library).rl(), options).empty()) return flags;
    } catch (const Error&) {  // Skip flags that conflict with the user's other settings.
    }
  return "";
}

std::vector<RlChoice> search_rl_with_progress(const RlScenario& question,
                                              const SearchArguments& arguments,
                                              const Library& library) {
  const Activity activity("searching", Activity::Start::kEarly);
  const RlSearchOptions options = arguments.workload_options().rl;
  std::vector<RlChoice> choices = search_rl(question, options);
  if (!choices.empty()) return choices;
  const std::int64_t tp = question.rl.engine.tp;
  if (const std::string why = why_not_engine_tp(question, tp);
      options.keeps_engine_tp && !why.empty())
    throw Error(ErrorKind::kInfeasible, {{.file = question.trainer.file,
                                          .path = "rl.generation.tp",
                                          .message = "= " + std::to_string(tp) + " " + why}});
  const std::string flags = flags_that_fit(arguments, library);
  throw Error(
      ErrorKind::kInfeasible,
      {{.file = question.trainer.file,
        .message = "no settings fit in memory on " + counted(question.num_gpus(), "GPU") +
                   (options.headroom > 0 ? " with --headroom" : "") +
                   (options.pattern.fields.empty() ? "" : " with the given degrees") +
                   (flags.empty() ? "; use" : "; it fits with " + flags + ". Otherwise use") +
                   " more GPUs or a lower --max-response-length, or let --deadline choose the GPUs",
        .code = problem_code::kOutOfMemory}});
}

}  // namespace

int search_rl_settings(const SearchArguments& arguments, const Library& library) {
  if (arguments.gpus.size() > 1)
    throw Error(
        ErrorKind::kUsage,
        "an RL search on one cluster takes one number of --gpus; --topologies compares several");
  const Workload workload = rl_workload(arguments, arguments.scenario, library);
  const LaunchOptions launch = arguments.launch_options(workload, 0);
  const RlScenario asked = workload.rl();
  std::vector<RlChoice> choices = search_rl_with_progress(asked, arguments, library);
  choices.erase(choices.begin() + std::min(std::ssize(choices), arguments.top), choices.end());
  const std::size_t recommended = recommended_choice(choices);
  const std::size_t row = arguments.selected_row(recommended, choices.size());
  const Changes settings = changes_to(choices[recommended].scenario);
  const RlScenario best = workload.with(settings).rl();
  const RlPrediction prediction = predict_rl(best);
  Answer answer = rl_answer(best, prediction, [&](Detail detail) {
    return rl_search_document(asked, choices, best, prediction, detail);
  });
  answer.figures.add({{"settings", settings}, rl_search_figures(choices)});
  answer.rows = "choices";
  arguments.print_answer(std::move(answer), row, workload);
  arguments.write_selected(workload.with(changes_to(choices[row].scenario)), launch);
  return 0;
}

}  // namespace stepcast::cli

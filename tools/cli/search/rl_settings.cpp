// stepcast search for RL on one cluster: the settings of its engines and its trainer.
#include <algorithm>

#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/html/pages/rl_page.h"
#include "sim/rl/rl_report.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/progress.h"
#include "tools/cli/search/arguments.h"

namespace stepcast::cli {
namespace {

std::vector<RlChoice> search_rl_aloud(const RlScenario& question, const RlSearchOptions& options) {
  const Activity activity("searching", Activity::Start::kEarly);
  std::vector<RlChoice> choices = search_rl(question, options);
  if (!choices.empty()) return choices;
  throw Error(ErrorKind::kInfeasible,
              {{.file = question.trainer.file,
                .message = "no settings fit in memory on " + counted(question.num_gpus(), "GPU") +
                           (options.headroom > 0 ? " with --headroom" : "") +
                           "; use more GPUs, --lora or a lower --max-response-length, or let "
                           "--deadline choose the GPUs"}});
}

}  // namespace

int search_rl_settings(const SearchArguments& arguments, const Library& library) {
  if (arguments.gpus.size() > 1)
    throw Error(
        ErrorKind::kUsage,
        "an RL search on one cluster takes one number of --gpus; --topologies compares several");
  Workload workload = arguments.scenario.workload(library, arguments.most_gpus());
  if (!arguments.gpus.empty())
    workload = workload.with({"num_gpus=" + std::to_string(arguments.most_gpus())});
  if (arguments.tokens)
    workload = workload.with({"run.tokens=" + number_text(*arguments.tokens, 17)});
  const LaunchOptions launch = arguments.launch_options(workload, 0);
  const RlScenario asked = workload.rl();
  std::vector<RlChoice> choices = search_rl_aloud(asked, arguments.workload_options().rl);
  choices.erase(choices.begin() + std::min(std::ssize(choices), arguments.top), choices.end());
  const Changes settings = changes_to(choices.front().scenario);
  workload = workload.with(settings);
  const RlScenario best = workload.rl();
  const RlPrediction prediction = predict_rl(best);
  const auto document = [&](Detail detail) {
    Document all = rl_document(best, prediction, detail);
    add_choices(all, asked, choices);
    return all;
  };
  arguments.print_result(arguments.json ? rl_json(best, prediction, settings)
                                        : to_text(document(Detail::kUsual)));
  if (!arguments.page.empty())
    write_output(arguments.page, rl_page(document(Detail::kPage), best, prediction));
  arguments.write_best(workload, launch);
  return 0;
}

}  // namespace stepcast::cli

#include "sim/search/explain.h"

#include <memory>
#include <utility>

#include "sim/html/pages/explain_page.h"
#include "sim/search/against.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/modes.h"
#include "tools/cli/common/progress.h"
#include "tools/cli/common/scenario_arguments.h"

namespace stepcast::cli {
namespace {

struct ExplainArguments {
  ScenarioArguments scenario;
  std::string against, page;
  bool json = false;
};

int compare_with(const Scenario& scenario, const ExplainArguments& arguments) {
  const Scenario other = opponent(scenario, arguments.against, find_library());
  Duel result;
  {
    Activity activity("searching for break-even points");
    result = duel(scenario, other);
  }
  print(arguments.json ? duel_json(scenario, other, result) : duel_table(scenario, other, result));
  return 0;
}

constexpr Mode kBottlenecks = {.name = "the bottlenecks",
                               .reads = {kScenarioFlags, "--json --report"},
                               .ignores = {"--price --samples --epochs"}};
constexpr Mode kTwoScenarios = {.name = "a comparison of two scenarios",
                                .reads = {kScenarioFlags, "--json --against"},
                                .ignores = {"--samples --epochs"},
                                .advice = "remove --against"};

int explain_command(const ExplainArguments& arguments, const Options& options) {
  const Scenario scenario = arguments.scenario.load(find_library());
  check_flags(arguments.against.empty() ? kBottlenecks : kTwoScenarios, options);
  if (!arguments.against.empty()) return compare_with(scenario, arguments);
  Explanation explanation;
  {
    Activity activity("simulating with scaled rates");
    explanation = explain(scenario);
  }
  if (!arguments.page.empty()) write_output(arguments.page, explain_page(scenario, explanation));
  print(arguments.json ? explanation_json(scenario, explanation)
                       : to_text(explanation_document(scenario, explanation, Detail::kUsual)));
  return 0;
}

}  // namespace

void add_explain(Options& options, std::function<int()>& run) {
  const auto arguments = std::make_shared<ExplainArguments>();
  arguments->scenario.declare(options);
  arguments->scenario.declare_plan(options);
  arguments->scenario.declare_measured(options);
  options.add("--against", arguments->against,
              "compare with another scenario, or a plan such as \"tp 4, pp 2\": shows how much "
              "each bandwidth or compute rate alone must change for the slower one to win");
  options
      .add("--report", arguments->page,
           "write a self-contained HTML report with the table as a chart")
      .writes_file();
  options.add("--json", arguments->json, "print JSON instead of the table");
  run = [arguments, &options] { return explain_command(*arguments, options); };
}

}  // namespace stepcast::cli

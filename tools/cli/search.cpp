#include "sim/search/search.h"

#include <memory>
#include <utility>

#include "sim/base/plain_text.h"
#include "sim/html/pages/search_page.h"
#include "sim/search/search_text.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/progress.h"
#include "tools/cli/search_offers.h"
#include "tools/cli/search_study.h"

namespace stepcast::cli {
namespace {

struct SearchArguments {
  std::string scenario;
  std::vector<std::string> gpus, fixed, freed;
  std::string goal = "time";
  std::string why;
  double within = 5;
  std::int64_t top = 10;
  std::optional<double> time_limit, tokens, value_per_day;
  bool exhaustive = false;
  bool json = false;
  std::string page, csv;
  OfferArguments offers;
  StudyArguments study;
};

std::int64_t gpus_of(const std::string& text) {
  if (!text.empty() && text.size() < 8 && text.find_first_not_of("0123456789") == std::string::npos)
    if (const std::int64_t gpus = std::stoll(text); gpus > 0) return gpus;
  throw Error(ErrorKind::kUsage, "--gpus " + text + ": expected GPU counts such as 64,128");
}

std::vector<OpenScenario> questions_of(const SearchArguments& arguments) {
  const Library library = find_library();
  std::vector<OpenScenario> questions;
  for (const std::string& gpus : arguments.gpus)
    questions.push_back(load_open_scenario(arguments.scenario, library, gpus_of(gpus)));
  if (questions.empty()) questions.push_back(load_open_scenario(arguments.scenario, library));
  for (OpenScenario& open : questions) {
    open.scenario.run.tokens = arguments.tokens.value_or(open.scenario.run.tokens);
    const Topology& topology = open.scenario.topology;
    if (open.scenario.num_gpus > topology.num_gpus())
      throw Error(ErrorKind::kInfeasible,
                  {{.file = open.scenario.file,
                    .path = "num_gpus",
                    .message = "= " + std::to_string(open.scenario.num_gpus) + ": " +
                               topology.name + " has " + counted(topology.num_gpus(), "GPU") +
                               "; use fewer, or a cluster with more nodes"}});
  }
  return questions;
}

/// Those that the scenario's plan has, and those that the user wants tried.
OptionalSearchAxes techniques_of(const SearchArguments& arguments, const Plan& own) {
  OptionalSearchAxes techniques = OptionalSearchAxes::none();
  techniques.add(own);
  for (const std::string& field : arguments.freed) {
    const bool all = field == "all";
    techniques.context_parallel |= all || field == "cp";
    techniques.shared_gradients |= all || field == "zero_stage";
    techniques.split_backward |= all || field == "schedule";
  }
  return techniques;
}

SearchOptions search_options(const SearchArguments& arguments, const Plan& own) {
  SearchOptions options;
  for (const Goal goal : {Goal::kTime, Goal::kRent, Goal::kEnergy})
    if (arguments.goal == name_of(goal)) options.goal = goal;
  options.value_per_day = Dollars(arguments.value_per_day.value_or(0));
  options.within = arguments.within / 100;
  options.top = static_cast<std::size_t>(arguments.top);
  options.exhaustive = arguments.exhaustive;
  options.time_limit = arguments.time_limit;
  options.pattern.values = own;
  for (const std::string& field : arguments.fixed) options.pattern.pin(field);
  options.techniques = techniques_of(arguments, own);
  return options;
}

SearchResult search_aloud(const std::vector<OpenScenario>& questions, SearchOptions options) {
  Progress progress("plans");
  options.progress = [&](std::size_t done, std::size_t total) {
    if (total > 0) progress.update(done, total);
  };
  return search(questions, options);
}

/// Says on how many GPUs a plan fits, if the cluster has them.
[[noreturn]] void refuse_all(const SearchResult& result, const SearchOptions& options) {
  const Scenario& scenario = result.questions.back();
  if (result.counts.failed > 0) throw Error(ErrorKind::kUnsupported, result.failure);
  std::string text = ": no plan fits in memory on " + counted(scenario.num_gpus, "GPU");
  if (const auto fit = smallest_fit(scenario, options.pattern, options.techniques))
    text += "; the smallest number that does is " + std::to_string(fit->num_gpus) + ", with " +
            to_text(fit->plan);
  else
    text += ", nor on any larger part of " + scenario.topology.name +
            "; use GPUs with more memory, or a cluster with more nodes";
  throw Error(ErrorKind::kInfeasible, {{.file = scenario.file, .path = "plan", .message = text}});
}

/// The best plans of several clusters, and what they cost.
int compare_clusters(const SearchArguments& arguments) {
  OfferQuestion question{.scenario = arguments.scenario, .offers = {}};
  for (const std::string& gpus : arguments.gpus) question.gpus.push_back(gpus_of(gpus));
  question.tokens = arguments.tokens;
  question.value_per_day = Dollars(arguments.value_per_day.value_or(0));
  question.options_for = [&](const Plan& own) { return search_options(arguments, own); };
  return search_offers(std::move(question), arguments.offers, arguments.json, arguments.csv,
                       arguments.page);
}

/// What an answer depends on beside the scenario.
std::string options_text(const SearchArguments& arguments) {
  std::string text = "goal " + arguments.goal;
  for (const std::string& field : arguments.fixed) text += ", fixed " + field;
  for (const std::string& field : arguments.freed) text += ", free " + field;
  return text + (arguments.exhaustive ? ", exhaustive" : "");
}

int answer_study(const SearchArguments& arguments) {
  if (!arguments.gpus.empty() || arguments.tokens || arguments.time_limit ||
      !arguments.why.empty() || arguments.value_per_day || arguments.offers.any())
    throw Error(ErrorKind::kUsage,
                "a study takes no --gpus, --tokens, --value-per-day, --time-limit, --why, --offers "
                "or --topologies; "
                "its \"vary\" may have num_gpus and topology");
  if (!arguments.page.empty())
    throw Error(ErrorKind::kUsage,
                "--report is not supported for a study; --csv writes its results");
  StudyOptions options;
  options.options_for = [&](const Plan& own) { return search_options(arguments, own); };
  options.options_text = options_text(arguments);
  return search_study(arguments.scenario, options, arguments.study, arguments.json, arguments.csv);
}

int search_command(const SearchArguments& arguments) {
  if (is_study(arguments.scenario)) return answer_study(arguments);
  if (arguments.study.any())
    throw Error(ErrorKind::kUsage,
                "--store, --shard, --merge and --workers are for a study, a file with \"vary\"");
  if (arguments.offers.any()) return compare_clusters(arguments);
  if (arguments.value_per_day && arguments.goal != "rent")
    throw Error(ErrorKind::kUsage,
                "--value-per-day trades training time against cost: use it with --goal rent, "
                "--offers or --topologies");
  const std::vector<OpenScenario> questions = questions_of(arguments);
  SearchOptions options = search_options(arguments, questions.front().scenario.plan);
  const SearchResult result = search_aloud(questions, options);
  if (result.plans.empty()) refuse_all(result, options);
  print(arguments.json ? search_json(result) : search_table(result));
  if (!arguments.page.empty()) write_output(arguments.page, search_page(result));
  if (!arguments.csv.empty()) write_output(arguments.csv, search_csv(result));
  if (arguments.why.empty()) return 0;
  options.pattern = read_plan_pattern(arguments.why);
  options.techniques.add(options.pattern.values);
  options.top = 1;
  options.within = 0;
  print("\n  " + arguments.why + ": " + why_text(result, search_aloud(questions, options)));
  return 0;
}

}  // namespace

void add_search(Options& options, std::function<int()>& run) {
  const auto arguments = std::make_shared<SearchArguments>();
  options
      .add("scenario", arguments->scenario,
           "a shipped name or a file, whose plan may be missing or infeasible; or a study: a file "
           "that varies fields of a scenario to find the best plan for each combination")
      .named_in("scenarios")
      .required();
  options
      .add("--gpus", arguments->gpus,
           "GPU counts to search instead of the scenario's, such as 64,128")
      .separated_by(',');
  Option& goal =
      options.add("--goal", arguments->goal, "objective to minimize for a fixed number of tokens");
  goal.one_of({"time", "rent", "energy"}).with_default_shown();
  options
      .add("--fix", arguments->fixed,
           "plan fields to keep at the scenario's values, such as schedule,zero_stage")
      .separated_by(',');
  options
      .add("--free", arguments->freed,
           "also search options that not every framework supports: cp (context parallelism), "
           "zero_stage (2 and 3), schedule (zero-bubble schedules), or all")
      .separated_by(',')
      .one_of({"cp", "zero_stage", "schedule", "all"});
  Option& within = options.add("--within", arguments->within,
                               "find all plans within this percentage of the best");
  within.number_in(0, 1000).with_default_shown();
  Option& top = options.add("--top", arguments->top, "number of plans to show");
  top.between(1, 1000).with_default_shown();
  Option& why = options.add(
      "--why", arguments->why,
      "also explain why a plan such as \"tp 4, pp 2\" is not chosen; omitted fields are searched");
  options
      .add("--time-limit", arguments->time_limit,
           "stop after this many seconds and report the best plan so far")
      .number_in(0, 1e9);
  options
      .add("--tokens", arguments->tokens,
           "predict days and cost to train on this many tokens (such as 15e12), including failures "
           "and restarts")
      .number_in(1, 1e18);
  options
      .add("--value-per-day", arguments->value_per_day,
           "value in USD of finishing one day earlier, weighed against cost (with --goal rent, "
           "--offers or --topologies)")
      .number_in(0, 1e12);
  options.add("--csv", arguments->csv, "write all plans found, or the results of a study, as CSV")
      .writes_file();
  options.add("--report", arguments->page, "write a self-contained HTML report with charts")
      .writes_file();
  options.add("--exhaustive", arguments->exhaustive, "simulate every plan that fits in memory");
  options.add("--json", arguments->json, "print JSON instead of the table").excludes(why);
  Option& offers = options
                       .add("--offers", arguments->offers.files,
                            "price files (JSON or CSV): find the best plan, training days and cost "
                            "for each offered cluster, and the cheapest offer")
                       .separated_by(',');
  Option& topologies =
      options
          .add("--topologies", arguments->offers.topologies,
               "like --offers, for these clusters at the prices in their topology files")
          .separated_by(',');
  for (Option* const compared : {&offers, &topologies})
    compared->excludes(goal).excludes(within).excludes(top).excludes(why);
  options.add("--today", arguments->offers.today,
              "date from which the age of prices is counted (default: today)");
  options.add("--store", arguments->study.store,
              "study: append results to this file; rerunning the command resumes from it");
  options.add("--shard", arguments->study.shard,
              "study: run only one shard, such as 3/64, into a separate store (default: set by a "
              "Slurm array, srun or mpirun)");
  options.add("--merge", arguments->study.merge, "study: merge the stores of all shards");
  options
      .add("--workers", arguments->study.workers,
           "study: number of worker processes (default: one per CPU core)")
      .between(1, 4096);
  run = [arguments] { return search_command(*arguments); };
}

}  // namespace stepcast::cli

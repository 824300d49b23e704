#include "tools/cli/search/arguments.h"

#include <algorithm>
#include <cstdio>

#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/number_suffix.h"
#include "sim/interop/exporters/launch.h"
#include "sim/model/composition.h"
#include "sim/study/tuning.h"
#include "tools/cli/commands.h"

namespace stepcast::cli {
namespace {

std::int64_t gpus_of(const std::string& text) {
  if (const auto gpus = suffixed_number("gpus", text)) return gpus_of(number_text(*gpus));
  if (!text.empty() && text.size() < 8 && text.find_first_not_of("0123456789") == std::string::npos)
    if (const std::int64_t gpus = std::stoll(text); gpus > 0) return gpus;
  throw Error(ErrorKind::kUsage, "--gpus " + text + ": expected GPU counts such as 64,128");
}

/// Returns the techniques of the scenario's software and plan, and those that the user wants tried.
OptionalSearchAxes techniques_of(const SearchArguments& arguments, const Scenario& question) {
  OptionalSearchAxes techniques = OptionalSearchAxes::of(question);
  if (std::ranges::count(arguments.freed, "framework") > 0) techniques.framework = Framework::kAny;
  for (const std::string& field : arguments.freed) {
    const bool all = field == "all";
    techniques.context_parallel |= all || field == "cp";
    techniques.shared_gradients |= all || field == "zero_stage";
    techniques.split_backward |= all || field == "schedule";
  }
  return techniques;
}

}  // namespace

void SearchArguments::declare(Options& options) {
  scenario.declare(
      options,
      "a shipped name or a file, whose plan may be missing or infeasible; or a study: a file "
      "that varies fields of a scenario to find the best plan for each combination");
  scenario.declare_measured(options);
  options.add("--gpus", gpus, "GPU counts to search instead of the scenario's, such as 64,128")
      .separated_by(',');
  Option& goal_option =
      options.add("--goal", goal, "objective to minimize for a fixed number of tokens");
  goal_option.one_of({"time", "rent", "energy"}).with_default_shown();
  options
      .add("--fix", fixed,
           "plan fields to keep at the scenario's values, such as schedule,zero_stage")
      .separated_by(',');
  options
      .add("--free", freed,
           "widen the search. If the software stack names no framework: cp (context parallelism), "
           "zero_stage (2 and 3), schedule (zero-bubble schedules), or all. Otherwise "
           "\"framework\" adds plans that the framework cannot run, and \"training\" lets a "
           "fine-tuning search change the loss, batching, dtypes and optimizer that you have set")
      .separated_by(',')
      .one_of({"cp", "zero_stage", "schedule", "all", "framework", "training"});
  options
      .add("--vary", vary,
           "a field of the network and its values, such as oversubscription=1,2,4, "
           "routing=sprayed,hashed, nic_bandwidth=200Gb/s,400Gb/s or nvlink_domain=8,32: "
           "compare the networks by price and step time, each with its best plan. For a capture: "
           "an argument of its script and its values, such as batch-size=1..256 or "
           "compile=off,on")
      .may_repeat();
  options
      .add("--within", within,
           "find all plans within this percentage of the best; among networks, choose the cheapest "
           "within it")
      .number_in(0, 1000)
      .with_default_shown();
  headroom_option = &options
                         .add("--headroom", headroom,
                              "percentage of GPU memory that a plan must leave free; a described "
                              "job ignores it if no plan can")
                         .number_in(0, 90)
                         .with_default_shown();
  options
      .add("--effort", effort,
           "scales the search's work budget; once it is spent, quick estimates select which plans "
           "to simulate")
      .number_in(0.01, 1e6)
      .with_default_shown();
  options.add("--variants", variants, "also show the slower variants of each plan");
  options.add("--verbose", verbose,
              "also print which plans were tried, pruned and simulated, or the plan of every "
              "choice of cluster");
  Option& top_option = options.add("--top", top, "number of plans to show");
  top_option.between(1, 1000).with_default_shown();
  Option& why_option = options.add(
      "--why", why,
      "also explain why a plan such as \"tp 4, pp 2\" is not chosen; omitted fields are searched");
  options
      .add("--time-limit", time_limit,
           "stop after this many seconds and report the best plan so far")
      .number_in(0, 1e9);
  options
      .add("--tokens", tokens,
           "predict days and cost to train on this many tokens (such as 15T), including failures "
           "and restarts")
      .number_in(1, 1e18);
  options
      .add("--value-per-day", value_per_day,
           "value in USD of finishing one day earlier, weighed against cost (with --goal rent, "
           "--offers or --topologies)")
      .number_in(0, 1e12);
  options.add("--csv", csv, "write all plans found, or the results of a study, as CSV")
      .writes_file();
  options.add("--report", page, "write a self-contained HTML report with charts").writes_file();
  options.add("--exhaustive", exhaustive, "simulate every plan that fits in memory");
  options.add("--json", json, "print JSON instead of the table").excludes(why_option);
  options.add("-o,--output", output, "save the scenario with the best plan").writes_file();
  options
      .add("--launch", launch,
           "print a script that starts the best plan; the table goes to standard error")
      .excludes(why_option);
  script.declare(options);
  std::vector<Option*> comparing = {
      &options.add(
          "--deadline", deadline,
          "find the cheapest cluster, GPU count and plan that finish in this time, such as 60d, "
          "12h or a date; without a cluster, the current GPUs are compared"),
      &options
           .add("--budget", budget,
                "the most that the run may cost in USD, such as 500k; without --deadline, find the "
                "fastest choice within it")
           .number_in(0.01, 1e15),
      &options
           .add("--confidence", confidence,
                "probability in percent with which the deadline and the budget must hold (default: "
                "90)")
           .number_in(50, 99),
      &options
           .add("--offers", offers,
                "compare the quotes in these JSON or CSV files, with the columns gpu (or topology) "
                "and "
                "price (per GPU hour), and optionally provider, name, term (on_demand, spot, "
                "reserved, block or owned), valid_on (such as 2026-06-01) and source")
           .separated_by(','),
      &options
           .add("--topologies", topologies,
                "compare these clusters at the prices in their topology files, such as h100,b200")
           .separated_by(',')};
  options.add("--today", today,
              "date from which deadlines and the age of prices are counted (default: today)");
  for (Option* const compared : comparing)
    compared->excludes(goal_option).excludes(top_option).excludes(why_option);
  options.add("--store", store,
              "study: append results to this file; rerunning the command resumes from it");
  options.add("--shard", shard,
              "study: run only one shard, such as 3/64, into a separate store (default: set by a "
              "Slurm array, srun or mpirun)");
  options.add("--merge", merge, "study: merge the stores of all shards");
  options.add("--workers", workers, "study: number of worker processes (default: one per CPU core)")
      .between(1, 4096);
  options.group(kJobGroup,
                "--gpus --tokens --deadline --budget --confidence --topologies --offers --today "
                "--value-per-day");
  options.group(
      "Search",
      "--goal --fix --free --vary --within --headroom --effort --time-limit --exhaustive");
  options.group("Output", "--variants --top --why --verbose --csv --report --json --output");
  options.group("Launch script", "--launch --checkpoint --dataset --steps");
  options.group("Studies", "--store --shard --merge --workers");
}

std::vector<std::int64_t> SearchArguments::gpu_counts() const {
  std::vector<std::int64_t> counts(gpus.size());
  std::ranges::transform(gpus, counts.begin(), gpus_of);
  return counts;
}

std::int64_t SearchArguments::most_gpus() const {
  return gpus.empty() ? 0 : std::ranges::max(gpu_counts());
}

SearchOptions SearchArguments::search_options(const Scenario& question) const {
  SearchOptions options;
  options.goal = goal_named(goal);
  options.value_per_day = Dollars(value_per_day.value_or(0));
  options.within = within / 100;
  options.top = static_cast<std::size_t>(top);
  options.exhaustive = exhaustive;
  options.time_limit = time_limit;
  options.headroom = headroom / 100;
  options.effort = effort;
  options.keeps_variants = variants;
  options.pattern.values = question.plan;
  for (const std::string& field : fixed) options.pattern.pin(field);
  options.techniques = techniques_of(*this, question);
  for (const Economy& economy : economies())
    if (scenario.leaves_open(std::string(economy.field)) ||
        std::ranges::count(freed, "training") > 0)
      options.economies.push_back(economy);
  return options;
}

WorkloadOptions SearchArguments::workload_options() const {
  // The default of --headroom is that of a plan search. Captures and RL have their own margins.
  const double free_share = headroom_option->given ? headroom / 100 : 0;
  return {.replicas = {.headroom = free_share},
          .rl = {.is_exhaustive = exhaustive,
                 .headroom = free_share,
                 .keeps_engine_tp = scenario.sets("rl.generation.tp")}};
}

OfferQuestion SearchArguments::offer_question() const {
  OfferQuestion question;
  question.gpus = gpu_counts();
  question.tokens = tokens;
  question.value_per_day = Dollars(value_per_day.value_or(0));
  question.options_for = [this](const Scenario& asked) { return search_options(asked); };
  question.fabric_margin = within / 100;
  return question;
}

LaunchOptions SearchArguments::launch_options(const Workload& workload,
                                              std::int64_t num_gpus) const {
  if (!launch) return {};
  ScenarioSource files = workload.source();
  const std::optional<Scenario> exported = workload.exported_trainer(num_gpus);
  if (!exported) return script.options(files, workload.library(), Framework::kAny);
  if (embeds_images(exported->model)) files.data_set.clear();  // Only random images are exported.
  LaunchOptions options = script.options(files, workload.library(), exported->software.framework);
  require_exportable(*exported, options);
  return options;
}

void SearchArguments::print_result(const std::string& text) const {
  if (launch || output == "-")
    std::fputs(text.c_str(), stderr);
  else
    print(text);
}

void SearchArguments::write_best(const Workload& best, const LaunchOptions& launch_options) const {
  const Workload run = !tokens ? best
                               : best.with({"run.tokens=" + number_text(*tokens, 17),
                                            "run.samples=null", "run.epochs=null"});
  if (!output.empty()) write_output(output, run.source().as_argument(run.library()));
  if (launch) print(run.launch_script(launch_options));
}

}  // namespace stepcast::cli

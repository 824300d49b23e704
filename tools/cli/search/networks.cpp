// stepcast search --vary: compares networks for a fixed number of GPUs.
#include <algorithm>
#include <array>
#include <utility>

#include "sim/apps/choose/offers/fabric_text.h"
#include "sim/apps/choose/study/varied_networks.h"
#include "sim/apps/html/pages/fabrics_page.h"
#include "sim/base/named_by.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/scenario/draft/draft.h"
#include "sim/scenario/references.h"
#include "sim/scenario/written_out.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/progress.h"
#include "tools/cli/search/arguments.h"

namespace stepcast::cli {
namespace {

bool states_run_or_rent(const ScenarioArguments& scenario, const Library& library) {
  const bool is_set =
      std::ranges::any_of(std::array{"run.tokens", "run.samples", "run.epochs", "training.lengths",
                                     "prices.price_per_gpu_hour"},
                          [&](const char* path) { return scenario.sets(path); });
  if (is_set || scenario.name().empty()) return is_set;
  const JsonDocument file = open_own_or_named(scenario.name(), library, &Library::scenario_file);
  const auto has = [&](const char* section, const char* key) {
    const std::optional<JsonValue> value = file.root().member(section);
    return value && value->member(key);
  };
  // A run may state only its failures or its checkpoints, and then has no length to price.
  return has("run", "tokens") || has("run", "samples") || has("run", "epochs") ||
         (file.root().member("run") && has("training", "lengths"));
}

NetworkSearch search_networks_with_progress(OfferQuestion question,
                                            const SearchArguments& arguments,
                                            const Library& library) {
  std::vector<TunedField> fields;
  if (!arguments.topologies.empty())
    fields.push_back({.name = "topology", .values = arguments.topologies});
  if (!arguments.networks.empty())
    fields.push_back({.name = "network", .values = arguments.networks});
  for (const std::string& text : arguments.vary) fields.push_back(read_tuned_field(text));
  Activity activity("searching", Activity::Start::kEarly);
  question.now = [&](const std::string& network) { activity.now("searching " + network); };
  return stepcast::search_networks(std::move(question), fields, library,
                                   arguments.scenario.set_values());
}

std::vector<Topology> named_topologies(const SearchArguments& arguments, const Library& library) {
  std::vector<Topology> topologies;
  for (const std::string& name : arguments.topologies)
    topologies.push_back(named_by("--topologies", [&] { return load_topology(name, library); }));
  return topologies;
}

bool have_one_gpu(const std::vector<Topology>& topologies) {
  return std::ranges::all_of(topologies, [&](const Topology& topology) {
    return topology.device.name == topologies.front().device.name;
  });
}

/// Returns the job whose networks are compared. Its topology defaults to the first of --topologies.
Workload compared_workload(const SearchArguments& arguments, const Library& library) {
  const std::vector<std::string>& names = arguments.topologies;
  if (names.empty()) return arguments.scenario.workload(library, arguments.max_gpus());
  ScenarioArguments scenario = arguments.scenario.with_default_topology(names.front());
  const bool has_one_gpu = have_one_gpu(named_topologies(arguments, library));
  scenario.compare_topologies(names, library);
  if (!has_one_gpu) scenario = scenario.with(&Question::has_several_clusters, true);
  Workload workload = scenario.workload(library, arguments.max_gpus());
  // If the topologies have different GPUs, load the scenario just to validate it. This throws if
  // the scenario has calibration profiles that are valid only for its original GPU.
  if (!has_one_gpu)
    load_open_scenario_on(names.front(), scenario_argument(workload.source(), library), library, 1);
  return workload;
}

}  // namespace

bool names_networks_alone(const SearchArguments& arguments, const Library& library) {
  const std::vector<std::string>& names = arguments.topologies;
  if (names.size() < 2 || arguments.prices_a_run() || arguments.scenario.tokens() ||
      arguments.value_per_day || arguments.gpus.size() > 1 ||
      (arguments.gpus.empty() && arguments.scenario.leaves_open("num_gpus")) ||
      states_run_or_rent(arguments.scenario, library))
    return false;
  const std::vector<Topology> topologies = named_topologies(arguments, library);
  const auto has_price = [](const Topology& one) { return server_price(one) > Dollars(0); };
  const auto needs_network = [&](const Topology& one) {
    return arguments.gpus.empty() || arguments.max_gpus() > one.node.gpus;
  };
  // The user gave no training length, so topologies with different GPU models can be ranked only by
  // their cost of ownership. That requires a server price for every topology.
  return have_one_gpu(topologies) || (std::ranges::all_of(topologies, has_price) &&
                                      std::ranges::any_of(topologies, needs_network));
}

int search_networks(const SearchArguments& arguments, const Library& library) {
  if (arguments.goal != "time" || arguments.gpus.size() > 1)
    throw Error(ErrorKind::kUsage,
                "networks are compared by their cost per token, for one number of GPUs; "
                "give one value of --gpus, and no --goal");
  const std::vector<std::string>& names = arguments.topologies;
  const Workload workload = compared_workload(arguments, library);
  const std::string cluster_flag = arguments.scenario.cluster().given_flag();
  for (const std::string& change : workload.source().changes())
    if (!names.empty() && Override(change).is_inside("topology"))
      throw Error(
          ErrorKind::kUsage,
          cluster_flag.empty()
              ? "--set " + change +
                    ": the compared topologies would ignore it; give it to --vary instead"
              : cluster_flag +
                    ": the compared topologies would ignore it; remove it, or use --topology");
  OfferQuestion question = arguments.offer_question();
  arguments.limit_memory(question, workload);
  question.scenario = scenario_argument(workload.source(), library);
  const LaunchOptions launch = arguments.launch_options(workload, 1);
  const NetworkSearch result = search_networks_with_progress(question, arguments, library);
  const FabricComparison& networks = result.comparison;
  const std::size_t row = arguments.selected_row(0, networks.ranking.size());
  const std::size_t selected = networks.ranking[row];
  if (arguments.json)
    print(fabric_json(networks, workload.source().notes.warnings()));
  else
    arguments.print_answer(fabrics_document(networks, arguments.detail()), row, workload,
                           networks.fabrics[selected].candidate.scenario.get());
  if (!arguments.page.empty()) write_output(arguments.page, fabrics_page(networks));
  if (!arguments.csv.empty()) write_output(arguments.csv, fabric_csv(networks));
  const Plan& plan = networks.fabrics[selected].candidate.plan;
  if (networks.fabrics[selected].candidate.quoted_price && !arguments.output.empty())
    print_note(
        warning_note("network_quote_not_saved",
                     "a scenario has no field for the price of a whole network, so your quote "
                     "is not saved; put the prices of its parts in network_hardware.prices"));
  arguments.write_selected(workload.with(changes_to_plan(plan)).with(result.changes[selected]),
                           launch);
  return 0;
}

}  // namespace stepcast::cli

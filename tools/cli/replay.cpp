// stepcast replay: simulates Chakra traces on the network of a cluster.
#include "sim/apps/interop/chakra/replay.h"

#include <filesystem>
#include <memory>
#include <utility>

#include "sim/apps/html/pages/report_page.h"
#include "sim/report/report_document.h"
#include "sim/stepcast.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/answer.h"
#include "tools/cli/common/progress.h"
#include "tools/cli/common/scenario_arguments.h"

namespace stepcast::cli {
namespace {

struct ReplayArguments : FormatArguments {
  std::string prefix, topology, groups;
  ClusterArguments cluster;
  Changes changes;
  std::int64_t gpus = 0;  ///< 0: as many as the traces have ranks
};

TracedJob read_traces_with_progress(const std::string& prefix, const ReplayArguments& arguments,
                                    const Device& device) {
  Progress progress("ranks");
  return read_chakra(
      prefix, arguments.groups,
      [&](std::size_t done, std::size_t ranks) { progress.update(done, ranks); },
      roofline_of(device));
}

Prediction predict_with_progress(const Scenario& scenario, bool with_spans) {
  const Activity activity("simulating");
  SimulateOptions options;
  options.spans = with_spans;
  return predict(scenario, options);
}

int replay_command(const ReplayArguments& arguments) {
  const Library library = find_library();
  std::string prefix = arguments.prefix;
  if (constexpr std::string_view kFirst = ".0.et"; prefix.ends_with(kFirst))
    prefix.resize(prefix.size() - kFirst.size());
  TracedJob traced = read_traces_with_progress(
      prefix, arguments, load_cluster(arguments.topology, library).topology.device);
  if (arguments.gpus > 0 && arguments.gpus < std::ssize(traced.job.ranks))
    throw Error(ErrorKind::kUsage, prefix + " has " + std::to_string(traced.job.ranks.size()) +
                                       " ranks, but the cluster has " +
                                       std::to_string(arguments.gpus) +
                                       " GPUs; raise --gpus or --nodes");
  const std::int64_t nodes = traced.nodes, cpu_nodes = traced.cpu_nodes;
  const Scenario scenario = replayed_scenario(
      std::move(traced), std::filesystem::path(prefix).filename(), arguments.topology, library);
  const Prediction prediction = predict_with_progress(scenario, !arguments.page.empty());
  Seconds compute(0);
  for (const Share& share : prediction.report.compute) compute += share.time;
  Answer answer = prediction_answer(scenario, prediction);
  answer.schema = "stepcast.replay/2";
  answer.figures.add({{"nodes", nodes},
                      {"cpu_nodes", cpu_nodes},
                      {"compute_s", compute},
                      {"network_grade", name_of(scenario.network_profile.grade)}});
  answer.document = [&, of_step = answer.document](Detail detail) {
    return detail == Detail::kPage ? of_step(detail)
                                   : details_document(scenario, prediction.report, detail);
  };
  print_answer(answer, arguments);
  return 0;
}

}  // namespace

void add_replay(Options& options, std::function<int()>& run) {
  const auto arguments = std::make_shared<ReplayArguments>();
  options
      .add("trace", arguments->prefix,
           "the prefix NAME of the files NAME.0.et, NAME.1.et, ..., or the first file")
      .required();
  options.add("--topology", arguments->topology, "the cluster: a shipped name or a file")
      .named_in("topologies")
      .required();
  options
      .add("--gpus", arguments->gpus,
           "GPUs of the cluster, of which the traces use one for each rank")
      .between(1, 1 << 24);
  arguments->cluster.declare(options);
  declare_set(options, arguments->changes, /*is_job=*/false);
  options.add("--groups", arguments->groups,
              "a file with the ranks of each process group (default: NAME.groups.json)");
  arguments->declare_format(options);
  run = [arguments, &options] {
    arguments->topology = arguments->cluster.changed_topology(options, arguments->topology,
                                                              arguments->gpus, arguments->changes);
    return replay_command(*arguments);
  };
}

}  // namespace stepcast::cli

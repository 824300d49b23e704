// stepcast replay: Chakra traces on the network of a cluster.
#include "sim/interop/chakra/replay.h"

#include <memory>

#include "sim/base/json_writer.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/text_wrap.h"
#include "sim/report/report_json.h"
#include "sim/report/report_text.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/progress.h"

namespace stepcast::cli {
namespace {

struct ReplayArguments {
  std::string prefix, topology, groups;
  bool json = false;
};

TracedJob read_traces_aloud(const ReplayArguments& arguments, const Device& device) {
  std::string prefix = arguments.prefix;
  if (constexpr std::string_view kFirst = ".0.et"; prefix.ends_with(kFirst))
    prefix.resize(prefix.size() - kFirst.size());
  Progress progress("ranks");
  return read_chakra(
      prefix, arguments.groups,
      [&](std::size_t done, std::size_t ranks) { progress.update(done, ranks); },
      roofline_of(device));
}

int replay_command(const ReplayArguments& arguments) {
  const Cluster cluster = load_cluster(arguments.topology, find_library());
  const TracedJob traced = read_traces_aloud(arguments, cluster.topology.device);
  const Simulation simulation = [&] {
    const Activity activity("simulating");
    return replay(traced, cluster);
  }();
  const std::int64_t ranks = std::ssize(traced.job.ranks);
  const std::string grade(name_of(cluster.network_profile.grade));
  Seconds compute(0);
  for (const RankReport& alike : simulation.ranks)
    compute += alike.time.compute * (alike.count / static_cast<double>(ranks));
  if (!arguments.json) {
    print(counted(ranks, "traced rank") + " on " + cluster.topology.name + ": " +
          counted(traced.nodes, "trace node") + ", of which " + std::to_string(traced.cpu_nodes) +
          " are CPU operations and are not timed\n\n" + "  step time   " +
          to_text(simulation.step_time) + "\n  kernels     " + to_text(compute) +
          "   (as traced, mean over ranks)\n  waiting     " +
          to_text(simulation.step_time - compute) + "   (network " + grade + ")\n" +
          hot_links_text(hot_links(simulation)));
    for (const std::string& warning : traced.warnings) print("\nwarning: " + wrap_text(warning, 9));
    return 0;
  }
  JsonWriter json;
  json.begin_object();
  json.member("schema", "stepcast.replay/1");
  json.member("topology", cluster.topology.name);
  json.member("num_gpus", ranks);
  json.member("nodes", traced.nodes);
  json.member("cpu_nodes", traced.cpu_nodes);
  json.member("step_time_s", simulation.step_time.value());
  json.member("compute_s", compute.value());
  json.member("network_grade", grade);
  write_hot_links(json, hot_links(simulation));
  json.key("warnings");
  json.begin_array();
  for (const std::string& warning : traced.warnings) json.value(warning);
  json.end_array();
  json.end_object();
  print(json.text());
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
  options.add("--groups", arguments->groups,
              "a file with the ranks of each process group (default: NAME.groups.json)");
  options.add("--json", arguments->json, "print JSON instead of the table");
  run = [arguments] { return replay_command(*arguments); };
}

}  // namespace stepcast::cli

// stepcast topology: what a cluster is made of, how much gets through it, what it costs, and a
// route.
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "sim/apps/html/drawing/topology_svg.h"
#include "sim/base/numerics/arithmetic.h"
#include "sim/base/quantity_text.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/topology/parts/sizing.h"
#include "sim/topology/shapes/leaf_spine.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/answer.h"
#include "tools/cli/common/gpus_option.h"
#include "tools/cli/common/scenario_arguments.h"
#include "tools/cli/topology/view.h"

namespace stepcast::cli {
namespace {

struct TopologyArguments : FormatArguments {
  std::vector<std::string> changes;
  std::string topology;
  std::int64_t gpus = 0;  // 0: all
  ClusterArguments cluster;
  std::string route;
  std::string svg;
  bool parts = false;
};

/// Rejects a graph that would fill the memory. Its links are linear in the GPUs, except for those
/// between every two groups or routers.
void require_bounded_graph(const Topology& topology, std::int64_t nodes) {
  constexpr std::int64_t kMostPeerLinks = 5'000'000;
  const FabricSpec& fabric = topology.fabric;
  if (!topology.data_centers.empty() || fabric.global_bandwidth == BytesPerSec{}) return;
  const std::int64_t size =
      fabric.kind == FabricKind::kDragonflyPlus ? fabric.leaves_per_pod : fabric.routers_per_group;
  const std::int64_t groups =
      divided_up(LeafMap(fabric, nics_of(topology).count).count_leaves(nodes), size);
  const bool has_local_links =
      fabric.kind == FabricKind::kDragonfly && fabric.routing == FabricRouting::kMinimal;
  const std::int64_t links = groups * (groups - 1 + (has_local_links ? size * (size - 1) : 0));
  if (links <= kMostPeerLinks) return;
  throw Error(
      ErrorKind::kUnsupported,
      "topology \"" + topology.name + "\" has " + with_thousands(static_cast<double>(links)) +
          " links between groups and routers, and a graph of more than " +
          with_thousands(kMostPeerLinks) +
          " is not supported; add --parts for its parts list, or select a part with --gpus");
}

void show_topology(const TopologyArguments& arguments) {
  Topology topology = load_changed_topology(arguments.topology, find_library(), arguments.changes);
  const std::int64_t asked = gpus_of_option(arguments.gpus, topology);
  std::int64_t nodes = 0, gpus = 0;  // in whole nodes
  for (const NodeGroup& group : topology.groups_for(asked)) {
    nodes += group.num_nodes;
    gpus += group.num_nodes * group.node.gpus;
  }
  if (arguments.parts) {
    const PartsList parts = list_parts(topology, gpus);
    return print_answer(parts_answer(topology, gpus, parts), arguments, {.is_whole = true});
  }
  require_bounded_graph(topology, nodes);
  const TopologyView view(std::move(topology), asked, arguments.route);
  if (!arguments.svg.empty()) write_output(arguments.svg, topology_svg(view.survey));
  print_answer(view_answer(view), arguments, {.is_whole = true});
}

}  // namespace

void add_topology(Options& options, std::function<int()>& run) {
  const auto arguments = std::make_shared<TopologyArguments>();
  options
      .add("topology", arguments->topology,
           "a GPU, a shipped cluster or a file; also as --topology")
      .named_in("topologies")
      .required();
  options.add("--gpus", arguments->gpus, "only the first N GPUs, in whole nodes (default: all)")
      .between(1, 1 << 24);
  const Option& route =
      options.add("--route", arguments->route,
                  "show the route between two GPUs, A:B (default: the first and the last)");
  const Option& svg =
      options.add("--svg", arguments->svg, "draw the cluster in this SVG file").writes_file();
  options.add("--parts", arguments->parts, "print only the parts list, without building the graph")
      .excludes(route)
      .excludes(svg);
  arguments->declare_format(options);
  declare_set(options, arguments->changes, /*is_job=*/false);
  arguments->cluster.declare(options);
  run = [arguments, &options] {
    arguments->cluster.apply(options, arguments->topology, arguments->gpus, arguments->changes);
    show_topology(*arguments);
    return 0;
  };
}

}  // namespace stepcast::cli

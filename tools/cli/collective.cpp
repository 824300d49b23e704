#include <algorithm>
#include <memory>
#include <vector>

#include "sim/base/json_list.h"
#include "sim/base/json_writer.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/predict/result/network_notes.h"
#include "tools/cli/collective_sweep.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/cluster_arguments.h"
#include "tools/cli/common/modes.h"
#include "tools/cli/common/simulation_arguments.h"
#include "tools/cli/common/sizes.h"
#include "tools/cli/live/collective_live.h"

namespace stepcast::cli {
namespace {

struct SweepArguments {
  CollectiveArguments simulated;
  std::string min = "8", max;
  std::int64_t factor = 2;
  ClusterArguments cluster;
  LiveSweep live;
  bool json = false;
};

/// Every channel is a thread block, so it takes an SM.
void write_channels(JsonWriter& json, int channels) {
  for (const char* key : {"channels", "sms"}) {
    json.key(key);
    channels > 0 ? json.value(channels) : json.null();
  }
}

std::string to_json(const CollectiveSetup& setup, const Sweep& sweep) {
  JsonWriter json;
  json.begin_object();
  write_sweep_setup(json, setup);
  json.member("route_draws", sweep.route_draws);
  json.key("results");
  json.begin_array();
  for (const SweptSize& result : sweep.sizes) {
    json.begin_object(JsonWriter::Layout::kOneLine);
    json.member("size_bytes", result.size);
    json.member("time_us", result.plan.uncontended.value() * 1e6);
    json.member("time_low_us", result.low.value() * 1e6);
    json.member("time_high_us", result.high.value() * 1e6);
    json.member("algbw_gb_s", result.algbw_gb_s);
    json.member("busbw_gb_s", result.busbw_gb_s);
    json.member("algorithm", name_of(result.plan.algorithm));
    json.member("protocol", name_of(result.plan.protocol));
    write_channels(json, result.plan.channels);
    json.member("grade", name_of(result.plan.grade));
    json.end_object();
  }
  json.end_array();
  write_swept_links(json, sweep.hot_links);
  json.end_object();
  return json.text();
}

/// What to know of the table, as comments below it.
std::string remarks(const CollectiveSetup& setup, const Sweep& sweep) {
  std::string text;
  if (sweep.has_collisions)
    text +=
        std::string("# routes are hashed (ECMP): means over all seeds\n# ") + kLosslessNote + "\n";
  if (sweep.route_draws > 1)
    text +=
        "# routes are hashed (ECMP): medians of " + std::to_string(sweep.route_draws) + " seeds\n";
  if (!setup.network.note.empty()) text += "# " + setup.network.note + "\n";
  const SweptSize& last = sweep.sizes.back();
  if (last.plan.uncontended <= Seconds(0)) return text;
  text += printed("# last size, 90 %% interval: %.2f to %.2f us\n", last.low.value() * 1e6,
                  last.high.value() * 1e6);
  for (const SweptLink& link : sweep.hot_links)
    text += printed("# utilization: %5.1f %%  ", 100 * link.busy) + link.name +
            (link.alike > 1 ? ", one of " + std::to_string(link.alike) : "") + "\n";
  return text;
}

std::string channels_text(const FlowPlan& plan) {
  return plan.channels > 0 ? std::to_string(plan.channels) : "-";
}

std::string to_table(const CollectiveSetup& setup, const Sweep& sweep) {
  std::string text = sweep_heading(setup);
  text += printed("#%15s %10s %10s %8s %12s %10s %10s\n", "size", "algorithm", "protocol",
                  "channels", "time", "algbw", "busbw");
  text += printed("#%15s %10s %10s %8s %12s %10s %10s\n", "(B)", "", "", "(SMs)", "(us)", "(GB/s)",
                  "(GB/s)");
  for (const SweptSize& result : sweep.sizes) {
    text += printed("%16lld %10s %10s %8s %12.2f %10.2f %10.2f\n",
                    static_cast<long long>(result.size), name_of(result.plan.algorithm).data(),
                    name_of(result.plan.protocol).data(), channels_text(result.plan).c_str(),
                    result.plan.uncontended.value() * 1e6, result.algbw_gb_s, result.busbw_gb_s);
  }
  return text + remarks(setup, sweep);
}

int run_collective(SweepArguments& arguments, const Options& options) {
  const bool live = arguments.live.live;
  const std::string max = !arguments.max.empty() ? arguments.max : live ? "16M" : "8G";
  const std::vector<std::int64_t> sizes = swept_sizes(arguments.min, max, arguments.factor);
  if (!arguments.live.profile.empty())
    warn_of_flags("--op --iterations",
                  "--write-profile, which times single calls of each collective", options);
  if (live) return run_live_sweep(arguments.live, arguments.simulated.op, sizes, arguments.json);
  if (arguments.simulated.topology.empty())
    throw Error(ErrorKind::kUsage,
                "stepcast: topology is required, or --live (see stepcast collective --help)");
  CollectiveArguments& simulated = arguments.simulated;
  for (const std::string& change : simulated.changes)
    if (!Override(change).is_inside("topology"))
      throw Error(ErrorKind::kUsage, "--set " + change +
                                         ": must name a field of the topology, such as "
                                         "topology.node.nics=1");
  simulated.topology = arguments.cluster.changed_topology(options, simulated.topology,
                                                          simulated.gpus, simulated.changes);
  if (arguments.cluster.nodes > 0 && simulated.per_node > 0)
    simulated.gpus = arguments.cluster.nodes * simulated.per_node;
  const CollectiveSetup setup = set_up_collective(simulated, sizes);
  if (setup.op == CollectiveKind::kSendRecv)
    warn_of_flags("--algorithm --protocol", "sendrecv", options);
  if (!simulated.concurrent.empty()) {
    print(concurrent_collectives(setup, simulated.concurrent, arguments.json));
    return 0;
  }
  const Sweep sweep = run_sweep(setup);
  print(arguments.json ? to_json(setup, sweep) : to_table(setup, sweep));
  return 0;
}

/// Declares --live and what only it has. Returns --live, for others to exclude it.
Option& add_live_options(Options& options, LiveSweep& sweep) {
  Option& live = options.add(
      "--live", sweep.live,
      "measure between processes on this machine, over shared memory, instead of predicting");
  options
      .add("--ranks", sweep.ranks,
           "with --live: number of processes, pinned to CPU cores round-robin (default: 2)")
      .between(2, 64)
      .needs(live);
  options.add("--rounds", sweep.rounds, "with --live: samples per size (default: 20)")
      .between(1, 100'000)
      .needs(live);
  options.add("--iterations", sweep.iterations, "with --live: operations per sample (default: 20)")
      .between(1, 100'000)
      .needs(live);
  options
      .add("--write-profile", sweep.profile,
           "with --live: time every collective and write this network profile; an existing profile "
           "keeps its entries for other rank counts")
      .writes_file()
      .needs(live);
  return live;
}

}  // namespace

void write_sweep_setup(JsonWriter& json, const CollectiveSetup& setup) {
  json.member("topology", setup.topology.name);
  json.member("network_profile", setup.network.name);
  json.member("op", name_of(setup.op));
  json.member("gpus", setup.gpus);
  json.member("gpus_per_node", std::min(setup.gpus, setup.per_node));
  if (!setup.network.note.empty()) json.member("network_note", setup.network.note);
}

void write_swept_links(JsonWriter& json, const std::vector<SweptLink>& links) {
  json.key("hot_links");
  json.begin_array();
  for (const SweptLink& link : links) {
    json.begin_object(JsonWriter::Layout::kOneLine);
    json.member("place", link.place);
    json.member("link", link.name);
    json.member("alike", link.alike);
    json.member("busy", link.busy);
    if (!link.first_gpus.empty()) write_list(json, "groups_by_first_gpu", link.first_gpus);
    json.end_object();
  }
  json.end_array();
}

std::string sweep_heading(const CollectiveSetup& setup, const std::string& groups) {
  return "# " + std::string(name_of(setup.op)) + groups + ", " + counted(setup.gpus, "GPU") +
         " of " + setup.topology.name + ", network profile " + setup.network.name + " (" +
         std::string(name_of(setup.network.grade)) + ")\n";
}

void add_collective(Options& options, std::function<int()>& run) {
  const auto arguments = std::make_shared<SweepArguments>();
  CollectiveArguments& simulated = arguments->simulated;
  const Option& live = add_live_options(options, arguments->live);
  options
      .add("topology", simulated.topology, "a GPU, a shipped cluster or a file; also as --topology")
      .named_in("topologies")
      .excludes(live);
  options.add(
      "--op", simulated.op,
      "all_reduce (default), all_gather, reduce_scatter, broadcast, reduce, all_to_all, sendrecv");
  options.add("--gpus", simulated.gpus, "number of ranks, one per GPU (default: 8)")
      .between(1, 1 << 24)
      .excludes(live);
  options.add("--per-node", simulated.per_node, "ranks per node (default: all GPUs of the node)")
      .between(1, 1 << 24)
      .excludes(live);
  options.add("--min", arguments->min, "smallest message size (default: 8)");
  options.add("--max", arguments->max, "largest message size (default: 8G; 16M with --live)");
  options.add("--factor", arguments->factor, "multiplication factor between sizes (default: 2)")
      .between(2, 1 << 20);
  options
      .add("--network-profile", simulated.network_profile,
           "override the topology's network profile: a shipped name or a file")
      .named_in("network_profiles")
      .excludes(live);
  options
      .add("--set", simulated.changes,
           "change a field of the topology, such as topology.node.nics=1")
      .may_repeat()
      .excludes(live);
  options
      .add("--algorithm", simulated.algorithm,
           "as in NCCL_ALGO: ring, \"ring,tree\", \"^tree\" (default: the fastest of the standard "
           "algorithms)")
      .excludes(live);
  options
      .add("--protocol", simulated.protocol,
           "as in NCCL_PROTO: LL, LL128, Simple (default: the fastest)")
      .excludes(live);
  options
      .add("--single-process", simulated.single_process,
           "one process drives all GPUs, as nccl-tests -g does")
      .excludes(live);
  options
      .add("--concurrent", simulated.concurrent,
           "run several groups concurrently, as in NCCL_TESTS_SPLIT: \"MOD 8\" (ranks 0, 8, 16, "
           "... form a group), \"DIV 8\" (ranks 0 to 7 form a group), \"AND 0x7\", \"OR 0x7\"")
      .excludes(live);
  declare_fidelity(options, simulated.fidelity).excludes(live);
  options.add("--json", arguments->json, "print JSON instead of the table");
  arguments->cluster.declare(options);
  for (Option& option : options.all())
    if (option.sets_scenario) option.excludes(live);
  run = [arguments, &options] { return run_collective(*arguments, options); };
}

}  // namespace stepcast::cli

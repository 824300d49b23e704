#include "sim/apps/fit/validation/tables/collective_rows.h"

#include <algorithm>
#include <utility>

#include "sim/apps/fit/validation/tables/data_tables.h"
#include "sim/apps/fit/validation/tables/note_phrases.h"
#include "sim/base/numerics/arithmetic.h"
#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"
#include "sim/topology/shapes/node_shape.h"

namespace stepcast {
namespace {

// These phrases of `notes` are part of the table format.
constexpr std::string_view kRingMark = "Ring forced";
constexpr std::string_view kTreeMark = " Tree forced";
constexpr std::string_view kNvlsMark = "NVLS forced";
constexpr std::string_view kNvlsTreeMark = "NVLSTree forced";
constexpr std::string_view kSharpMark = "SHARP forced";
constexpr std::string_view kOneProcessMark = "one process";
constexpr std::string_view kTorchBenchMark = "torch bench";

/// NICs of a host, of text such as "IB 4xHDR200/node" or "Slingshot 2x200/node"; 0: it doesn't say.
std::int64_t nics_of(const std::string& network) {
  const auto digit = [&](std::size_t i) {
    return i < network.size() && network[i] >= '0' && network[i] <= '9';
  };
  for (std::size_t x = network.find('x'); x != std::string::npos; x = network.find('x', x + 1)) {
    std::size_t begin = x, end = x + 1;
    while (begin > 0 && digit(begin - 1)) --begin;
    while (end < network.size() && network[end] != '/' && network[end] != ' ') ++end;
    const bool counts = begin < x && x - begin < 3 && digit(end - 1);
    if (counts && network.compare(end, 5, "/node") == 0)
      return std::stoll(network.substr(begin, x - begin));
  }
  return 0;
}

/// NVIDIA DGX-1 with Tesla V100 white paper (2017), figure 4.
std::vector<MeshLink> hybrid_cube_mesh() {
  return {{0, 1, 1}, {0, 2, 1}, {0, 3, 2}, {0, 4, 2}, {1, 2, 2}, {1, 3, 1}, {1, 5, 2}, {2, 3, 2},
          {2, 6, 1}, {3, 7, 1}, {4, 5, 1}, {4, 6, 1}, {4, 7, 2}, {5, 6, 2}, {5, 7, 1}, {6, 7, 2}};
}

/// False when no node has this name or number of GPUs.
bool shape_node(const std::string& shape, const CsvCells& links, Node& node) {
  const double gpu_rate = links.number("gpu_rate").value();
  const double link_rate = links.number("link_rate").value();
  if (shape == "pcie" && gpu_rate == 0) {
    // A table does not give the wiring. As in the shipped rtx-pro-6000-8, each GPU has a slot at
    // the CPU, and gets half of its bandwidth through host memory.
    node.intra = IntraNode::kPcie;
    node.gpus_per_pcie_switch = 1;
    node.intra_bandwidth = BytesPerSec(link_rate / 2);
    return true;
  }
  if (gpu_rate == 0) return false;
  if (shape == "nvswitch" || shape.starts_with("nvl")) {
    node.intra = IntraNode::kNvswitch;
    node.intra_bandwidth = BytesPerSec(gpu_rate);
    return true;
  }
  node.intra = IntraNode::kMesh;
  node.intra_bandwidth = BytesPerSec(link_rate);
  if (shape == "cube8" && node.gpus == 8) {
    node.mesh = hybrid_cube_mesh();
    return true;
  }
  const double count = gpu_rate / link_rate;
  if (!shape.starts_with("mesh") || node.gpus < 2 || node.gpus - 1 > count) return false;
  node.mesh = full_mesh(node.gpus, static_cast<std::int64_t>(count) / (node.gpus - 1));
  return true;
}

CollectiveSystem read_system(const CsvCells& cells) {
  CollectiveSystem system;
  system.name = cells.text("system");
  system.network_profile =
      find_data_row("networks", lower_case(cells.text("network")))->text("network_profile");
  system.gpus_per_host = cells.integer("gpus_per_node").value_or(0);
  Topology& topology = system.topology;
  topology.name = system.name;
  topology.device.name = cells.text("gpu");
  topology.fabric.kind = FabricKind::kSingleSwitch;
  topology.node.gpus = cells.integer("nvlink_domain_gpus").value_or(system.gpus_per_host);
  const std::int64_t nics = nics_of(cells.text("network"));
  topology.node.nics = topology.node.gpus;
  if (nics > 0 && nics < system.gpus_per_host && system.gpus_per_host % nics == 0)
    topology.node.nics = topology.node.gpus / (system.gpus_per_host / nics);
  const std::string label = cells.text("generation");
  if (const CsvCells* const links = find_data_row("links", label)) {
    topology.device.generation = links->text("generation");
    if (const std::string own = links->text("network_profile"); !own.empty())
      system.network_profile = own;
    const std::string shape = cells.text("topology");
    if (system.gpus_per_host < 1 || topology.node.gpus < 1 || topology.node.gpus > 1024)
      system.skipped = "system " + system.name + " does not say how many GPUs a node has";
    else if (!shape_node(shape, *links, topology.node))
      system.skipped = "system " + system.name + ": topology \"" + shape + "\" is not known";
    return system;
  }
  system.skipped = "system " + system.name + ": generation \"" + label + "\" is not known";
  return system;
}

/// What one NIC of a system does when each GPU has a share of `gbps`.
BytesPerSec nic_rate(const Topology& topology, double gbps) {
  const double gpus_per_nic = static_cast<double>(topology.node.gpus) /
                              static_cast<double>(std::max<std::int64_t>(1, topology.node.nics));
  return BytesPerSec(gbps * 1e9 / 8 * gpus_per_nic);
}

/// Hosts -> NVLink domains.
void place(const CollectiveSystem& system, std::int64_t hosts, TimedCollective& row) {
  const std::int64_t hosts_per_domain =
      std::max<std::int64_t>(1, system.topology.node.gpus / system.gpus_per_host);
  row.nodes = divided_up(hosts, hosts_per_domain);
  row.per_node = divided_up(row.ranks, row.nodes);
}

}  // namespace

std::map<std::string, CollectiveSystem> read_collective_systems(const CsvTable& table) {
  std::map<std::string, CollectiveSystem> systems;
  for (const CsvRecord& record : table.records) {
    const CsvCells cells(table, record);
    CollectiveSystem system = read_system(cells);
    const double rate = cells.number("net_gbps_per_gpu").value_or(0);
    system.topology.node.nic_bandwidth = nic_rate(system.topology, rate);
    systems.emplace(system.name, std::move(system));
  }
  return systems;
}

void require_collective_columns(const CsvTable& table, std::optional<std::string_view> system) {
  std::vector<std::string_view> needed = {"collective", "n_gpus", "size_bytes", "time_us"};
  if (system) needed.insert(needed.begin(), *system);
  std::string all, missing;
  for (const std::string_view name : needed) {
    all += (all.empty() ? "" : ", ") + std::string(name);
    if (!table.column(name)) missing += (missing.empty() ? "" : ", ") + std::string(name);
  }
  if (missing.empty()) return;
  throw Error(ErrorKind::kInput,
              {{.file = table.file,
                .line = 1,
                .path = {},
                .message = "not a table of collectives: it lacks the columns " + missing +
                           "; expected are " + all + "; nodes, notes and quality are optional"}});
}

TimedCollective read_collective_row(const CsvCells& cells, const CollectiveSystem& system) {
  TimedCollective row;
  row.skipped = system.skipped;
  row.size = cells.integer("size_bytes").value_or(0);
  row.ranks = cells.integer("n_gpus").value_or(0);
  row.time_us = cells.number("time_us").value_or(0);
  const double rate = cells.number("net_gbps_per_gpu").value_or(0);
  row.nic_bandwidth =
      rate > 0 ? nic_rate(system.topology, rate) : system.topology.node.nic_bandwidth;
  if (!row.skipped.empty()) return row;
  if (row.size < 1 || row.ranks < 1 || cells.integer("nodes").value_or(1) < 1 || row.time_us <= 0) {
    row.skipped = "size_bytes, n_gpus, nodes and time_us must be above 0";
    return row;
  }
  place(system, cells.integer("nodes").value_or(divided_up(row.ranks, system.gpus_per_host)), row);
  if (row.nodes > row.ranks || row.per_node > system.topology.node.gpus)
    row.skipped = "more GPUs in a node than system " + system.name + " has";
  else if (row.nodes > 1 && row.nic_bandwidth.value() <= 0)
    row.skipped = "the network bandwidth was not published";
  try {
    row.op = find_bench_op(cells.text("collective"));
  } catch (const Error&) {
    row.skipped = "collective \"" + cells.text("collective") + "\" is not predicted";
  }
  read_collective_notes(cells.text("notes"), row);
  return row;
}

void read_collective_notes(const std::string& notes, TimedCollective& row) {
  const auto says = [&](std::string_view words) { return states_phrase(notes, words); };
  row.settings.launch = launch_of(notes);
  // NCCL_ALGO has no effect on sends and receives.
  if (row.op == CollectiveKind::kAllToAll || row.op == CollectiveKind::kSendRecv) return;
  if (says(kRingMark)) row.settings.choice.algorithms = {Algorithm::kRing};
  if (says(kTreeMark)) row.settings.choice.algorithms = {Algorithm::kTree};
  if (says(kNvlsMark)) row.settings.choice.algorithms = {Algorithm::kNvls};
  if (says(kNvlsTreeMark)) row.settings.choice.algorithms = {Algorithm::kNvlsTree};
  if (says(kSharpMark)) row.settings.choice.algorithms = {Algorithm::kSharp};
  // Over several nodes NCCL's NVLS is joined by SHARP, or by trees where that is off. The published
  // rows halve from two nodes to four, as only trees do.
  if (says(kNvlsMark) && row.nodes > 1) row.settings.choice.algorithms = {Algorithm::kNvlsTree};
}

BenchLaunch launch_of(const std::string& notes) {
  constexpr std::string_view kPerGpuMark = "pergpu* perrank* perdevice* foreachgpu* /gpu*";
  std::string after = lower_case(text_after_phrase(notes, kOneProcessMark).value_or(""));
  std::erase(after, ' ');
  if (states_phrase(notes, kOneProcessMark) && !is_listed(after, kPerGpuMark))
    return BenchLaunch::kSingleProcess;
  if (states_phrase(notes, kTorchBenchMark)) return BenchLaunch::kPython;
  return BenchLaunch::kProcessPerGpu;
}

std::string_view size_class(std::int64_t bytes) {
  if (bytes < 8 << 10) return "below 8 KiB";
  return bytes < 1 << 20 ? "8 KiB to 1 MiB" : "1 MiB and more";
}

}  // namespace stepcast

#include "sim/apps/judge/diagnosis/hardware.h"

#include <algorithm>
#include <set>
#include <utility>

#include "sim/apps/interop/importers/logs/gpu_name.h"
#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"
#include "sim/predict/hardware.h"
#include "sim/topology/chip_name.h"

namespace stepcast {
namespace {

/// Rounds a message size to seven significant bits, so that all-to-alls of slightly different sizes
/// reuse the same cached time.
std::int64_t rounded_size(std::int64_t bytes) {
  std::int64_t unit = 1;
  while (bytes / unit >= 128) unit *= 2;
  return (bytes + unit / 2) / unit * unit;
}

std::vector<Fabric> fabrics_of_other_seeds(Topology topology, const Fabric& first) {
  std::vector<Fabric> fabrics;
  for (int seed = 1; seed < first.num_route_draws(); ++seed) {
    topology.route_draw = static_cast<std::uint64_t>(seed);
    fabrics.emplace_back(topology, first.num_gpus());
  }
  return fabrics;
}

}  // namespace

Hardware::Hardware(const Scenario& scenario)
    : name_(scenario.topology.name),
      device_(scenario.topology.device),
      profile_(scenario.device_profile),
      has_one_device_(scenario.further_devices.empty()),
      fabric_(build_fabric(scenario)),
      other_seeds_(fabrics_of_other_seeds(topology_with_servers(scenario), fabric_)),
      costs_(cost_models(scenario).front()) {}

Hardware::Hardware(const Cluster& cluster, std::int64_t world_size)
    : name_(cluster.topology.name),
      device_(cluster.topology.device),
      profile_(cluster.device_profile),
      has_one_device_(cluster.topology.has_one_device()),
      fabric_(cluster.topology,
              std::clamp<std::int64_t>(world_size, 1, cluster.topology.num_gpus())),
      other_seeds_(fabrics_of_other_seeds(cluster.topology, fabric_)),
      costs_(device_, profile_, cluster.network_profile, StackProfile{}) {}

bool Hardware::has_device_of(const RankTimeline& trace) const {
  if (!has_one_device_ || trace.on_cpu != (device_.generation == "cpu")) return false;
  if (trace.on_cpu || trace.process.device.empty()) return true;
  if (!device_.own_aliases.empty() && has_chip_of(trace.process.device, device_)) return true;
  // Look for the chip name in the trace's device name. The chip name is the first word of the
  // cluster's device name that contains a digit: H100 in H100-SXM-80GB, and 4090 in RTX-4090.
  for (const std::string& word : split_at(lower_case(device_.name), "- _"))
    if (word.find_first_of("0123456789") != std::string::npos)
      return std::ranges::count(split_at(lower_case(trace.process.device), "- _/"), word) > 0;
  return true;
}

bool Hardware::contradicts(const RankTimeline& trace) const {
  if (trace.on_cpu != (device_.generation == "cpu")) return true;
  std::string gpu = trace.process.device;
  if (trace.on_cpu || !has_one_device_ || gpu.find_first_of("0123456789") == std::string::npos)
    return false;
  // A driver may name two chips, as in "AMD Instinct MI250X/MI250".
  std::ranges::replace(gpu, '/', ' ');
  Scenario scenario;
  scenario.topology.device = device_;
  std::ranges::replace_if(
      scenario.topology.device.name, [](char c) { return c == ' ' || c == '_'; }, '-');
  return !other_gpu_text(gpu, scenario).empty();
}

std::optional<Seconds> Hardware::kernel_time(const Kernel& kernel) const {
  try {
    return costs_.kernel(kernel).time;
  } catch (const Error& error) {
    if (error.kind() != ErrorKind::kUnsupported) throw;
    return {};
  }
}

double Hardware::loss_beside_collective(KernelClass kernel_class) const {
  const bool is_compute_bound = kernel_class <= KernelClass::kConvolution;
  return 1 - costs_.rate_beside_collective(is_compute_bound ? KernelFamily::kGemm
                                                            : KernelFamily::kMemoryBound);
}

bool Hardware::spans_nodes(const std::vector<std::uint32_t>& ranks) const {
  const auto [first, last] = std::ranges::minmax(ranks);
  return fabric_.node_of(first) != fabric_.node_of(last);
}

/// Returns the process group `ranks`, followed by the other groups that share its nodes' NICs.
/// These are found by adding a constant offset to all of its ranks. For example, a group of every
/// eighth rank shares its 8-GPU nodes with seven other groups.
std::vector<std::vector<std::uint32_t>> Hardware::with_neighbors(
    const std::vector<std::uint32_t>& ranks) const {
  std::vector<std::vector<std::uint32_t>> groups = {ranks};
  if (!spans_nodes(ranks)) return groups;
  std::set<std::int64_t> taken(ranks.begin(), ranks.end());
  for (std::int64_t shift = 1 - fabric_.gpus_per_node(); shift < fabric_.gpus_per_node(); ++shift) {
    const auto is_free = [&](std::uint32_t rank) {
      const std::int64_t moved = rank + shift;
      return moved >= 0 && moved < fabric_.num_gpus() && !taken.contains(moved) &&
             fabric_.node_of(moved) == fabric_.node_of(rank);
    };
    if (!std::ranges::all_of(ranks, is_free)) continue;
    for (std::uint32_t& rank : groups.emplace_back(ranks)) {
      rank = static_cast<std::uint32_t>(rank + shift);
      taken.insert(rank);
    }
  }
  return groups;
}

std::optional<Seconds> Hardware::collective_time(std::string_view operation, std::int64_t bytes,
                                                 const std::vector<std::uint32_t>& ranks) {
  if (operation.empty() || bytes == 0 || ranks.size() < 2) return {};
  const std::pair key(find_bench_op(operation), ranks);
  auto found = benchmarks_.find(key);
  if (found == benchmarks_.end()) {
    const std::set<std::uint32_t> distinct(ranks.begin(), ranks.end());
    if (distinct.size() < ranks.size() || *distinct.rbegin() >= fabric_.num_gpus()) return {};
    const auto groups = with_neighbors(ranks);
    Benchmark added;
    added.groups.emplace_back(fabric_, groups, key.first);
    for (const Fabric& fabric : other_seeds_) added.groups.emplace_back(fabric, groups, key.first);
    found = benchmarks_.emplace(key, std::move(added)).first;
  }
  Benchmark& benchmark = found->second;
  const auto [entry, is_new] = benchmark.times.try_emplace(rounded_size(bytes));
  if (is_new) {
    std::vector<Seconds> times;
    for (const ConcurrentBench& groups : benchmark.groups)
      times.push_back(groups.run(costs_.network(), Bytes(entry->first), {}).front().together);
    std::ranges::sort(times);
    entry->second = times[times.size() / 2];
  }
  return entry->second;
}

}  // namespace stepcast

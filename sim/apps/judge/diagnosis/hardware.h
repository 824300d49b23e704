// Models the cluster of a traced run, to provide the expected times of its collectives and GEMMs.
#pragma once

#include <deque>
#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <utility>

#include "sim/apps/judge/diagnosis/traced_run.h"
#include "sim/network/bench/concurrent_bench.h"
#include "sim/scenario/cluster.h"
#include "sim/stepcast.h"

namespace stepcast {

class Hardware {
 public:
  /// Uses the costs and the rank placement with which predict() simulates `scenario`.
  explicit Hardware(const Scenario& scenario);
  /// Places `world_size` ranks on the first GPUs of `cluster`. If the cluster has fewer GPUs, the
  /// remaining ranks are omitted.
  Hardware(const Cluster& cluster, std::int64_t world_size);
  // Not copyable, because `benchmarks_` holds references to `fabric_`.
  Hardware(const Hardware&) = delete;

  const std::string& name() const { return name_; }
  const Device& device() const { return device_; }
  const DeviceProfile& device_profile() const { return profile_; }
  /// Returns whether all devices of the cluster have the same type, and that type is consistent
  /// with the device that recorded `trace`.
  bool has_device_of(const RankTimeline& trace) const;
  /// Returns whether `trace` is known to be from another chip or board. Unlike has_device_of(), it
  /// accepts a mixed cluster, and a name that states no chip.
  bool contradicts(const RankTimeline& trace) const;

  /// Returns the expected time of `kernel`, or nothing if the device profile cannot time it.
  std::optional<Seconds> kernel_time(const Kernel& kernel) const;
  /// Returns the expected time of a collective among `ranks`, assuming that the other process
  /// groups on the same nodes run it concurrently. Returns nullopt if the operation, size or ranks
  /// are unknown, or if a rank is not on this cluster. The time is the median over the ECMP seeds.
  std::optional<Seconds> collective_time(std::string_view operation, std::int64_t bytes,
                                         const std::vector<std::uint32_t>& ranks);
  /// Returns the fraction of its throughput that a kernel of `kernel_class` loses while a
  /// collective runs concurrently.
  double loss_beside_collective(KernelClass kernel_class) const;
  bool spans_nodes(const std::vector<std::uint32_t>& ranks) const;

 private:
  struct Benchmark {
    std::deque<ConcurrentBench> groups = {};     ///< by ECMP seed
    std::map<std::int64_t, Seconds> times = {};  ///< keyed by message size in bytes
  };
  std::vector<std::vector<std::uint32_t>> with_neighbors(
      const std::vector<std::uint32_t>& ranks) const;

  std::string name_;
  Device device_;
  DeviceProfile profile_;
  bool has_one_device_;
  Fabric fabric_;
  std::vector<Fabric> other_seeds_;  // `fabric_` with ECMP seeds 1, 2, ..., if its routes have any
  CostModel costs_;
  std::map<std::pair<CollectiveKind, std::vector<std::uint32_t>>, Benchmark> benchmarks_;
};

}  // namespace stepcast

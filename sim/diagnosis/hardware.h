// The cluster that a traced run is judged against: what its collectives and GEMMs should take.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <utility>

#include "sim/diagnosis/traced_run.h"
#include "sim/network/bench/concurrent_bench.h"
#include "sim/scenario/cluster.h"
#include "sim/stepcast.h"

namespace stepcast {

class Hardware {
 public:
  /// Uses the costs and the rank placement with which predict() simulates `scenario`.
  explicit Hardware(const Scenario& scenario);
  /// Places `world_size` ranks on the first GPUs of `cluster`, or as many as it has.
  Hardware(const Cluster& cluster, std::int64_t world_size);
  Hardware(const Hardware&) = delete;  // The benchmarks refer to the fabric.

  const std::string& name() const { return name_; }
  const Device& device() const { return device_; }
  const DeviceProfile& device_profile() const { return profile_; }
  /// Returns whether the cluster has one type of device, on which the trace may have been recorded.
  bool has_device_of(const RankTimeline& trace) const;

  /// Returns the expected time of `kernel`, or nothing if the device profile cannot time it.
  std::optional<Seconds> kernel_time(const Kernel& kernel) const;
  /// Returns the time of a collective among `ranks`, while the other groups of its nodes run the
  /// same. Returns nothing if its operation, size or ranks are unknown or not on this cluster.
  std::optional<Seconds> collective_time(std::string_view operation, std::int64_t bytes,
                                         const std::vector<std::uint32_t>& ranks);
  /// Returns the share of a kernel's speed that a collective takes away while it runs.
  double loss_beside_collective(KernelClass kernel_class) const;
  bool spans_nodes(const std::vector<std::uint32_t>& ranks) const;

 private:
  struct Benchmark {
    ConcurrentBench groups;
    std::map<std::int64_t, Seconds> times = {};  ///< keyed by message size in bytes
  };
  std::vector<std::vector<std::uint32_t>> with_neighbors(
      const std::vector<std::uint32_t>& ranks) const;

  std::string name_;
  Device device_;
  DeviceProfile profile_;
  bool has_one_device_;
  Fabric fabric_;
  CostModel costs_;
  std::map<std::pair<BenchOp, std::vector<std::uint32_t>>, Benchmark> benchmarks_;
};

}  // namespace stepcast

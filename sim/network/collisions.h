// Estimates the slowdown from ECMP hash collisions statistically. Flows are not assigned to
// specific cables, so symmetric ranks stay equivalent and can still be simulated as one.
//
// Transfers that run concurrently form a "population", such as the data-parallel rings of one
// pipeline stage. If F flows of a population cross a link that represents U parallel cables, the
// number of flows on one cable is binomial(F, 1 / U). The cables are treated as independent, and
// the busiest cable determines the speed of the whole population. The model has no fitted
// parameters.
//
// Example: 1,024 NICs all send across the spine, with 32 NICs and 32 uplinks per leaf. The expected
// slowdown is 5.7, 4.1, 2.4 and 1.7 with 1, 2, 8 and 32 flows for each pair of NICs.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <span>
#include <vector>

#include "sim/network/busiest_cable.h"
#include "sim/network/group_geometry.h"

namespace stepcast {

/// Selects a statistic of the slowdown over all ECMP hash seeds: the mean, the 10th percentile
/// (kLow) or the 90th percentile (kHigh).
enum class HashOutcome : std::uint8_t { kMean, kLow, kHigh };
using ByHashOutcome = std::array<double, 3>;

/// The slowdown factors of an inter-node transfer due to ECMP hash collisions. The transfer's
/// bandwidth is divided by such a factor.
struct HashSlowdown {
  /// The slowdown if ECMP collisions occur only among the flows of the same transfer. It is the
  /// worst value over the concurrent transfers.
  double alone = 1;
  /// The slowdown if flows of different concurrent transfers can collide too. It is at least
  /// `alone`.
  double together = 1;
};

/// The slowdowns that ECMP hash collisions cause for one communicator, or for the messages from one
/// rank to another.
class Collisions {
 public:
  /// Returns the slowdown of the traffic pattern `links`, which must be a reference that
  /// group.links_of() returned.
  HashSlowdown of(const GroupGeometry& group, const LinkWeights& links, HashOutcome outcome) const;
  HashSlowdown of_messages(HashOutcome outcome) const { return at(0, outcome); }

  struct OfPattern {
    ByHashOutcome alone = {1, 1, 1}, together = {1, 1, 1};
  };
  /// The slowdowns of each traffic pattern (ring, tree, all-to-all, ...); empty if no flows are
  /// hashed.
  std::vector<OfPattern> patterns;

 private:
  HashSlowdown at(std::size_t pattern, HashOutcome outcome) const;
};

/// Computes the slowdowns from ECMP hash collisions for populations (sets of concurrent transfers)
/// on one fabric. It caches the distributions of cable loads.
class CollisionModel {
 public:
  /// Keeps a reference to the fabric.
  explicit CollisionModel(const Fabric& fabric) : fabric_(fabric) {}

  /// Returns the ECMP slowdowns of each communicator in `groups`, assuming that all of them run the
  /// same collective concurrently.
  std::vector<Collisions> of_groups(std::span<const GroupGeometry* const> groups);
  /// Returns the ECMP slowdowns of each point-to-point message in `pairs`, assuming that all of
  /// them are sent concurrently.
  std::vector<Collisions> of_messages(std::span<const PairGeometry> pairs);

  /// Both overloads set peaks[link] = max(peaks[link], demand) for every inter-node link that a set
  /// of concurrent transfers uses. The demand is the bandwidth that the transfers would need on the
  /// link to run at the speed of the fastest NIC, divided by the link's capacity. With ECMP
  /// hashing, it is the expected demand on the link's busiest cable.
  ///
  /// `links` selects the traffic pattern (ring, tree, ...). It must refer to one of the link lists
  /// of groups.front().
  void add_demand(std::span<const GroupGeometry* const> groups, const LinkWeights& links,
                  std::vector<double>& peaks);
  void add_demand(std::span<const PairGeometry> pairs, std::vector<double>& peaks);

  /// Multiplies the capacity of each link of `links`, a traffic pattern of `group`, by the share
  /// of it that this traffic reaches before the link's busiest cable is full.
  void scale_capacities(const GroupGeometry& group, const LinkWeights& links,
                        std::vector<double>& capacities);

  /// The combined load of a set of concurrent transfers on one link. `bytes` is relative to the
  /// bytes that pass through one transfer's busiest NIC.
  struct LinkLoad {
    LinkId link = 0;
    double bytes = 0, nic_pairs = 0;
    int channels = 1;
  };
  /// The traffic of one communicator or message within a set of concurrent transfers.
  struct Traffic {
    const LinkWeights* links = nullptr;
    double peers = 1;  ///< number of NICs to which one NIC sends concurrently
    int channels = 1;  ///< number of NCCL connections between two NICs
    /// The bytes that pass through this transfer's busiest NIC, as a relative value. It is 1 for
    /// the concurrent transfer that uses the fewest NICs, and 0.5 for a transfer that uses twice as
    /// many.
    double bytes = 1;
  };

 private:
  /// The link loads of a set of concurrent transfers. All times are in seconds per byte that passes
  /// through one transfer's busiest NIC.
  struct Loads {
    double sprayed = 0;  ///< the transfer time if traffic is spread evenly over the cables
    double least = 0;    ///< the lower bound of the transfer time over all hash seeds
    std::map<CableLoad, std::int64_t> cables;  ///< the number of cables with each load
    auto operator<=>(const Loads&) const = default;
  };

  Loads loads_of(std::span<const LinkLoad> links) const;
  void add_demand(std::span<const Traffic> members, std::vector<double>& peaks);
  const ByHashOutcome& busiest_time(const Loads& loads);
  void add_pattern(std::span<const Traffic> members, std::vector<Collisions>& result);

  const Fabric& fabric_;
  std::map<Loads, ByHashOutcome> known_;
};

}  // namespace stepcast

// Estimates what hashed routing (ECMP) costs, without pinning flows to cables, so that ranks still
// fold. Transfers that run together form a population, such as the data-parallel rings of one
// pipeline stage. F of its flows cross a link that stands for U cables, so the number of flows on
// one cable is binomial(F, 1 / U). The cables are treated as independent, and the busiest of them
// sets the pace of the whole population. Nothing is fitted.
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

/// Selects the mean over all hash seeds, or their 10th or 90th percentile.
enum class HashOutcome : std::uint8_t { kMean, kLow, kHigh };
using ByHashOutcome = std::array<double, 3>;

/// The factors by which collisions divide the bandwidth of a transfer between nodes.
struct HashSlowdown {
  double alone = 1;     ///< the worst member's slowdown if transfers collide only internally
  double together = 1;  ///< the slowdown among all flows of the population; at least `alone`
};

/// The slowdowns of one communicator, or of the messages from one rank to another.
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

  /// Returns the collisions of each of the communicators, which run the same collective together.
  std::vector<Collisions> of_groups(std::span<const GroupGeometry* const> groups);
  /// Returns the collisions of each of the messages, which are sent together.
  std::vector<Collisions> of_messages(std::span<const PairGeometry> pairs);

  /// These two functions raise each link's entry in `peaks` to the demand of a set of concurrent
  /// transfers: the bandwidth that they would use on the link at the speed of the fastest NIC,
  /// divided by the link's capacity. With ECMP hashing, it is the mean demand on the link's busiest
  /// cable. `links` selects the traffic pattern, and must be one of the first group's lists of link
  /// loads.
  void add_demand(std::span<const GroupGeometry* const> groups, const LinkWeights& links,
                  std::vector<double>& peaks);
  void add_demand(std::span<const PairGeometry> pairs, std::vector<double>& peaks);

  /// The load of a population on one link, relative to the load on a member's busiest NIC.
  struct LinkLoad {
    LinkId link = 0;
    double bytes = 0, nic_pairs = 0;
    int channels = 1;
  };
  /// The traffic of one communicator or message in a population (a set of concurrent transfers).
  struct Traffic {
    const LinkWeights* links = nullptr;
    double peers = 1;  ///< the NICs to which one NIC sends at the same time
    int channels = 1;  ///< NCCL's connections between two NICs
    /// The bytes through its busiest NIC, relative to the member with the fewest NICs.
    double bytes = 1;
  };

 private:
  /// The link loads of a set of concurrent transfers. Each is a transfer time per byte that passes
  /// through a member's busiest NIC.
  struct Loads {
    double sprayed = 0;                        ///< the time without any collision
    double least = 0;                          ///< the time with the luckiest hash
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

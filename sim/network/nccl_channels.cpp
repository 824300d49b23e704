#include "sim/network/nccl_channels.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <span>

#include "sim/topology/generation.h"

namespace stepcast {
namespace {

constexpr int kMostChannels = 32;  // of collectives, unless NCCL_MAX_NCHANNELS says more
constexpr int kMostRings = kMostChannels / 2;

/// Equal rings.
struct Rings {
  int count = 1;
  double speed = 0;  ///< GB/s
};

/// The rings that share `parts` times `rate` out: of all speeds the first one with which most is
/// used. No ring is spread over two parts.
Rings most_bandwidth(std::span<const double> speeds, int parts, double rate) {
  Rings best;
  for (const double speed : speeds) {
    const int count = std::min(kMostRings, parts * static_cast<int>(rate / speed));
    if (count * speed > best.count * best.speed) best = {.count = count, .speed = speed};
  }
  return best;
}

/// The node's NVLink (one part behind a switch; a direct one for each of its disjoint rings), or
/// its NICs.
Rings rings_of(const GroupGeometry& group, const GpuGeneration& generation) {
  if (group.num_nodes() > 1)
    return most_bandwidth(generation.net_speeds, group.num_rails(), group.rail_bandwidth() / 1e9);
  const int parts = group.has_switch() ? 1 : group.num_channels();
  const double rate = generation.nvlink_share * group.intra_bandwidth() / parts / 1e9;
  return most_bandwidth(generation.node_speeds, parts, rate);
}

/// ncclTopoDupChannels.
bool are_doubled(const Rings& rings, const GpuGeneration& generation) {
  if (rings.speed < 25) return false;
  return generation.lowest_capability <= 80 || rings.speed >= 50 || rings.count <= 4;
}

int power_of_two_up(int count) {
  return static_cast<int>(std::bit_ceil(static_cast<unsigned>(std::max(1, count))));
}

/// Channels that an NVLS of this generation takes (src/transport/nvls.cc).
int in_switch_channels(const GroupGeometry& group, const GpuGeneration& generation) {
  if (generation.lowest_capability < 90) return 0;
  if (generation.lowest_capability < 100) return 16;
  return group.num_nodes() > 1 ? 32 : 24;
}

int wanted_per_far_peer(const GroupGeometry& group) {
  if (group.num_nodes() == 1) return 0;
  return channels_of_nic(group.rail_bandwidth());
}

/// Returns two channels for each NVLink to a peer, or two over PCIe (ncclTopoGetNchannels). In a
/// mesh, the peers divide a GPU's links.
int wanted_per_near_peer(const GroupGeometry& group, const GpuGeneration& generation) {
  const double link = generation.capabilities.nvlink_bandwidth.value();
  if (!group.enables_ll128() || link == 0) return 2;
  const int peers = group.has_switch() ? 1 : group.num_ranks() - 1;
  return power_of_two_up(2 * std::max(1, static_cast<int>(group.intra_bandwidth() / peers / link)));
}

/// Halved until the peers of all batches have theirs (ncclTopoComputeP2pChannels).
int given_per_far_peer(const GroupGeometry& group, int wanted, int messages) {
  const int batches = (group.num_ranks() + kPeersPerBatch - 1) / kPeersPerBatch;
  while (wanted > 1 && wanted * batches > messages) wanted /= 2;
  return wanted;
}

/// Threads of a block, and the bytes that each should have at the least for one channel more
/// (src/enqueue.cc, NCCL_*_THREAD_THRESHOLD).
double least_bytes_per_channel(Algorithm algorithm, Protocol protocol, int ranks) {
  if (protocol == Protocol::kSimple) return 512 * 64;
  if (protocol == Protocol::kLl128) return 640 * 8;
  return 512 * 8 * (algorithm == Algorithm::kRing ? ranks : 1);
}

}  // namespace

NcclChannels nccl_channels(const GroupGeometry& group, std::string_view generation) {
  const GpuGeneration& known = find_generation(generation);
  if (known.node_speeds.empty() || group.num_ranks() < 2) return {};
  Rings rings = rings_of(group, known);
  if (are_doubled(rings, known)) rings.count = std::min(2 * rings.count, kMostRings);
  NcclChannels channels{.rings = 2 * rings.count, .in_switch = in_switch_channels(group, known)};
  channels.messages = power_of_two_up(channels.rings);
  channels.wanted_per_far_peer = wanted_per_far_peer(group);
  channels.per_far_peer =
      given_per_far_peer(group, channels.wanted_per_far_peer, channels.messages);
  channels.per_near_peer = group.num_nodes() > 1
                               ? channels.per_far_peer
                               : std::min(channels.messages, wanted_per_near_peer(group, known));
  return channels;
}

int channels_of_nic(double nic_bandwidth) {
  return power_of_two_up(static_cast<int>(std::ceil(nic_bandwidth / 1e9 / 14)));
}

int message_channels(const NcclChannels& channels, bool same_node, Bytes size) {
  const std::int64_t part = same_node ? std::int64_t{512} << 10 : std::int64_t{128} << 10;
  const int most = same_node ? channels.per_near_peer : channels.per_far_peer;
  int count = std::min(1, most);
  while (count > 0 && size.value() > part * count && 2 * count <= most) count *= 2;
  return count;
}

int channels_in_use(const NcclChannels& channels, const GroupGeometry& group, Algorithm algorithm,
                    Protocol protocol, Bytes size) {
  if (channels.rings == 0) return 0;
  switch (algorithm) {
    case Algorithm::kNvls:
    case Algorithm::kNvlsTree:
    case Algorithm::kSharp:
      return channels.in_switch;
    case Algorithm::kHalvingDoubling:
    case Algorithm::kHierarchical:
    case Algorithm::kTorus:
      return 0;
    case Algorithm::kPairwise: {
      const Bytes each(size.value() / group.num_ranks());
      const int of_one = message_channels(channels, group.num_nodes() == 1, each);
      return std::min(channels.messages, of_one * (group.num_ranks() - 1));
    }
    case Algorithm::kRing:
    case Algorithm::kTree:
    case Algorithm::kPat:
      break;
  }
  const double each = least_bytes_per_channel(algorithm, protocol, group.num_ranks());
  return static_cast<int>(
      std::clamp(static_cast<double>(size.value()) / each, 1.0, double{1} * channels.rings));
}

}  // namespace stepcast

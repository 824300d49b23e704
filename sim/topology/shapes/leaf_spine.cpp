#include "sim/topology/shapes/leaf_spine.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <map>
#include <numeric>

namespace stepcast {
namespace {

/// Returns the speed of each of the `count` spines or leaves (`part`) of a pod, as a fraction of
/// its speed without faults. A two-level fabric counts as a single pod.
std::vector<double> switch_speeds(const FabricSpec& fabric, Fault::Part part, std::int64_t count,
                                  std::int64_t pod, std::int64_t plane) {
  std::vector<double> speeds(static_cast<std::size_t>(count), 1.0);
  for (const Fault& fault : fabric.faults)
    if (fault.part == part && fault.plane.value_or(0) == plane && fault.index / count == pod)
      speeds[static_cast<std::size_t>(fault.index % count)] *= fault.speed;
  return speeds;
}

/// Returns the number of a leaf's uplinks before it is rounded to an integer.
double exact_uplinks(const FabricSpec& fabric, std::int64_t nics) {
  return fabric.uplinks > 0
             ? static_cast<double>(fabric.uplinks)
             : static_cast<double>(LeafMap(fabric, nics).nics_per_leaf()) / fabric.oversubscription;
}

/// Returns the factor by which the total capacity changes when the fractional cable count `exact`
/// is rounded to `count`. Applying this factor keeps the speed per cable constant; otherwise
/// rounding down would make each cable faster and understate ECMP collisions. Returns 1, which
/// preserves the total capacity, if `exact` is below 1 or above kMaxUplinks.
double rounding_of(double exact, std::int64_t count) {
  return exact < 1 || exact > kMaxUplinks ? 1 : static_cast<double>(count) / exact;
}

/// Appends the uplink `up` and the matching downlink to `cables`. Each link bundles parallel
/// cables, and only those that work count toward its capacity. `speeds_of(plane)` returns the
/// relative speeds of the cables in one network plane; each entry represents `times` cables.
template <typename SpeedsOf>
void add_uplinks(const FabricSpec& fabric, Cable up, LinkKind down_kind, std::int64_t times,
                 double rounding, SpeedsOf speeds_of, std::vector<Cable>& cables) {
  const BytesPerSec usable = up.link->capacity * fabric.uplink_efficiency;
  HashedCables hashed{.planes = {},
                      .queue_pairs = fabric.queue_pairs,
                      .channels_per_peer = fabric.channels_per_peer};
  double working = 0, built = 0;
  for (std::int64_t plane = 0; plane < fabric.planes; ++plane) {
    const std::vector<double> speeds = speeds_of(plane);
    built = static_cast<double>(fabric.planes * std::ssize(speeds) * times);
    std::map<double, std::int64_t> counts;
    for (const double speed : speeds)
      if (speed > 0) counts[speed] += times;
    if (!counts.empty()) hashed.planes.emplace_back();
    for (const auto& [speed, count] : counts) {
      working += speed * static_cast<double>(count);
      hashed.planes.back().push_back(
          {.capacity = usable * (rounding * speed / built), .count = count});
    }
  }
  up.link->capacity = usable * (working / built);
  if (fabric.hashed && built > 1)
    up.hashed = std::make_shared<const HashedCables>(std::move(hashed));
  cables.push_back(up);
  cables.push_back({up.to, up.from, Link{down_kind, up.link->capacity}, up.hashed});
}

}  // namespace

LeafMap::LeafMap(const FabricSpec& fabric, std::int64_t nics) {
  nics = std::max<std::int64_t>(nics, 1);
  const bool has_rails =
      fabric.kind == FabricKind::kRailOptimized || fabric.kind == FabricKind::kRailOnly;
  const std::int64_t rails = fabric.rails > 0 ? std::min(fabric.rails, nics) : has_rails ? nics : 1;
  const std::int64_t per_rail = (nics - 1) / rails + 1;
  const bool has_routers =
      fabric.kind == FabricKind::kDragonfly || fabric.kind == FabricKind::kFullMesh;
  const std::int64_t nodes = has_routers ? fabric.nodes_per_router : fabric.nodes_per_leaf;
  const std::int64_t per_leaf = fabric.nics_per_leaf > 0 ? fabric.nics_per_leaf : nodes * per_rail;
  nics_ = static_cast<std::uint32_t>(nics);
  rails_ = static_cast<std::uint32_t>(rails);
  per_rail_ = static_cast<std::uint32_t>(per_rail);
  per_leaf_ = static_cast<std::uint32_t>(std::clamp<std::int64_t>(per_leaf, 1, UINT32_MAX));
}

std::vector<NicPort> LeafMap::nics_of(std::int64_t leaf) const {
  std::vector<NicPort> ports;
  const std::int64_t first = leaf / rails_ * per_leaf_;
  for (std::int64_t i = first; i < std::min(first + per_leaf_, kMostNodes * per_rail_); ++i)
    if (const std::int64_t nic = i % per_rail_ * rails_ + leaf % rails_; nic < nics_)
      ports.push_back({i / per_rail_, nic});
  return ports;
}

bool has_leaves_and_spines(const FabricSpec& fabric) {
  return fabric.kind == FabricKind::kFatTree || fabric.kind == FabricKind::kRailOptimized ||
         fabric.kind == FabricKind::kDragonflyPlus ||
         (fabric.kind == FabricKind::kRailOnly && fabric.nics_per_leaf > 0);
}

bool has_uplinks(const FabricSpec& fabric) {
  return has_leaves_and_spines(fabric) ||
         (fabric.kind == FabricKind::kDragonfly && fabric.routing != FabricRouting::kMinimal);
}

void read_leaf_size(Fields& fields, std::string_view nodes_key, std::string_view nics_key,
                    std::int64_t& nodes, std::int64_t& nics) {
  nodes = fields.integer(nodes_key, {.min = 1, .max = 65'536}, 0);
  nics = fields.integer(nics_key, {.min = 1, .max = 65'536}, 0);
  if (fields.has(nodes_key) && fields.has(nics_key))
    fields.reject(nics_key, "cannot be combined with " + std::string(nodes_key) + "; remove one");
}

void read_leaves(Fields& fields, FabricSpec& fabric) {
  read_leaf_size(fields, "nodes_per_leaf", "nics_per_leaf", fabric.nodes_per_leaf,
                 fabric.nics_per_leaf);
  fabric.oversubscription = fields.number("oversubscription", kOversubscription, 1.0);
  fabric.uplinks = fields.integer("uplinks", {.min = 1, .max = kMaxUplinks}, 0);
  fabric.uplink_bandwidth = read_optional_rate(fields, "uplink_bandwidth");
  if (fields.has("uplinks") && fields.has("uplink_bandwidth"))
    fields.reject("uplink_bandwidth",
                  "cannot be combined with uplinks, since oversubscription "
                  "fixes their product; remove one");
  fabric.spines = fields.integer("spines", {.min = 1, .max = 65'536}, 0);
}

void read_leaf_spine(Fields& fields, FabricSpec& fabric) {
  constexpr std::array<std::string_view, 2> kRoutings = {"sprayed", "hashed"};
  read_leaves(fields, fabric);
  fabric.hashed = fields.choice("routing", kRoutings, 0) == 1;
  // NCCL accepts at most 128 queue pairs.
  fabric.queue_pairs = fields.integer("queue_pairs", {.min = 1, .max = 128}, 1);
  fabric.channels_per_peer = fields.integer("channels_per_peer", {.min = 1, .max = 64}, 0);
  fabric.uplink_efficiency = fields.number("uplink_efficiency", {.min = 0.01, .max = 1}, 1.0);
  fabric.planes = fields.integer("planes", {.min = 1, .max = 16}, 1);
}

void read_rails(Fields& fields, FabricSpec& fabric) {
  fabric.rails = fields.integer("rails", {.min = 1, .max = kMostGpusPerNode}, 0);
}

std::int64_t pod_of_leaf(const FabricSpec& fabric, std::int64_t nics, std::int64_t leaf) {
  if (fabric.kind == FabricKind::kRailOnly) return leaf % LeafMap(fabric, nics).rails();
  return fabric.leaves_per_pod > 0 ? leaf / fabric.leaves_per_pod : 0;
}

std::int64_t uplinks_per_leaf(const FabricSpec& fabric, std::int64_t nics) {
  return std::clamp<std::int64_t>(std::llround(exact_uplinks(fabric, nics)), 1, kMaxUplinks);
}

std::vector<double> uplink_speeds(const FabricSpec& fabric, std::int64_t nics, std::int64_t leaf,
                                  std::int64_t plane) {
  const std::int64_t pod = pod_of_leaf(fabric, nics, leaf);
  std::vector<double> speeds =
      switch_speeds(fabric, Fault::Part::kSpine, uplinks_per_leaf(fabric, nics), pod, plane);
  // A fault specifies how many uplinks it affects, but not which. Give each fault different
  // uplinks, starting from the last.
  auto next = speeds.rbegin();
  for (const Fault& fault : fabric.faults) {
    if (fault.index != leaf || fault.plane.value_or(0) != plane) continue;
    if (fault.part == Fault::Part::kLeaf)
      for (double& speed : speeds) speed *= fault.speed;
    for (std::int64_t i = 0; i < fault.uplinks && next != speeds.rend(); ++i)
      *next++ *= fault.speed;
  }
  return speeds;
}

double global_speed(const FabricSpec& fabric, std::int64_t nics, std::int64_t group) {
  const std::vector<double> speeds =
      has_leaves_and_spines(fabric)
          ? switch_speeds(fabric, Fault::Part::kSpine, uplinks_per_leaf(fabric, nics), group, 0)
          : switch_speeds(fabric, Fault::Part::kLeaf, fabric.routers_per_group, group, 0);
  return std::accumulate(speeds.begin(), speeds.end(), 0.0) / static_cast<double>(speeds.size());
}

void add_leaf_uplinks(const FabricSpec& fabric, std::int64_t nics, std::int64_t leaf, Vertex low,
                      Vertex high, BytesPerSec nominal, std::vector<Cable>& cables) {
  add_uplinks(
      fabric, {low, high, Link{LinkKind::kLeafUp, nominal}}, LinkKind::kLeafDown, 1,
      rounding_of(exact_uplinks(fabric, nics), uplinks_per_leaf(fabric, nics)),
      [&](std::int64_t plane) { return uplink_speeds(fabric, nics, leaf, plane); }, cables);
}

void add_pod_uplinks(const FabricSpec& fabric, std::int64_t nics, std::int64_t pod, Vertex low,
                     Vertex high, BytesPerSec nominal, std::vector<Cable>& cables) {
  const std::int64_t spines = uplinks_per_leaf(fabric, nics);
  const double exact = static_cast<double>(fabric.leaves_per_pod) /
                       (fabric.spine_oversubscription * fabric.spine_link_ratio);
  const std::int64_t uplinks = std::clamp<std::int64_t>(std::llround(exact), 1, kMaxUplinks);
  add_uplinks(
      fabric, {low, high, Link{LinkKind::kSpineUp, nominal}}, LinkKind::kSpineDown, uplinks,
      rounding_of(exact_uplinks(fabric, nics), spines) * rounding_of(exact, uplinks),
      [&](std::int64_t plane) {
        return switch_speeds(fabric, Fault::Part::kSpine, spines, pod, plane);
      },
      cables);
}

}  // namespace stepcast

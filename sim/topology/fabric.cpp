// The shapes put together: numbers for the links of all nodes and switches, and routes over them.
#include "sim/topology/fabric.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <numeric>

#include "sim/base/plain_text.h"
#include "sim/topology/faults.h"
#include "sim/topology/parts/sizing.h"
#include "sim/topology/shapes/fabric_shape.h"
#include "sim/topology/shapes/leaf_spine.h"

namespace stepcast {
namespace {

/// Returns the most that a NIC moves without GPUDirect RDMA. A byte then crosses the PCIe uplink
/// that the NIC shares with its GPU twice, and is written to and read from host memory at both
/// ends.
BytesPerSec nic_rate_through_host(const Node& node) {
  constexpr BytesPerSec kPcieGen3(15.75e9);  // 16 lanes, the least that a GPU server has
  const auto nics = static_cast<double>(node.nics);
  const BytesPerSec uplink = node.host_link > BytesPerSec{}
                                 ? node.host_link * (static_cast<double>(node.gpus) / nics)
                                 : std::max(node.nic_bandwidth, kPcieGen3);
  if (node.host_memory_bandwidth == BytesPerSec{}) return uplink / 2.0;
  return std::min(uplink / 2.0, node.host_memory_bandwidth / (4 * nics));
}

/// Numbers cables from `first` on, in their order.
std::vector<Wire> laid(const std::vector<Cable>& cables, std::int64_t group, LinkId first) {
  std::vector<Wire> wires;
  wires.reserve(cables.size());
  for (const Cable& cable : cables) {
    wires.push_back({cable.from, cable.to, cable.link ? first++ : Wire::kNoLink});
    wires.back().from.group += group;
    wires.back().to.group += group;
  }
  return wires;
}

void append_links(const std::vector<Cable>& cables, std::vector<Link>& links) {
  for (const Cable& cable : cables)
    if (cable.link) links.push_back(*cable.link);
}

/// SimGrid aborts on bad numbers, or believes them: none may get through.
void check_links(const std::vector<Link>& links) {
  for (const Link& link : links)
    STEPCAST_CHECK(link.capacity.value() > 0 && link.capacity.value() < 1e18 &&
                       link.latency.value() >= 0 && link.latency.value() < 1e3,
                   "a topology that was not read by read_topology() has a link without capacity");
}

void require_gpus(const Topology& topology, std::int64_t num_gpus) {
  if (num_gpus >= 1 && num_gpus <= topology.num_gpus()) return;
  const std::string nodes =
      topology.node_groups.empty()
          ? counted(topology.num_nodes, "node") + " of " + counted(topology.node.gpus, "GPU") +
                "; use fewer GPUs or raise its num_nodes"
          : counted(topology.num_gpus(), "GPU") + " in all its node_groups; use fewer";
  throw Error(ErrorKind::kInfeasible, "num_gpus = " + std::to_string(num_gpus) + " must be 1 to " +
                                          std::to_string(topology.num_gpus()) + ": topology \"" +
                                          topology.name + "\" has " + nodes);
}

/// NICs as the switches between nodes see them.
Ports ports_of(const Topology& topology, std::int64_t num_nodes) {
  Ports ports{.nodes = num_nodes, .draw = topology.route_draw, .seeded = topology.seeded_hashing};
  if (!topology.place_of_node.empty())
    ports.nodes = 1 + *std::max_element(topology.place_of_node.begin(),
                                        topology.place_of_node.begin() + num_nodes);
  ports.built_nodes = std::max(topology.num_nodes, topology.cluster_nodes);
  const NodeNics nics = nics_of(topology);
  ports.nics = nics.count;
  ports.nic_bandwidth = nics.bandwidth;
  return ports;
}

/// The node's own links, then up and down of every slot and NIC.
std::vector<Link> links_of_node(const Node& node, const NodeWiring& wiring) {
  std::vector<Link> links;
  append_links(wiring.cables(), links);
  for (std::int64_t slot = 0; slot < num_slots(node); ++slot) {
    links.push_back({LinkKind::kSlotUp, node.slot_bandwidth});
    links.push_back({LinkKind::kSlotDown, node.slot_bandwidth});
  }
  const BytesPerSec rate = nic_rate(node);
  for (std::int64_t nic = 0; nic < node.nics; ++nic) {
    links.push_back({LinkKind::kNicUp, rate});
    links.push_back({LinkKind::kNicDown, rate});
  }
  return links;
}

/// Wires between GPUs and NICs lead over the slots where these may limit: there is one link for all
/// cards of a slot.
void add_slots(const Node& node, std::int64_t group, LinkId first, std::vector<Wire>& wires) {
  const auto slot_of = [&](const Vertex& nic, std::int64_t side) {
    return Vertex{VertexKind::kSlot, group, 2 * (nic.index / node.nics_per_slot) + side};
  };
  for (Wire& wire : wires) {
    if (wire.to.kind == VertexKind::kNic) wire.to = slot_of(wire.to, 0);
    if (wire.from.kind == VertexKind::kNic) wire.from = slot_of(wire.from, 0);
  }
  for (std::int64_t slot = 0; slot < num_slots(node); ++slot, first += 2) {
    const Vertex host{VertexKind::kSlot, group, 2 * slot},
        card{VertexKind::kSlot, group, 2 * slot + 1};
    wires.push_back({host, card, first});
    wires.push_back({card, host, first + 1});
  }
  for (std::int64_t nic = 0; nic < node.nics; ++nic) {
    const Vertex card{VertexKind::kNic, group, nic};
    wires.push_back({slot_of(card, 1), card, Wire::kNoLink});
    wires.push_back({card, slot_of(card, 1), Wire::kNoLink});
  }
}

/// Where NICs outnumber GPUs, every transfer between nodes consists of equal stripes, as many as
/// load all NICs evenly: 4 for 6 GPUs with 8 NICs. The links between nodes count in these parts.
void divide_into_stripes(const std::vector<NodeGroup>& groups, std::vector<Link>& links) {
  std::int64_t stripes = 1;
  for (const NodeGroup& group : groups) {
    const std::int64_t nics = group.node.installed_nics(), gpus = group.node.installed_gpus();
    if (nics > gpus) stripes = std::lcm(stripes, nics / std::gcd(nics, gpus));
  }
  if (stripes == 1) return;
  for (Link& link : links)
    if (link.kind >= LinkKind::kSlotUp) link.parts *= static_cast<std::uint32_t>(stripes);
}

std::int64_t nic_of_stripe(const Node& node, std::int64_t gpu, std::int64_t stripe,
                           std::int64_t stripes) {
  return working_nic(
      node, (gpu * stripes + stripe) * node.installed_nics() / (node.installed_gpus() * stripes));
}

}  // namespace

BytesPerSec nic_rate(const Node& node) {
  const double line = node.nic_bandwidth.value(), filled = node.filled_line_rate.value();
  const BytesPerSec rate(filled > 0 && line > filled ? std::sqrt(line * filled) : line);
  return node.gpudirect_rdma || node.nics == 0 ? rate : std::min(rate, nic_rate_through_host(node));
}

bool is_non_blocking(const Topology& topology) {
  // PAT's rounds load an uplink like log2(nodes) / 2 GPUs, and more if the nodes are scattered.
  constexpr std::int64_t kLeastGpusPerLeaf = std::bit_width(std::uint64_t{kMostNodes}) / 2;
  const FabricSpec& fabric = topology.fabric;
  const Node& node = topology.node;
  if (!topology.node_groups.empty() || !topology.data_centers.empty() || !fabric.faults.empty() ||
      !topology.place_of_node.empty() || topology.ranks_per_gpu > 1 ||
      node.intra > IntraNode::kPcie || node.nics == 0)
    return false;
  if (fabric.kind == FabricKind::kSingleSwitch) return true;
  return (fabric.kind == FabricKind::kRailOptimized || fabric.kind == FabricKind::kFatTree) &&
         !fabric.hashed && fabric.oversubscription <= 1 && fabric.spine_oversubscription <= 1 &&
         fabric.uplink_efficiency == 1 &&
         LeafMap(fabric, node.installed_nics()).nics_per_leaf() >=
             kLeastGpusPerLeaf * ((node.installed_nics() - 1) / node.installed_gpus() + 1);
}

Fabric::Fabric(const Topology& topology, std::int64_t num_gpus)
    : num_gpus_(num_gpus), generation_(topology.device.generation) {
  require_gpus(topology, num_gpus);
  const FaultyNodes nodes = faulty_nodes(topology, num_gpus);
  add_runs(nodes.groups);
  add_links_of_nodes();
  for (const auto& [nic, speed] : nodes.slow_nics) slow_down_nic(nic.first, nic.second, speed);
  add_seats();
  place_of_node_ = topology.place_of_node;
  Ports ports = ports_of(topology, num_nodes_);
  switches_ = topology.data_centers.empty()
                  ? fabric_shape(topology.fabric.kind).wire(topology.fabric, ports)
                  : wire_data_centers(topology, ports);
  const std::int64_t site = data_center_of(0);
  const FabricKind kind = fabrics_of(topology)[static_cast<std::size_t>(site)]->kind;
  spreads_evenly_ =
      (kind == FabricKind::kSingleSwitch || kind == FabricKind::kRailOptimized) &&
      std::ranges::all_of(runs_, [&](const NodeRun& run) { return run.node == runs_[0].node; });
  if (!topology.data_centers.empty())
    for (std::int64_t i = 1; i < num_nodes_; ++i) spreads_evenly_ &= data_center_of(i) == site;
  is_non_blocking_ = stepcast::is_non_blocking(topology);
  hashes_ = num_nodes_ > 1 && switches_->hashes();
  if (num_nodes_ > 1) add_links_between_switches();
  divide_into_stripes(nodes.groups, links_);
  check_links(links_);
  if (!topology.unlimited_level.empty()) lift_limit(topology.unlimited_level);
  has_latency_ =
      std::ranges::any_of(links_, [](const Link& link) { return link.latency.value() > 0; });
  add_fewer_detours();
}

void Fabric::add_links_between_switches() {
  const std::vector<Cable> cables = switches_->cables();
  append_links(cables, links_);
  if (std::ranges::none_of(cables, [](const Cable& cable) { return cable.hashed != nullptr; }))
    return;
  for (const Cable& cable : cables)
    if (cable.link) hashed_cables_.push_back(cable.hashed);
}

void Fabric::slow_down_nic(std::int64_t node, std::int64_t nic, double speed) {
  const Place place = place_of_node(node);
  const LinkId up = place.base + place.run.first_nic_link + static_cast<LinkId>(2 * nic);
  links_[up].capacity = links_[up].capacity * speed;
  links_[up + 1].capacity = links_[up + 1].capacity * speed;
}

/// Lifts the limit of `level`, and of all levels that are farther from the GPUs.
void Fabric::lift_limit(std::string_view level) {
  constexpr double kAmple = 1000;
  LinkKind lowest = LinkKind::kGpuUp;
  while (lowest < LinkKind::kWan && stepcast::place_of(lowest) != level)
    lowest = static_cast<LinkKind>(static_cast<int>(lowest) + 1);
  for (LinkId link = 0; link < links_.size(); ++link) {
    if (links_[link].kind < lowest) continue;
    links_[link].capacity = links_[link].capacity * kAmple;
    if (hashed_cables(link) != nullptr) hashed_cables_[link - first_switch_link_] = nullptr;
  }
}

void Fabric::add_fewer_detours() {
  std::shared_ptr<const SwitchWiring> switches = switches_->with_fewer_detours();
  if (!switches) return;
  Fabric other(*this);
  other.switches_ = std::move(switches);
  other.add_fewer_detours();
  fewer_detours_ = std::make_shared<const Fabric>(std::move(other));
}

void Fabric::add_runs(const std::vector<NodeGroup>& groups) {
  std::int64_t gpus = 0;
  for (const NodeGroup& group : groups) {
    NodeRun& run = runs_.emplace_back();
    run.node = group.node;
    run.wiring = node_shape(group.node.intra).wire(group.node);
    run.compute_capability = static_cast<int>(group.device.cuda_features().compute_capability);
    run.first_node = num_nodes_;
    run.first_gpu = gpus;
    num_nodes_ += group.num_nodes;
    gpus += group.num_nodes * group.node.gpus;
    most_gpus_per_node_ = std::max(most_gpus_per_node_, group.node.gpus);
  }
}

void Fabric::add_links_of_nodes() {
  for (std::size_t i = 0; i < runs_.size(); ++i) {
    NodeRun& run = runs_[i];
    STEPCAST_CHECK(num_nodes_ == 1 || run.node.nics > 0, "several nodes, but no NICs to join them");
    const std::vector<Link> of_node = links_of_node(run.node, *run.wiring);
    run.first_link = static_cast<LinkId>(links_.size());
    run.links_per_node = static_cast<LinkId>(of_node.size());
    run.first_nic_link = run.links_per_node - static_cast<LinkId>(2 * run.node.nics);
    const std::int64_t end = i + 1 < runs_.size() ? runs_[i + 1].first_node : num_nodes_;
    links_.reserve(links_.size() + of_node.size() * static_cast<std::size_t>(end - run.first_node));
    for (std::int64_t node = run.first_node; node < end; ++node)
      links_.insert(links_.end(), of_node.begin(), of_node.end());
  }
  first_switch_link_ = static_cast<LinkId>(links_.size());
}

std::size_t Fabric::run_of_node(std::int64_t node) const {
  std::size_t run = runs_.size() - 1;
  while (runs_[run].first_node > node) --run;
  return run;
}

Fabric::Place Fabric::place_of_node(std::int64_t node) const {
  const NodeRun& run = runs_[run_of_node(node)];
  const std::int64_t index = node - run.first_node;
  return {run, node, run.first_gpu + index * run.node.gpus,
          run.first_link + static_cast<LinkId>(index) * run.links_per_node};
}

void Fabric::add_seats() {
  seats_.reserve(static_cast<std::size_t>(num_gpus_));
  for (std::int64_t node = 0; node < num_nodes_; ++node) {
    const Place place = place_of_node(node);
    for (std::int32_t gpu = 0; gpu < place.run.node.gpus; ++gpu)
      seats_.push_back({.run = static_cast<std::uint32_t>(&place.run - runs_.data()),
                        .node = static_cast<std::uint32_t>(node),
                        .local = gpu,
                        .nic = static_cast<std::int32_t>(stepcast::nic_of(place.run.node, gpu)),
                        .base = place.base});
  }
}

std::int64_t Fabric::first_gpu_of(std::int64_t node) const { return place_of_node(node).first_gpu; }

std::optional<Grid> Fabric::grid_of(std::int64_t node) const {
  return runs_[run_of_node(node)].wiring->grid();
}

std::int64_t Fabric::data_center_of(std::int64_t node) const {
  return switches_->data_center_of(place_of(node));
}

Seconds Fabric::latency_of(std::span<const LinkId> path) const {
  Seconds sum{};
  if (has_latency_)
    for (LinkId link : path) sum += links_[link].latency / static_cast<double>(links_[link].parts);
  return sum;
}

void Fabric::route(std::int64_t from, std::int64_t to, std::vector<LinkId>& path) const {
  if (from == to) return;
  const Seat &source = seat_of(from), &target = seat_of(to);
  if (source.node != target.node)
    return route_between_nodes(source, source.nic, target, target.nic, path);
  runs_[source.run].wiring->route(source.local, target.local, source.base, path);
}

/// Returns a working NIC in the host of `gpu` that the switches join to the peer's NIC.
std::optional<std::int64_t> Fabric::nic_reaching(const Seat& gpu, const Seat& peer,
                                                 std::int64_t peer_nic) const {
  const Node& own = runs_[gpu.run].node;
  const std::int64_t count = nics_per_host(own), first = gpu.local / gpus_sharing_nics(own) * count;
  for (std::int64_t i = 0; i < count; ++i) {
    const std::int64_t nic = first + (peer_nic + i) % count;
    if (nic < own.nics &&
        switches_->joins({place_of(gpu.node), nic}, {place_of(peer.node), peer_nic}))
      return nic;
  }
  return std::nullopt;
}

[[gnu::noinline]] void Fabric::take_common_rail(const Seat& from, std::int64_t& from_nic,
                                                const Seat& to, std::int64_t& to_nic) const {
  if (const auto out = nic_reaching(from, to, to_nic))
    from_nic = *out;
  else if (const auto in = nic_reaching(to, from, from_nic))
    to_nic = *in;
  else
    throw Error(
        ErrorKind::kInfeasible,
        "GPU " + std::to_string(first_gpu_of(from.node) + from.local) + " cannot reach GPU " +
            std::to_string(first_gpu_of(to.node) + to.local) +
            ": their hosts share no rail of the rail_only fabric, and NCCL changes rails (PXN) "
            "only within a host of " +
            counted(gpus_sharing_nics(runs_[from.run].node), "GPU") +
            "; set topology.fabric.kind to rail_optimized, or topology.fabric.rails to at most " +
            std::to_string(nics_per_host(runs_[from.run].node)));
}

[[gnu::flatten]] void Fabric::route_between_nodes(const Seat& from, std::int64_t from_nic,
                                                  const Seat& to, std::int64_t to_nic,
                                                  std::vector<LinkId>& path) const {
  const NodeRun &source = runs_[from.run], &target = runs_[to.run];
  const std::int64_t out = place_of(from.node), in = place_of(to.node);
  const std::int64_t stripes = links_[from.base + source.first_nic_link].parts;
  std::int64_t entry = to_nic;
  for (std::int64_t stripe = 0; stripe < stripes; ++stripe) {
    if (stripe > 0) {
      from_nic = nic_of_stripe(source.node, from.local, stripe, stripes);
      to_nic = nic_of_stripe(target.node, to.local, stripe, stripes);
    }
    if (!switches_->joins({out, from_nic}, {in, to_nic}))
      take_common_rail(from, from_nic, to, to_nic);
    if (stripe == 0) {  // Inside the nodes, the whole transfer takes the path of its first stripe.
      source.wiring->route_to_nic(from.local, from_nic, from.base, path);
      entry = to_nic;
    }
    if (num_slots(source.node) > 0)
      path.push_back(from.base + source.first_slot_link() +
                     static_cast<LinkId>(2 * (from_nic / source.node.nics_per_slot)));
    path.push_back(from.base + source.first_nic_link + static_cast<LinkId>(2 * from_nic));
    switches_->route({out, from_nic}, {in, to_nic}, first_switch_link_, path);
    path.push_back(to.base + target.first_nic_link + static_cast<LinkId>(2 * to_nic + 1));
    if (num_slots(target.node) > 0)
      path.push_back(to.base + target.first_slot_link() +
                     static_cast<LinkId>(2 * (to_nic / target.node.nics_per_slot) + 1));
  }
  target.wiring->route_from_nic(entry, to.local, to.base, path);
}

std::vector<Wire> Fabric::wires_of_node(std::int64_t node) const {
  const Place place = place_of_node(node);
  std::vector<Wire> wires = laid(place.run.wiring->cables(), node, place.base);
  if (num_slots(place.run.node) > 0)
    add_slots(place.run.node, node, place.base + place.run.first_slot_link(), wires);
  for (std::int64_t nic = 0; nic < place.run.node.nics; ++nic) {
    const Vertex here{VertexKind::kNic, node, nic};
    const Vertex outside = switches_->switch_of({place_of(node), nic});
    const LinkId up = place.base + place.run.first_nic_link + static_cast<LinkId>(2 * nic);
    wires.push_back({here, outside, up});
    wires.push_back({outside, here, up + 1});
  }
  return wires;
}

std::vector<Wire> Fabric::wires_between_switches() const {
  if (num_nodes_ == 1) return {};  // no traffic leaves the node
  return laid(switches_->cables(), 0, first_switch_link_);
}

std::vector<Wire> Fabric::wires() const {
  std::vector<Wire> wires;
  wires.reserve(2 * links_.size());  // Some wires are no links.
  for (std::int64_t node = 0; node < num_nodes_; ++node) {
    const std::vector<Wire> of_node = wires_of_node(node);
    wires.insert(wires.end(), of_node.begin(), of_node.end());
  }
  const std::vector<Wire> between = wires_between_switches();
  wires.insert(wires.end(), between.begin(), between.end());
  return wires;
}

std::string Fabric::name_of(const Vertex& vertex) const {
  return vertex.kind <= VertexKind::kNic ? stepcast::name_of(vertex)
                                         : switches_->switch_name(vertex);
}

std::string Fabric::link_name(LinkId link) const {
  STEPCAST_CHECK(link < links_.size(), "no such link: " + std::to_string(link));
  std::size_t run = runs_.size() - 1;
  while (runs_[run].first_link > link) --run;
  const std::vector<Wire> wires =
      link < first_switch_link_
          ? wires_of_node(runs_[run].first_node +
                          (link - runs_[run].first_link) / runs_[run].links_per_node)
          : wires_between_switches();
  const auto wire = std::ranges::find(wires, link, &Wire::link);
  STEPCAST_CHECK(wire != wires.end(), "link " + std::to_string(link) + " stands in no wire");
  return name_of(wire->from) + " -> " + name_of(wire->to);
}

}  // namespace stepcast

#include "sim/network/message/connections.h"

#include <algorithm>
#include <map>
#include <utility>

#include "sim/collective/tree_shape.h"
#include "sim/network/nccl_conditions.h"

namespace stepcast {
namespace {

/// Messages (port 0), rings and each of the two trees have separate queue pairs.
constexpr std::uint64_t kRingPort = 1, kFirstTreePort = 2;

/// Returns a channel's ring, which ends in each rack where exit_of_rack() says. The order of the
/// GPUs does not change the NVSwitch's load.
std::vector<std::uint32_t> ring_ending_in_trays(const Fabric& fabric, const GroupGeometry& group,
                                                int channel) {
  std::vector<std::uint32_t> ring = group.ring(channel);
  if (group.num_nodes() == 1) return ring;
  auto end = ring.begin();
  for (const std::vector<std::uint32_t>& members : group.nodes()) {
    const auto head = std::exchange(end, end + std::ssize(members));
    if (const auto exit = exit_of_rack(fabric, members, *head))
      std::iter_swap(std::find(head, end, exit->last), end - 1);
  }
  return ring;
}

}  // namespace

std::uint32_t ConnectionBuilder::add(ChunkConnection connection, std::span<const LinkId> path,
                                     std::uint64_t port) {
  connection.leaves_node = std::ranges::any_of(
      path, [&](LinkId link) { return routing_.links()[link].kind == LinkKind::kNicUp; });
  connection.flight = routing_.latency_of(path).value();
  connection.routes = platform_.routes(path, connection.to, channels_, port);
  connections_.push_back(std::move(connection));
  return static_cast<std::uint32_t>(connections_.size() - 1);
}

std::uint32_t ConnectionBuilder::add_on_channel(const GroupGeometry& group, int channel,
                                                ChunkConnection connection, std::uint64_t port) {
  std::vector<LinkId> path;
  group.route(routing_, channel, connection.from, connection.to, false, path);
  connection.pipeline = static_cast<std::uint32_t>(channel);
  return add(std::move(connection), path, port);
}

void ConnectionBuilder::add_message(std::uint32_t from, std::uint32_t to, double size) {
  std::vector<LinkId> path;
  routing_.route(from, to, path);
  add({.from = from, .to = to, .bytes = size}, path);
}

void ConnectionBuilder::add_rings(const GroupGeometry& group, CollectiveKind kind, double size) {
  const auto ranks = static_cast<std::uint32_t>(group.num_ranks());
  const bool is_chain = kind == CollectiveKind::kBroadcast || kind == CollectiveKind::kReduce;
  const double turns = kind == CollectiveKind::kAllReduce ? 2 : 1;
  const double bytes =
      (is_chain ? size : turns * (ranks - 1) * size / ranks) / group.num_channels();
  for (int channel = 0; channel < group.num_channels(); ++channel) {
    Ids ring = ring_ending_in_trays(routing_, group, channel);
    // On every channel, a broadcast starts at the first rank, and a reduction ends there.
    if (is_chain) std::rotate(ring.begin(), std::ranges::find(ring, group.rail(0, 0)), ring.end());
    if (kind == CollectiveKind::kReduce) std::rotate(ring.begin(), ring.begin() + 1, ring.end());
    const auto first = static_cast<std::uint32_t>(connections_.size());
    for (std::uint32_t i = 0; i < (is_chain ? ranks - 1 : ranks); ++i) {
      ChunkConnection hop{.from = ring[i], .to = ring[(i + 1) % ranks], .bytes = bytes};
      if (i > 0 || !is_chain) hop.inputs = {first + (i + ranks - 1) % ranks};
      add_on_channel(group, channel, std::move(hop), kRingPort);
    }
  }
}

/// Reduces up a tree of `gpus` and broadcasts down. `inputs` bring each GPU its data. Returns the
/// connections that bring each GPU the result.
std::vector<ConnectionBuilder::Ids> ConnectionBuilder::add_tree(const GroupGeometry& group,
                                                                int channel, std::uint32_t tree,
                                                                const Ids& gpus, const Ids& parents,
                                                                double bytes,
                                                                std::vector<Ids> inputs) {
  const auto connect = [&](std::uint32_t from, std::uint32_t to) {
    return add_on_channel(
        group, channel,
        {.from = gpus[from], .to = gpus[to], .bytes = bytes, .inputs = inputs[from]},
        kFirstTreePort + tree);
  };
  const Ids order = children_first(parents);
  for (const std::uint32_t rank : order)
    if (parents[rank] != kTreeRoot) inputs[parents[rank]].push_back(connect(rank, parents[rank]));
  for (auto rank = order.rbegin(); rank != order.rend(); ++rank)
    if (parents[*rank] != kTreeRoot) inputs[*rank] = {connect(parents[*rank], *rank)};
  return inputs;
}

void ConnectionBuilder::add_trees(const GroupGeometry& group, double size) {
  for (const std::uint32_t tree : {0U, 1U}) {
    const Ids parents = chained_tree_parents(group.ranks_of_nodes(), tree);
    for (int channel = 0; channel < group.num_channels(); ++channel)
      add_tree(group, channel, tree, group.ring(channel), parents, size / 2 / group.num_channels(),
               std::vector<Ids>(parents.size()));
  }
}

/// Connects each of `gpus` to or from the switch between the ranks `node`. A single rank needs no
/// switch, and passes `inputs` on.
ConnectionBuilder::Ids ConnectionBuilder::add_at_switch(const Ids& node, const Ids& gpus, bool up,
                                                        double bytes, const Ids& inputs) {
  if (node.size() == 1) return inputs;
  const std::uint32_t host = platform_.switch_host(routing_.node_of(node.front()));
  Ids added;
  for (const std::uint32_t gpu : gpus) {
    const std::uint32_t other = gpu == node.front() ? node.back() : node.front();
    std::vector<LinkId> path;
    routing_.route(up ? gpu : other, up ? other : gpu, path);
    added.push_back(
        add({.from = up ? gpu : host, .to = up ? host : gpu, .bytes = bytes, .inputs = inputs},
            {up ? &path.front() : &path.back(), 1}));
  }
  return added;
}

// The switch reads every rank's buffer, and gives each head rank the sum of one slice. The heads
// all-reduce their slices between the nodes, and the switch multicasts them to all ranks.
void ConnectionBuilder::add_nvls(const GroupGeometry& group, double size) {
  const std::vector<Ids>& nodes = group.nodes();
  std::vector<Ids> read;
  for (const Ids& node : nodes) read.push_back(add_at_switch(node, node, true, size, {}));
  const auto count = static_cast<std::uint32_t>(nodes.size());
  const int slices = count == 1 ? group.num_ranks() : group.num_channels();
  const auto append = [](Ids& to, const Ids& more) {
    to.insert(to.end(), more.begin(), more.end());
  };
  std::vector<Ids> written(count);
  for (int slice = 0; slice < slices; ++slice) {
    Ids heads;
    std::vector<Ids> sums, results(count);
    for (std::uint32_t i = 0; i < count; ++i) {
      heads.push_back(count == 1 ? nodes[0][static_cast<std::size_t>(slice)]
                                 : group.rail(static_cast<int>(i), slice));
      sums.push_back(add_at_switch(nodes[i], {heads[i]}, false, size / slices, read[i]));
    }
    for (const std::uint32_t tree : {0U, 1U}) {
      const std::vector<Ids> half = add_tree(
          group, slice, tree, heads, double_tree_parents(count, tree), size / slices / 2, sums);
      for (std::uint32_t i = 0; i < count; ++i) append(results[i], half[i]);
    }
    for (std::uint32_t i = 0; i < count; ++i)
      append(written[i], add_at_switch(nodes[i], {heads[i]}, true, size / slices, results[i]));
  }
  for (std::uint32_t i = 0; i < count; ++i)
    add_at_switch(nodes[i], nodes[i], false, size, written[i]);
  for (ChunkConnection& connection : connections_) connection.pipeline = 0;
}

void ConnectionBuilder::add_schedule(const GroupGeometry& group, const CollectiveSchedule& schedule,
                                     Bytes size) {
  using Key = std::pair<std::uint32_t, std::uint32_t>;
  const Ids gpus = group.members();
  std::map<Key, Ids> arrivals;                         // by rank and chunk
  std::map<Key, std::optional<std::uint32_t>> latest;  // by rank and lane
  for (std::uint32_t id = 0; id < schedule.transfers.size(); ++id) {
    const Transfer& transfer = schedule.transfers[id];
    ChunkConnection connection{
        .from = gpus[transfer.from],
        .to = gpus[transfer.to],
        .bytes = static_cast<double>(chunk_size(schedule, size, transfer.chunk).value()),
        .after = std::exchange(latest[{transfer.from, transfer.lane}], id),
        .pipeline = id};
    for (const std::uint32_t input : arrivals[{transfer.from, transfer.chunk}])
      if (schedule.transfers[input].step < transfer.step) connection.inputs.push_back(input);
    arrivals[{transfer.to, transfer.chunk}].push_back(id);
    std::vector<LinkId> path;
    group.route(routing_, 0, connection.from, connection.to, true, path);
    if (schedule.kind == CollectiveKind::kAllToAll) drop_relays(routing_, path);
    add(std::move(connection), path);
  }
}

}  // namespace stepcast

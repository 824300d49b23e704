#include "sim/collective/algorithms.h"

#include <string>

#include "sim/base/error.h"

namespace stepcast {
namespace {

using Kind = CollectiveKind;
using Shape = GroupShape;

constexpr std::uint32_t kPieces = 8;
constexpr std::uint32_t kSwitchRadix = 8;

constexpr CollectiveAlgorithm kAlgorithms[] = {
    {Kind::kAllReduce, "ring", [](const Shape& s) { return ring_all_reduce(s.ranks); },
     "reduce-scatter, then all-gather, on a ring"},
    {Kind::kAllReduce, "tree",
     [](const Shape& s) { return double_tree_all_reduce(s.ranks, kPieces, s.per_node); },
     "double binary tree over nodes; a leaf of one tree is interior in the other"},
    {Kind::kAllReduce, "nvls", [](const Shape& s) { return nvls_all_reduce(s.ranks, kPieces); },
     "reduction and multicast in the NVSwitch of a node"},
    {Kind::kAllReduce, "nvls_tree",
     [](const Shape& s) { return nvls_tree_all_reduce(s.ranks, s.per_node, kPieces); },
     "NVSwitch within nodes, double binary tree between them"},
    {Kind::kAllReduce, "sharp",
     [](const Shape& s) { return sharp_all_reduce(s.ranks, s.per_node, kSwitchRadix, kPieces); },
     "in-network reduction in the fabric's switches (CollNet)"},
    {Kind::kAllReduce, "halving_doubling",
     [](const Shape& s) { return halving_doubling_all_reduce(s.ranks); },
     "recursive halving (reduce-scatter), then doubling (all-gather)"},
    {Kind::kAllReduce, "hierarchical",
     [](const Shape& s) { return hierarchical_all_reduce(s.ranks, s.per_node); },
     "reduce-scatter in the node, all-reduce between nodes, all-gather in the node"},
    {Kind::kAllReduce, "torus", [](const Shape& s) { return torus_all_reduce(s.torus_dims); },
     "bidirectional rings, one dimension at a time"},
    {Kind::kAllGather, "ring", [](const Shape& s) { return ring_all_gather(s.ranks); },
     "each chunk is forwarded around the ring"},
    {Kind::kAllGather, "nvls", [](const Shape& s) { return nvls_all_gather(s.ranks); },
     "NVSwitch multicast"},
    {Kind::kAllGather, "pat", [](const Shape& s) { return pat_all_gather(s.ranks); },
     "one tree per chunk, with aggregated messages"},
    {Kind::kAllGather, "sharp",
     [](const Shape& s) { return sharp_all_gather(s.ranks, s.per_node, kSwitchRadix); },
     "multicast in the fabric's switches"},
    {Kind::kAllGather, "halving_doubling",
     [](const Shape& s) { return doubling_all_gather(s.ranks); },
     "recursive doubling: partners exchange all data they have"},
    {Kind::kAllGather, "direct", [](const Shape& s) { return direct_all_gather(s.ranks); },
     "every rank sends to every other rank in one step"},
    {Kind::kReduceScatter, "ring", [](const Shape& s) { return ring_reduce_scatter(s.ranks); },
     "each chunk is reduced around the ring"},
    {Kind::kReduceScatter, "nvls", [](const Shape& s) { return nvls_reduce_scatter(s.ranks); },
     "reduction in the NVSwitch"},
    {Kind::kReduceScatter, "pat", [](const Shape& s) { return pat_reduce_scatter(s.ranks); },
     "one reduction tree per chunk, with aggregated messages"},
    {Kind::kReduceScatter, "sharp",
     [](const Shape& s) { return sharp_reduce_scatter(s.ranks, s.per_node, kSwitchRadix); },
     "in-network reduction in the fabric's switches"},
    {Kind::kReduceScatter, "halving_doubling",
     [](const Shape& s) { return halving_reduce_scatter(s.ranks); },
     "recursive halving: partners exchange half of the remaining data"},
    {Kind::kBroadcast, "ring", [](const Shape& s) { return ring_broadcast(s.ranks, kPieces); },
     "chunks are pipelined along the ring"},
    {Kind::kBroadcast, "tree",
     [](const Shape& s) { return double_tree_broadcast(s.ranks, kPieces); },
     "double binary tree; each tree broadcasts half of the chunks"},
    {Kind::kBroadcast, "binomial", [](const Shape& s) { return binomial_broadcast(s.ranks); },
     "each rank that has the buffer sends it to one that does not"},
    {Kind::kReduce, "ring", [](const Shape& s) { return ring_reduce(s.ranks, kPieces); },
     "chunks are reduced in a pipeline along the ring"},
    {Kind::kReduce, "tree", [](const Shape& s) { return double_tree_reduce(s.ranks, kPieces); },
     "double binary tree; each tree reduces half of the chunks"},
    {Kind::kReduce, "binomial", [](const Shape& s) { return binomial_reduce(s.ranks); },
     "half of the remaining ranks send partial sums to the other half"},
    {Kind::kAllToAll, "pairwise",
     [](const Shape& s) { return pairwise_all_to_all(s.ranks, s.per_node); },
     "one peer per round, within and across nodes"},
    {Kind::kAllToAll, "hierarchical",
     [](const Shape& s) { return hierarchical_all_to_all(s.ranks, s.per_node); },
     "to the local owner of the receiver's rail, then between nodes (PXN)"},
    {Kind::kSendRecv, "pairwise", [](const Shape& s) { return neighbour_send_recv(s.ranks); },
     "each rank sends to the next rank"},
};

}  // namespace

GroupShape usual_shape(std::uint32_t ranks) {
  GroupShape shape{.ranks = ranks};
  for (std::uint32_t size = 1; size <= 8; ++size)
    if (ranks % size == 0) shape.per_node = size;
  std::uint32_t side = 1;
  for (std::uint32_t size = 1; size * size <= ranks; ++size)
    if (ranks % size == 0) side = size;
  shape.torus_dims = {side, ranks / side};
  return shape;
}

std::span<const CollectiveAlgorithm> collective_algorithms() { return kAlgorithms; }

const CollectiveAlgorithm& find_algorithm(CollectiveKind kind, std::string_view name) {
  std::string known;
  for (const CollectiveAlgorithm& row : kAlgorithms) {
    if (row.kind != kind) continue;
    if (row.name == name) return row;
    known += " " + std::string(row.name);
  }
  throw Error(ErrorKind::kInput, "unknown algorithm \"" + std::string(name) + "\" for " +
                                     std::string(name_of(kind)) + "; known:" + known);
}

}  // namespace stepcast

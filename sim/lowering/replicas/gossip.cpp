// Gossip averaging [Lian et al. 2017; Assran et al. 2019]. Each site (a group of replicas) averages
// its weights with those of k peers, and waits for no other site. Sends are eager
// (ChannelRow::eager): they start without waiting for the receiver. The peers may change from one
// exchange ("turn") to the next. An exchange is three blocks:
//
//   prepare   copies this rank's slice of the weights, in the communication dtype
//   talk      sends the copy to each peer, and receives k copies into separate buffers
//   mix       weights = (weights + sum of the received copies) / (k + 1)
//
// With a delay of one step, the first two blocks precede the forward pass. The messages then
// overlap with the entire step, and the received weights are one step old (overlap SGP in Assran et
// al.). If gradients are exchanged instead, all three blocks precede the optimizer step.
#include "sim/lowering/replicas/gossip.h"

#include <algorithm>
#include <string>
#include <utility>

#include "sim/base/error.h"
#include "sim/lowering/replicas/between_sites.h"
#include "sim/plan/gossip_graphs.h"

namespace stepcast {
namespace {

using enum BufferCategory;

/// The channels for one peer offset in gossip averaging. Site i sends to site i + offset over `to`,
/// and receives from site i - offset over `from`.
struct Neighbour {
  GossipPeer peer;
  Channel to{}, from{};
};

class Gossip {
 public:
  Gossip(StageWriter& writer, const Step& step, SiteShare& share)
      : writer_(writer),
        program_(writer.program()),
        step_(step),
        rule_(step.plan.between_sites),
        share_(share),
        wire_dtype_(dtype_of(rule_.wire)) {}

  BlocksBetweenSites write(const std::vector<EventId>& summed) && {
    const GossipGraph graph = gossip_graph_of(rule_);
    declare_neighbours(all_peers(graph, step_.plan.sites));
    turns_ = graph.turns(step_.plan.sites);
    std::size_t most = 0;
    for (const auto& peers : turns_) most = std::max(most, peers.size());
    for (std::size_t i = 0; i < most; ++i)
      received_.push_back(program_.resident("sites.received" + std::to_string(i),
                                            share_.size(wire_dtype_), wire_dtype_, kCommunication,
                                            AtStart::kNothing));
    BlocksBetweenSites blocks;
    for (turn_ = 0; turn_ < turns_.size(); ++turn_) {
      std::vector<BlockId>& last = rule_.touches_gradients() ? blocks.amid : blocks.after;
      std::vector<BlockId>& first = rule_.delay > 0 ? blocks.before : last;
      first.push_back(prepare(summed));
      first.push_back(talk());
      last.push_back(mix());
    }
    return blocks;
  }

 private:
  void declare_neighbours(const std::vector<GossipPeer>& peers) {
    const std::size_t free = kMaxChannels - program_.facts().channels.size();
    if (2 * peers.size() > free)
      throw Error(ErrorKind::kUnsupported,
                  "plan.between_sites.graph" +
                      (rule_.distances.empty() ? " = \"" + rule_.graph + "\"" : "") + " gives " +
                      std::to_string(step_.plan.sites) + " sites " + std::to_string(peers.size()) +
                      " different neighbors each, but at most " + std::to_string(free / 2) +
                      " are supported; use fewer sites, or \"one_peer_exponential\"");
    send_ = program_.stream(
        {.name = "sites_send", .track = kSendTrackMark + std::string("other sites")});
    receive_ = program_.stream(
        {.name = "sites_receive", .track = kReceiveTrackMark + std::string("other sites")});
    for (const GossipPeer& peer : peers) {
      const auto next = static_cast<std::uint8_t>(program_.facts().channels.size());
      const std::string name =
          "site " + std::to_string(peer.down) + "/" + std::to_string(peer.right) + " places";
      const auto side = [&](ChannelKind kind, const char* where, int meets) {
        return program_.channel({.name = name + where,
                                 .kind = kind,
                                 .meets = static_cast<Channel>(meets),
                                 .report_key = "sites",
                                 .report_line = "exchange between sites",
                                 .eager = true,
                                 .joins_sites = true});
      };
      neighbours_.push_back({.peer = peer,
                             .to = side(ChannelKind::kSend, " on", next + 1),
                             .from = side(ChannelKind::kReceive, " back", next)});
    }
    for (std::size_t i = 0; i < peers.size(); ++i)
      arrived_.push_back(program_.event("sites.arrived" + std::to_string(i), Scope::kStep));
  }

  BlockId begin(const char* what, std::vector<EventId> arrivals = {}) {
    const BlockId id = writer_.begin_block(
        turns_.size() == 1 ? what : what + std::string(".turn") + std::to_string(turn_),
        std::move(arrivals));
    Block& block = program_.facts().blocks[id];
    const auto turns = static_cast<std::int64_t>(turns_.size()),
               number = static_cast<std::int64_t>(turn_) + 1;
    block.period = static_cast<std::uint32_t>(rule_.period * turns);
    block.turn = static_cast<std::uint32_t>(rule_.period * number % (rule_.period * turns));
    writer_.set_origin(Phase::kGradientSync);
    return id;
  }

  BlockId prepare(const std::vector<EventId>& summed) {
    const BlockId block = begin("gossip.prepare", summed);
    if (rule_.delay == 0) share_.wait_for_weights();
    outgoing_ = writer_.temporary("sites.outgoing" + std::to_string(turn_), share_.elements(),
                                  wire_dtype_, kCommunication);
    share_.copy(SiteShare::kWeights, outgoing_);
    writer_.end_block();
    return block;
  }

  const Neighbour& neighbour(const GossipPeer& peer) const {
    return *std::ranges::find(neighbours_, peer, &Neighbour::peer);
  }

  BlockId talk() {
    const BlockId block = begin("gossip.talk");
    const std::vector<EventId> computed = {writer_.computed()};
    for (std::size_t i = 0; i < turns_[turn_].size(); ++i) {
      const Neighbour& other = neighbour(turns_[turn_][i]);
      const auto tag = static_cast<std::uint32_t>(i);
      program_.send(
          send_,
          {.channel = other.to, .size = share_.size(wire_dtype_), .tag = tag, .buffer = outgoing_},
          {.waits_for = computed, .signals = kNone});
      program_.recv(receive_,
                    {.channel = other.from,
                     .size = share_.size(wire_dtype_),
                     .tag = tag,
                     .buffer = received_[i]},
                    {.waits_for = computed, .signals = arrived_[i]});
    }
    program_.free(outgoing_, send_, {.waits_for = {}, .signals = kNone});
    writer_.end_block();
    return block;
  }

  BlockId mix() {
    const std::size_t peers = turns_[turn_].size();
    const BlockId block = begin(
        "gossip.mix", {arrived_.begin(), arrived_.begin() + static_cast<std::ptrdiff_t>(peers)});
    if (rule_.delay > 0) share_.wait_for_weights();
    const double part = 1 / static_cast<double>(peers + 1);
    const bool casts = wire_dtype_ != Dtype::kFp32;
    BufferId wide = kNone;
    if (casts)
      wide = writer_.temporary("sites.wide" + std::to_string(turn_), share_.elements(),
                               Dtype::kFp32, kCommunication);
    for (std::size_t i = 0; i < peers; ++i) {
      if (casts) share_.copy(received_[i], wide);
      // The local weights accumulate the average in place, so scale them only when the first peer
      // is added.
      const double own_scale = i == 0 ? part : 1;
      const BufferId peer_weights = casts ? wide : received_[i];
      share_.blend(own_scale, SiteShare::kWeights, part, peer_weights, SiteShare::kWeights);
    }
    if (casts) writer_.free(wide);
    share_.spread();
    writer_.end_block();
    return block;
  }

  StageWriter& writer_;
  ProgramBuilder& program_;
  const Step& step_;
  const BetweenSites& rule_;
  SiteShare& share_;
  Dtype wire_dtype_;
  Stream send_{}, receive_{};
  std::vector<Neighbour> neighbours_;
  std::vector<EventId> arrived_;    ///< the receive event for each peer of an exchange
  std::vector<BufferId> received_;  ///< the receive buffer for each peer of an exchange
  BufferId outgoing_ = kNone;       ///< the send buffer of the current exchange
  std::vector<std::vector<GossipPeer>> turns_;
  std::size_t turn_ = 0;
};

}  // namespace

BlocksBetweenSites write_gossip(StageWriter& writer, const Step& step, SiteShare& share,
                                const std::vector<EventId>& summed) {
  return Gossip(writer, step, share).write(summed);
}

void place_among_neighbours(RankPlace& place, std::size_t first, const Plan& plan,
                            const RankGrid& grid, const RankCoordinates& at) {
  if (plan.sites == 1 || plan.between_sites.pattern != BetweenSites::Pattern::kGossip) return;
  const GossipGraph graph = gossip_graph_of(plan.between_sites);
  for (const GossipPeer& peer : all_peers(graph, plan.sites))
    for (const bool back : {false, true}) {
      RankCoordinates there = at;
      there[Axis::kSite] = site_at(graph, plan.sites, at[Axis::kSite], peer, back);
      place.channels[first++] = static_cast<Rank>(grid.rank(there));
    }
}

}  // namespace stepcast

// The channels of a job (communicators, and directions between pipeline neighbours) in the fabric,
// folded: what stands between programs and flows.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "sim/engine/ample_links.h"
#include "sim/engine/fold.h"
#include "sim/engine/op_costs.h"
#include "sim/engine/overlap.h"
#include "sim/engine/program_index.h"
#include "sim/engine/simulate.h"
#include "sim/network/collective_flows.h"

namespace stepcast {

/// A communicator, or the way of messages from one rank to another: what channels of programs are
/// between the ranks that meet there.
struct JobChannel {
  std::uint32_t group = kNone;    ///< index into Job::groups; kNone: messages
  Rank from = kNone, to = kNone;  ///< of messages
  bool is_group() const { return group != kNone; }
};

/// All channels that the programs use.
struct JobChannels {
  std::vector<JobChannel> channels;
  /// One entry for each group in use. These groups are the first channels.
  std::vector<std::shared_ptr<const GroupGeometry>> geometry;
  std::vector<Collisions> collisions;  ///< by channel; empty unless the fabric has hashed cables
  std::vector<ChannelsOfRank> of_rank;
  FoldGraph graph;
  Quotient alike;           ///< of all of it: what is alike in every respect, as reports tell it
  std::vector<bool> ample;  ///< by link: never what limits a transfer (ample_links.h)
  Quotient timed;           ///< of what tells when things happen: ample links are left out
};

/// Says which groups of two tiles of a job (tiles.h) represent larger ones.
struct GroupScale {
  static constexpr std::uint32_t kKept = 2;  ///< the tiles that are simulated
  ChannelSet channels = kNoChannels;         ///< whose groups span the tiles
  std::uint32_t tiles = kKept;               ///< of the whole job

  /// Converts a count of ranks, nodes or links in the two tiles to that of the whole job.
  std::uint32_t scaled(std::uint32_t count) const { return count / kKept * tiles; }
  auto operator<=>(const GroupScale&) const = default;
};

/// Results that are slow to compute, and that jobs on one fabric can share.
struct FabricCache {
  AmpleLinks ample;
  std::vector<ScheduledWay> ways = {};  ///< the algorithms that `groups` have loads for
  /// The key is a group's ranks, followed by flags for its kinds of collectives.
  std::map<std::vector<Rank>, std::shared_ptr<const GroupGeometry>> groups = {};
  GroupScale scale = {};
};

/// Returns the channels on which some program has a collective of that kind.
ChannelSet channels_with(CollectiveKind kind, const Job& job, const JobOps& ops);

/// `programs` by index of Job::programs. Ranks start in one class when they run the same program at
/// the same speed and `options.folding` allows it. Nothing here depends on costs: links start in
/// one class when their nominal capacities are equal, inside nodes and between them apart. A caller
/// with many jobs passes the fabric's `cache`.
JobChannels find_channels(const Job& job, const std::vector<ProgramIndex>& programs,
                          const JobOps& ops, const Fabric& fabric, const SimulateOptions& options,
                          FabricCache* cache = nullptr);

/// One of each class of channels.
struct ChannelClass {
  struct Participant {
    std::uint32_t rank_class = 0;
    Channel port{};  ///< what the channel is to it
    bool operator==(const Participant&) const = default;
  };
  std::uint32_t channel = 0;              ///< the representative
  std::vector<Participant> participants;  ///< distinct
  bool closed_form =
      false;  ///< meets nobody on its links (contention.h): its times are known when it starts
  bool eager = false;      ///< ChannelRow::eager
  std::uint32_t uses = 0;  ///< transfers in a step
  bool is_local() const { return closed_form && participants.size() == 1; }
};

/// The quotient of a job's channels, as far as it takes to tell when things happen: ample links
/// are left out.
class FoldedChannels {
 public:
  /// `allow_closed_form`: else even channels that meet nobody are flows. Keeps a reference to
  /// `channels`. `first_alike`: see alike_programs.h.
  FoldedChannels(const JobChannels& channels, const Job& job,
                 const std::vector<ProgramIndex>& programs,
                 const std::vector<std::uint32_t>& first_alike, const Fabric& fabric,
                 bool allow_closed_form);

  const JobChannels& unfolded() const { return channels_; }
  const Quotient& quotient() const { return channels_.timed; }
  const std::vector<ChannelClass>& classes() const { return classes_; }
  /// Class of what `channel` is to a rank class; kNone when it has none.
  std::uint32_t at(std::uint32_t rank_class, Channel channel) const {
    return class_at_[rank_class][static_cast<std::size_t>(channel)];
  }
  /// Of a class of messages.
  const PairGeometry& pair(std::uint32_t channel_class) const { return *pairs_[channel_class]; }
  /// Link classes that an algorithm loads, each as often as it weighs. Empty where a closed form
  /// will do.
  const std::vector<std::uint32_t>& path(std::uint32_t channel_class, CollectiveKind kind,
                                         Algorithm algorithm) const;

 private:
  void find_closed_forms(const Job& job, const std::vector<ProgramIndex>& programs,
                         const std::vector<std::uint32_t>& first_alike);
  void find_participants(const Job& job, const std::vector<ProgramIndex>& programs);
  void find_paths();

  const JobChannels& channels_;
  std::vector<ChannelClass> classes_;
  std::vector<std::optional<PairGeometry>> pairs_;                             // by channel class
  std::vector<ChannelsOfRank> class_at_;                                       // by rank class
  std::vector<std::array<std::vector<std::uint32_t>, kNumAlgorithms>> paths_;  // by channel class
  std::vector<std::vector<std::vector<std::uint32_t>>>
      schedule_paths_;  // by channel class, then as GroupGeometry::schedules()
  std::vector<std::vector<std::uint32_t>> shift_paths_;  // by channel class: GroupGeometry::shift()
  std::vector<std::vector<std::uint32_t>> server_paths_;  // likewise: GroupGeometry::servers()
};

}  // namespace stepcast

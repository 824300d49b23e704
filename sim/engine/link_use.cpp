#include "sim/engine/link_use.h"

#include <algorithm>
#include <functional>
#include <map>
#include <string>
#include <utility>

#include "sim/base/error.h"
#include "sim/program/channels.h"

namespace stepcast {
namespace {

/// Returns the busiest link of each network tier. Uplinks and downlinks count as one tier.
std::vector<LinkUse> busiest_of_each_place(std::vector<LinkUse> uses, const Fabric& fabric) {
  std::ranges::stable_sort(uses, std::greater<>(), &LinkUse::seconds_at_capacity);
  std::vector<LinkUse> chosen;
  for (LinkUse& use : uses) {
    use.place = place_of(fabric.links()[use.link].kind);
    if (use.all_bytes() <= 0 ||
        std::ranges::find(chosen, use.place, &LinkUse::place) != chosen.end())
      continue;
    use.name = fabric.link_name(use.link);
    chosen.push_back(std::move(use));
  }
  return chosen;
}

/// Limits the load of each ample link (ample_links.h) to that of the busiest other link between
/// nodes. It cannot be higher, but the levelled loads of trees overstate it.
void limit_ample_links(const PreparedJob& job, std::vector<LinkUse>& uses) {
  double most = 0;
  for (const LinkUse& use : uses)
    if (!job.channels.ample[use.link] && is_inter_node(job.fabric.links()[use.link].kind))
      most = std::max(most, use.seconds_at_capacity());
  for (LinkUse& use : uses)
    if (const double own = use.seconds_at_capacity();
        job.channels.ample[use.link] && own > most * (1 + 1e-9))
      for (auto& [label, bytes] : use.bytes) bytes *= most / own;
}

/// Returns how many times each block is called per step.
std::vector<std::uint32_t> count_calls(const Program& program) {
  std::vector<std::uint32_t> calls(program.blocks.size());
  for (const Call& call : program.calls) ++calls[call.block];
  return calls;
}

/// Returns how many times per step program `id` issues each distinct transfer on `channel`.
std::map<std::uint32_t, std::uint32_t> times_asked(const PreparedJob& job, std::uint32_t id,
                                                   Channel channel,
                                                   std::span<const std::uint32_t> calls) {
  std::map<std::uint32_t, std::uint32_t> times;
  for (BlockId block = 0; block < calls.size(); ++block) {
    if (job.programs[id].block(block).uses[static_cast<std::size_t>(channel)] == 0) continue;
    const auto& ops = job.programs[id].block(block).ops;
    for (std::size_t i = 0; i < ops.size(); ++i)
      if (ops[i].channel == channel)
        times[job.ops.distinct()[job.ops.of_program(id)[block][i]].transfer] += calls[block];
  }
  return times;
}

/// Returns a representative participant of `channel`: the rank whose equivalence class has the
/// lowest index. Ties are broken by `port`, the role that the channel has for that rank.
FoldGraph::Member first_member(const JobChannels& channels, std::uint32_t channel) {
  const auto members = channels.graph.members_of(channel);
  return *std::ranges::min_element(members, {}, [&](const FoldGraph::Member& member) {
    return std::pair(channels.alike.ranks.of[member.rank], member.port);
  });
}

/// Computes the link loads of a set of symmetric communicators. Symmetric links carry equal loads,
/// so the total is computed for only one link of each equivalence class.
class AlikeLoads {
 public:
  explicit AlikeLoads(const PreparedJob& job)
      : job_(job), folder_(job.channels.alike.links, all_links_) {}

  LinkWeights of(std::uint32_t id, CollectiveKind kind, Algorithm algorithm) {
    const Classes& alike = job_.channels.alike.channels;
    const std::uint32_t representative = alike.representative[id];
    const JobChannel& channel = job_.channels.channels[representative];
    std::vector<std::uint32_t> path;
    if (channel.is_group()) {
      const GroupGeometry& geometry = *job_.channels.geometry[representative];
      path = folder_.fold(geometry.links_of(kind, algorithm), alike.size[id]);
    } else {
      path =
          folder_.fold(PairGeometry(job_.fabric, channel.from, channel.to).links(), alike.size[id]);
    }
    LinkWeights loads;
    for (const std::uint32_t link : path)
      if (!loads.empty() && loads.back().link == link)
        ++loads.back().weight;
      else
        loads.push_back({link, 1});
    return loads;
  }

 private:
  const PreparedJob& job_;
  const std::vector<bool> all_links_;
  LinkFolder folder_;
};

}  // namespace

std::vector<std::uint32_t> LinkFolder::fold(std::span<const LinkWeight> links,
                                            std::uint32_t members) {
  std::vector<std::uint32_t> touched;
  for (const LinkWeight& use : links) {
    if (!left_out_.empty() && left_out_[use.link]) continue;
    const std::uint32_t link_class = links_.of[use.link];
    if (weights_[link_class] == 0) touched.push_back(link_class);
    weights_[link_class] += use.weight;
  }
  std::vector<std::uint32_t> path;
  for (std::uint32_t link_class : touched) {
    const std::uint64_t total = weights_[link_class] * members;
    weights_[link_class] = 0;
    STEPCAST_CHECK(total % links_.size[link_class] == 0,
                   "the partition of links and channels is not stable");
    path.insert(path.end(), total / links_.size[link_class], link_class);
  }
  return path;
}

std::vector<LinkUse> find_busiest_links(const PreparedJob& job, ChannelPlans& plans) {
  const Quotient& alike = job.channels.alike;
  std::vector<LinkUse> uses(alike.links.count());
  for (std::uint32_t link = 0; link < uses.size(); ++link)
    uses[link] = {.link = alike.links.representative[link],
                  .alike = alike.links.size[link],
                  .capacity = plans.capacity(job.fabric, alike.links.representative[link])};
  AlikeLoads loads(job);
  std::vector<std::vector<std::uint32_t>> calls;
  for (const Program& program : job.job.programs) calls.push_back(count_calls(program));
  for (std::uint32_t id = 0; id < alike.channels.count(); ++id) {
    const std::uint32_t channel = alike.channels.representative[id];
    const FoldGraph::Member member = first_member(job.channels, channel);
    const std::uint32_t program = job.job.ranks[member.rank].program;
    const auto port = static_cast<Channel>(member.port);
    const std::string name = channel_label(job, channel);
    for (const auto& [transfer, times] : times_asked(job, program, port, calls[program])) {
      const ClassPlan& plan = plans.at(job.folded.quotient().channels.of[channel], transfer);
      if (plan.bytes <= 0) continue;
      for (const LinkWeight& load :
           loads.of(id, job.ops.transfers()[transfer].kind, plan.algorithm)) {
        LinkUse& use = uses[load.link];
        use.add(name, plan.bytes * load.weight * times);
        use.transfer_seconds += plan.uncontended * times;
        if (plan.is_measured) use.measured_seconds += plan.uncontended * times;
      }
    }
  }
  limit_ample_links(job, uses);
  return busiest_of_each_place(std::move(uses), job.fabric);
}

std::string channel_label(const PreparedJob& job, std::uint32_t channel) {
  const FoldGraph::Member member = first_member(job.channels, channel);
  const ChannelRow& row = row_of(job.job.programs[job.job.ranks[member.rank].program],
                                 static_cast<Channel>(member.port));
  // The "model" process group only reduces the gradient norm, which its name does not show.
  return row.report_key == "model" ? row.report_line : row.report_key;
}

std::map<std::uint32_t, std::uint32_t> count_transfers(const PreparedJob& job,
                                                       std::uint32_t channel) {
  const FoldGraph::Member member = first_member(job.channels, channel);
  const std::uint32_t program = job.job.ranks[member.rank].program;
  return times_asked(job, program, static_cast<Channel>(member.port),
                     count_calls(job.job.programs[program]));
}

}  // namespace stepcast

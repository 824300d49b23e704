#include "sim/apps/choose/search/bounds/idle_network.h"

#include <algorithm>
#include <limits>
#include <utility>
#include <vector>

#include "sim/apps/choose/search/bounds/pass_table.h"
#include "sim/engine/tiles.h"
#include "sim/lowering/lower.h"
#include "sim/network/collective_flows.h"

namespace stepcast {
namespace {

/// Returns whether any op on the compute stream waits for one of `events`.
bool is_awaited(const Program& program, const std::vector<EventId>& events) {
  for (const Block& block : program.blocks)
    for (const Op& op : block.ops)
      if (op.stream == Stream::kCompute &&
          std::ranges::find_first_of(op.waits_for, events) != op.waits_for.end())
        return true;
  return false;
}

}  // namespace

const BoundaryMessages& BoundaryTable::of(const Plan& plan) {
  const auto [at, is_new] = entries_.try_emplace(plan_key(plan, kStageMessages));
  BoundaryMessages& messages = at->second;
  if (!is_new) return messages;
  // Message sizes depend on neither the number of pipeline stages nor the data-parallel size, so
  // use two stages and one replica.
  Plan small = plan;
  small.pp = 2;
  small.dp = small.virtual_stages = 1;
  small.schedule = "one_f_one_b";
  small.stages = nullptr;
  small.recompute = Recompute::kNone;
  small.tp_overlap.reset();
  small.zero_stage = 0;
  small.overlap_grad_reduce = false;
  small.replicas = {};
  // Disable expert parallelism. Token dispatch stays within a stage, so it does not affect the
  // messages between stages.
  small.experts = {};
  Training training = scenario_.training;
  training.global_batch_size = small.micro_batch_size;
  Traits traits = scenario_.traits;
  traits.stage_balance = StageBalance::kBalanced;
  const Program program =
      lower_stage(small_model(scenario_.model, layer_kinds(scenario_.model).front()), small,
                  training, traits, 0);
  std::vector<EventId> sent;
  for (const Block& block : program.blocks)
    for (const Op& op : block.ops) {
      if (const auto* const send = std::get_if<Send>(&op.what)) {
        messages.activation = send->size;
        if (op.signals != kNone) sent.push_back(op.signals);
      }
      if (const auto* const receive = std::get_if<Recv>(&op.what))
        messages.gradient = receive->size;
    }
  messages.awaited = is_awaited(program, sent);
  return messages;
}

IdleNetwork::IdleNetwork(const Scenario& scenario, const std::vector<CostModel>& models)
    : scenario_(scenario), models_(models), fabric_(scenario.topology, scenario.num_gpus) {
  for (const CostModel& model : models)
    for (const ScheduledWay& way : scheduled_ways(model.network().choices))
      if (std::ranges::find(ways_, way) == ways_.end()) ways_.push_back(way);
}

bool IdleNetwork::set_grid(const Plan& plan) {
  const auto [at, is_new] =
      grids_.try_emplace(plan_key(plan, kRankGroups, {plan.experts.node_gpus}));
  if (std::exchange(grid_, &at->second) == &at->second) return false;
  plan_ = plan;
  // Build the process groups for the 1F1B schedule, so that their numbers match the ones that
  // PassTable's programs refer to. DualPipe would add a process group, which connects its two
  // copies of a stage.
  plan_.schedule = "one_f_one_b";
  if (is_new) grid_->rows = groups_of(scenario_.model, plan_, {});
  return true;
}

bool IdleNetwork::joins_replicas(Channel channel) const {
  const std::vector<GroupRow>& rows = grid_->rows;
  for (std::size_t row = 0; row < rows.size(); ++row)
    if (channel_of_group(row) == channel)
      return (!leads_to_experts(rows[row].name) || plan_.experts.overlap) &&
             rows[row].name != "experts.tensor" &&
             std::ranges::find(rows[row].differs_in, Axis::kData) != rows[row].differs_in.end();
  return false;
}

/// Returns the cache entry for the process group `ranks`, creating it if needed. Where it does not
/// matter which nodes the group has, it is moved to the first ones, so that equivalent groups share
/// one entry.
IdleNetwork::Group& IdleNetwork::group_of(std::vector<std::uint32_t> ranks, bool exchanges) {
  const auto gpus = static_cast<std::uint32_t>(scenario_.topology.node.gpus);
  const auto [first, last] = std::ranges::minmax(ranks);
  const bool ignores_places = fabric_.is_non_blocking();
  if (ignores_places || (scenario_.topology.node_groups.empty() && first / gpus == last / gpus))
    for (std::uint32_t& rank : ranks) rank -= first - first % gpus;
  std::vector<std::uint32_t> key = ranks;
  if (exchanges) key.push_back(kNone);
  std::unique_ptr<Group>& group = groups_[key];
  if (group) return *group;
  const bool needs_two_nodes = !exchanges && ways_.empty() && ignores_places;
  const std::size_t in_node = needs_two_nodes ? gpus_in_each_node(ranks, gpus) : 0;
  const std::size_t nodes = in_node > 0 ? ranks.size() / in_node : 0;
  if (nodes > GroupScale::kKept) ranks.resize(GroupScale::kKept * in_node);
  group = std::make_unique<Group>(GroupGeometry(fabric_, ranks, exchanges, ways_));
  if (nodes > GroupScale::kKept)
    group->geometry.represent(fabric_, static_cast<std::uint32_t>(nodes));
  if (exchanges) group->geometry.find_shift(fabric_, ranks);
  return *group;
}

const std::vector<IdleNetwork::Group*>& IdleNetwork::groups_on(Channel channel, bool exchanges) {
  const auto [known, is_new] = grid_->groups.try_emplace({channel, exchanges});
  std::vector<Group*>& groups = known->second;
  if (!is_new) return groups;
  const RankGrid grid(plan_);
  const std::vector<GroupRow>& rows = grid_->rows;
  for (std::size_t row = 0; row < rows.size(); ++row) {
    if (channel_of_group(row) != channel) continue;
    const std::int64_t stages =
        joins_replicas(channel) && !leads_to_experts(rows[row].name) ? 1 : plan_.pp;
    // Finding a group's members visits all ranks of a stage. A group within one stage has the same
    // coordinates on every stage, so its members are found once and then shifted.
    const bool spans_stages = std::ranges::count(rows[row].differs_in, Axis::kPipeline) > 0;
    const std::vector<Rank> first = members_of(rows[row], plan_, {});
    for (std::int64_t stage = 0; stage < stages; ++stage) {
      RankCoordinates at;
      at[Axis::kPipeline] = stage;
      std::vector<Rank> ranks = spans_stages ? members_of(rows[row], plan_, at) : first;
      const auto shift = static_cast<Rank>(spans_stages ? 0 : grid.rank(at));
      for (Rank& rank : ranks) rank += shift;
      if (ranks.size() < 2) continue;
      Group* const group = &group_of(std::move(ranks), exchanges);
      if (std::ranges::find(groups, group) == groups.end()) groups.push_back(group);
    }
  }
  return groups;
}

double IdleNetwork::seconds_over(Group& group, const TransferKey& what) const {
  for (const auto& [known, seconds] : group.known)
    if (known == what) return seconds;
  double least = std::numeric_limits<double>::infinity();
  const bool is_chance = fabric_.num_route_draws() > 1 && group.geometry.num_nodes() > 1;
  if (is_chance || what.size == Bytes(0)) least = 0;
  for (const CostModel& model : models_) {
    if (least == 0) break;
    const FlowPlan plan =
        plan_collective(group.geometry, model.network(what.by_node), what.kind, what.size);
    least = std::min(least, plan.uncontended.value());
  }
  group.known.emplace_back(what, least);
  return least;
}

double IdleNetwork::seconds(const ChannelTransfer& transfer) {
  const CollectiveKind kind = transfer.what.kind;
  const std::vector<Group*>& groups = groups_on(
      transfer.channel, kind == CollectiveKind::kAllToAll || kind == CollectiveKind::kSendRecv);
  if (groups.empty()) return 0;
  double least = std::numeric_limits<double>::infinity();
  for (Group* const group : groups) least = std::min(least, seconds_over(*group, transfer.what));
  return least;
}

std::vector<double> IdleNetwork::seconds(const std::vector<ChannelTransfer>& transfers) {
  std::vector<double> result;
  for (const ChannelTransfer& transfer : transfers) result.push_back(seconds(transfer));
  return result;
}

PairGeometry IdleNetwork::way(std::int64_t from_stage, std::int64_t to_stage) const {
  const RankGrid grid(plan_);
  const auto first_of = [&](std::int64_t stage) {
    RankCoordinates at;
    at[Axis::kPipeline] = (stage + plan_.pp) % plan_.pp;
    return static_cast<std::uint32_t>(grid.rank(at));
  };
  return {fabric_, first_of(from_stage), first_of(to_stage)};
}

double IdleNetwork::message(std::int64_t from_stage, std::int64_t to_stage, Bytes size) const {
  const PairGeometry pair = way(from_stage, to_stage);
  if (fabric_.num_route_draws() > 1 && !pair.same_node()) return 0;
  double least = std::numeric_limits<double>::infinity();
  for (const CostModel& model : models_)
    least = std::min(least, plan_p2p(pair, model.network(), size).uncontended.value());
  return least;
}

/// Suppose that a link of bandwidth C carries the fraction w1 of a message of S1 bytes, and the
/// fraction w2 of a message of S2 bytes. It then needs at least (w1 S1 + w2 S2) / C seconds for
/// both, regardless of how they share the bandwidth.
double IdleNetwork::both_messages(std::int64_t stage, Bytes to_next, Bytes to_previous) const {
  if (fabric_.num_route_draws() > 1) return 0;
  const PairGeometry next = way(stage, stage + 1), previous = way(stage, stage - 1);
  double most = 0;
  for (const LinkWeight& one : next.links())
    for (const LinkWeight& other : previous.links()) {
      if (one.link != other.link) continue;
      double capacity = 0;
      for (const CostModel& model : models_)
        capacity =
            std::max(capacity, effective_capacity(fabric_.links()[one.link], model.network()));
      most = std::max(most, (one.weight * static_cast<double>(to_next.value()) +
                             other.weight * static_cast<double>(to_previous.value())) /
                                capacity);
    }
  return most;
}

}  // namespace stepcast

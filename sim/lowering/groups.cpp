#include "sim/lowering/groups.h"

#include <algorithm>

#include "sim/model/composition.h"
#include "sim/model/parts.h"
#include "sim/plan/expert_grid.h"
#include "sim/plan/schedules/schedules.h"
#include "sim/program/channels.h"
#include "sim/program/report_lines.h"

namespace stepcast {
namespace {

/// Returns the number of data-parallel replicas in one shard group, the set of ranks over which
/// ZeRO or FSDP shards the model state.
std::int64_t replicas_that_share(const Plan& plan) { return plan.sharers() / plan.cp; }

bool has_two_levels(const Model&, const Plan& plan) {
  return plan.cp_exchange == ContextExchange::kTwoLevel;
}

bool has_expert_grid(const Model& model, const Plan& plan) {
  return model.experts.are_used() && ExpertGrid(plan).is_own;
}
bool travels_by_node(const Model& model, const Plan& plan) {
  return has_expert_grid(model, plan) && ExpertGrid(plan).ranks > 1 &&
         plan.experts.dispatcher == ExpertPlan::Dispatcher::kByNode;
}
/// Returns the rank-grid axes along which the ranks of one pipeline stage differ, in the order in
/// which ExpertGrid numbers those ranks.
std::vector<Axis> ranks_of_stage() { return {Axis::kData, Axis::kContext, Axis::kTensor}; }
/// Returns the subgroup index (like the color of MPI_Comm_split) of the rank at `at`. `kPart`
/// computes it from the rank's position in the grid of expert-parallel ranks. This runs for every
/// rank, and inlining drops the divisions whose results `kPart` does not use.
template <auto kPart>
[[gnu::flatten]] std::int64_t on_grid(const Plan& plan, const RankCoordinates& at) {
  const ExpertGrid grid(plan);
  return kPart(grid, grid.place(plan, at));
}

/// Returns the built-in kinds of process groups. The first four match enum Channel, and their names
/// in reports and traces are in program/channels.cpp.
std::vector<GroupRow> table() {
  return {
      {.name = "tensor", .differs_in = {Axis::kTensor}},
      {.name = "data",
       .differs_in = {Axis::kData, Axis::kContext},
       .part =
           [](const Plan& plan, const RankCoordinates& at) {
             return at[Axis::kData] / replicas_that_share(plan);
           }},
      {.name = "embedding",
       .differs_in = {Axis::kPipeline},
       .exists = [](const Model& model, const Plan&) { return ends_share_words(model); },
       .has =
           [](const Plan& plan, const RankCoordinates& at) {
             return at[Axis::kPipeline] == 0 || at[Axis::kPipeline] == plan.pp - 1;
           }},
      {.name = "model", .differs_in = {Axis::kPipeline, Axis::kTensor}},
      // Pairs of mirrored stages, which hold the same layers (DualPipe).
      {.name = "copies",
       .differs_in = {Axis::kPipeline},
       .report_key = "copies",
       .report_line = "gradients of the two copies of the model",
       .track = "between copies of the model",
       .exists = [](const Model&, const Plan& plan) { return find_schedule(plan).copies > 1; },
       .part =
           [](const Plan& plan, const RankCoordinates& at) {
             return std::min(at[Axis::kPipeline], plan.pp - 1 - at[Axis::kPipeline]);
           }},
      {.name = "context",
       .differs_in = {Axis::kContext},
       .report_key = "context",
       .report_line = "context-parallel communication",
       .track = std::string("context") + kParallelTrackMark,
       .exists = [](const Model&, const Plan& plan) { return plan.cp > 1; }},
      // HSDP: the ranks that hold the same shard, one from each shard group.
      {.name = "shards",
       .differs_in = {Axis::kData},
       .report_key = "shards",
       .report_line = "all-reduce between shard groups",
       .track = "between shard groups",
       .exists =
           [](const Model&, const Plan& plan) {
             return plan.sharers() < plan.replicas_of_site() * plan.cp;
           },
       .part =
           [](const Plan& plan, const RankCoordinates& at) {
             return at[Axis::kData] % replicas_that_share(plan);
           }},
      // Hierarchical partitioning of ZeRO++ (hpZ): a group of neighboring ranks holds a second
      // sharded copy of the weights, so that it can all-gather them within the group.
      {.name = "secondary",
       .differs_in = {Axis::kData, Axis::kContext},
       .report_key = "secondary",
       .report_line = "weights gathered from neighbours",
       .track = "between neighbours",
       .exists = [](const Model&, const Plan& plan) { return plan.replicas.secondary_group > 0; },
       .part =
           [](const Plan& plan, const RankCoordinates& at) {
             return (at[Axis::kData] * plan.cp + at[Axis::kContext]) /
                    plan.replicas.secondary_group;
           }},
      {.name = "sites",
       .differs_in = {Axis::kSite},
       .report_key = "sites",
       .report_line = "exchange between sites",
       .track = "between sites",
       .exists =
           [](const Model&, const Plan& plan) {
             return plan.sites > 1 && plan.between_sites.pattern != BetweenSites::Pattern::kGossip;
           }},
      // Contrastive learning: the data-parallel replicas that exchange their embeddings for the
      // loss.
      {.name = "pairs",
       .differs_in = {Axis::kData},
       .report_key = "pairs",
       .report_line = "embeddings of other replicas",
       .track = "embeddings of other replicas",
       .exists =
           [](const Model& model, const Plan& plan) {
             return composition_of(model).compares_replicas && plan.replicas_of_site() > 1;
           }},
      // Two-level context parallelism: the neighboring ranks in a "context.heads" group split the
      // attention heads, and "context.ring" connects these groups in a ring.
      {.name = "context.heads",
       .differs_in = {Axis::kContext},
       .report_key = "context",
       .report_line = "context-parallel communication",
       .track = "context-parallel heads",
       .exists = has_two_levels,
       .part = [](const Plan& plan,
                  const RankCoordinates& at) { return at[Axis::kContext] / plan.head_ranks(); }},
      {.name = "context.ring",
       .differs_in = {Axis::kContext},
       .report_key = "context",
       .report_line = "context-parallel communication",
       .track = "context-parallel ring",
       .exists = has_two_levels,
       .part = [](const Plan& plan,
                  const RankCoordinates& at) { return at[Axis::kContext] % plan.head_ranks(); }},
      // Expert parallelism: the ranks among which a layer's experts are distributed.
      {.name = "experts",
       .differs_in = ranks_of_stage(),
       .report_key = "experts",
       .report_line = "expert-parallel communication",
       .track = std::string("expert") + kParallelTrackMark,
       .exists =
           [](const Model& model, const Plan& plan) {
             return has_expert_grid(model, plan) && ExpertGrid(plan).ranks > 1;
           },
       .part = on_grid<[](const ExpertGrid& grid, const ExpertGrid::Place& place) {
         return place.tensor + grid.tensor_ranks * place.copy;
       }>},
      // Expert tensor parallelism: the ranks that split each expert's matrices.
      {.name = "experts.tensor",
       .differs_in = ranks_of_stage(),
       .report_key = "experts",
       .report_line = "expert-parallel communication",
       .track = "within experts",
       .exists =
           [](const Model& model, const Plan& plan) {
             return has_expert_grid(model, plan) && ExpertGrid(plan).tensor_ranks > 1;
           },
       .part = on_grid<[](const ExpertGrid& grid, const ExpertGrid::Place& place) {
         return place.expert + grid.ranks * place.copy;
       }>},
      // Hierarchical dispatch divides an expert-parallel group into the ranks of one node ("near")
      // and the ranks with the same local index on all nodes ("far").
      {.name = "experts.near",
       .differs_in = ranks_of_stage(),
       .report_key = "experts",
       .report_line = "expert-parallel communication",
       .track = "expert-parallel on a node",
       .exists =
           [](const Model& model, const Plan& plan) {
             return travels_by_node(model, plan) && ExpertGrid(plan).near > 1;
           },
       .part = on_grid<[](const ExpertGrid& grid, const ExpertGrid::Place& place) {
         return place.tensor +
                grid.tensor_ranks * ((place.expert + grid.ranks * place.copy) / grid.near);
       }>},
      {.name = "experts.far",
       .differs_in = ranks_of_stage(),
       .report_key = "experts",
       .report_line = "expert-parallel communication",
       .track = "expert-parallel between nodes",
       .exists =
           [](const Model& model, const Plan& plan) {
             return travels_by_node(model, plan) && ExpertGrid(plan).near < ExpertGrid(plan).ranks;
           },
       .part = on_grid<[](const ExpertGrid& grid, const ExpertGrid::Place& place) {
         return place.tensor +
                grid.tensor_ranks * (place.expert % grid.near + grid.near * place.copy);
       }>},
      // Expert data parallelism: the ranks that train the same experts, within one ZeRO or FSDP
      // shard group.
      {.name = "experts.data",
       .differs_in = ranks_of_stage(),
       .report_key = "data",
       .report_line = kDataParallelLine,
       .track = "data-parallel experts",
       .exists =
           [](const Model& model, const Plan& plan) {
             return has_expert_grid(model, plan) && ExpertGrid(plan).sharers > 1;
           },
       .part = on_grid<[](const ExpertGrid& grid, const ExpertGrid::Place& place) {
         return place.tensor +
                grid.tensor_ranks * (place.expert + grid.ranks * (place.copy / grid.sharers));
       }>},
      // The ranks of all pipeline stages and replicas. They all-reduce their partial norms of the
      // experts' gradients.
      {.name = "experts.norm",
       .differs_in = {Axis::kPipeline, Axis::kData, Axis::kContext, Axis::kTensor},
       .report_key = "model",
       .report_line = kGradientNormLine,
       .track = "norm of experts",
       .exists = has_expert_grid},
  };
}

/// Calls visit(coordinates) for every rank that differs from `from` only along `axes`. The first
/// axis varies slowest.
template <typename Visit>
void for_all(const RankGrid& grid, std::span<const Axis> axes, RankCoordinates from, Visit visit) {
  for (const Axis axis : axes) from[axis] = 0;
  for (;;) {
    visit(from);
    auto axis = axes.rbegin();
    for (; axis != axes.rend() && ++from[*axis] >= grid.size(*axis); ++axis) from[*axis] = 0;
    if (axis == axes.rend()) return;
  }
}

std::vector<Axis> other_axes(const std::vector<Axis>& axes) {
  std::vector<Axis> others;
  for (std::size_t axis = 0; axis < kNumAxes; ++axis)
    if (std::ranges::find(axes, static_cast<Axis>(axis)) == axes.end())
      others.push_back(static_cast<Axis>(axis));
  return others;
}

}  // namespace

std::vector<GroupRow> groups_of(const Model& model, const Plan& plan,
                                std::span<const GroupRow> more) {
  static const std::vector<GroupRow> rows = table();
  std::vector<GroupRow> result;
  result.reserve(rows.size() + more.size());
  for (const std::span<const GroupRow> list : {std::span(rows), more})
    for (const GroupRow& row : list)
      if (result.size() < kNumFirstGroups || row.exists(model, plan)) result.push_back(row);
  return result;
}

Channel channel_of_group(std::size_t row) {
  static const std::size_t first = first_channels().size();
  return static_cast<Channel>(row < kNumFirstGroups ? row : row - kNumFirstGroups + first);
}

std::vector<Rank> members_of(const GroupRow& row, const Plan& plan, const RankCoordinates& at) {
  const RankGrid grid(plan);
  const std::int64_t part = row.part(plan, at);
  std::vector<Rank> ranks;
  for_all(grid, row.differs_in, at, [&](const RankCoordinates& member) {
    if (row.has(plan, member) && row.part(plan, member) == part)
      ranks.push_back(static_cast<Rank>(grid.rank(member)));
  });
  return ranks;
}

void place_groups(Job& job, const Model& model, const Plan& plan, std::span<const GroupRow> rows) {
  const RankGrid grid(plan);
  for (std::size_t i = 0; i < rows.size(); ++i) {
    const GroupRow& row = rows[i];
    if (!row.exists(model, plan)) continue;
    const Channel channel = channel_of_group(i);
    for_all(grid, other_axes(row.differs_in), {}, [&](const RankCoordinates& common) {
      std::vector<std::vector<Rank>> parts;
      for_all(grid, row.differs_in, common, [&](const RankCoordinates& member) {
        if (!row.has(plan, member)) return;
        const auto part = static_cast<std::size_t>(row.part(plan, member));
        if (part >= parts.size()) parts.resize(part + 1);
        parts[part].push_back(static_cast<Rank>(grid.rank(member)));
      });
      for (std::vector<Rank>& ranks : parts) {
        if (ranks.size() < 2) continue;
        for (const Rank rank : ranks)
          job.ranks[rank].at(channel) = static_cast<std::uint32_t>(job.groups.size());
        job.groups.push_back({.channel = channel, .ranks = std::move(ranks)});
      }
    });
  }
}

CollectiveOp GroupChannel::all_reduce(const std::vector<View>& views, std::int64_t elements,
                                      Dtype dtype) const {
  CollectiveOp op{.stream = stream,
                  .channel = channel,
                  .kind = CollectiveKind::kAllReduce,
                  .size = Bytes(elements * size_of(dtype)),
                  .dtype = dtype};
  for (const View& view : views) op.parts.push_back({.from = view, .to = view});
  return op;
}

bool leads_to_experts(std::string_view group) {
  return group == "experts" || group == "experts.near" || group == "experts.far";
}

GroupChannels::GroupChannels(ProgramBuilder& program, std::span<const GroupRow> rows,
                             Scope within_pass) {
  for (std::size_t i = 0; i < rows.size(); ++i) {
    const GroupRow& row = rows[i];
    if (i > 0 && i < kNumFirstGroups) continue;
    GroupChannel& group =
        channels_.emplace_back(GroupChannel{row.name, Channel::kTensor, Stream::kTensor});
    if (i > 0) {
      const Channel channel = channel_of_group(i);
      group.stream = program.stream({.name = row.name, .track = row.track});
      group.channel = program.channel({.name = row.name,
                                       .kind = ChannelKind::kGroup,
                                       .meets = channel,
                                       .report_key = row.report_key,
                                       .report_line = row.report_line,
                                       .joins_sites = row.differs_in == std::vector{Axis::kSite}});
      STEPCAST_CHECK(group.channel == channel, "groups are declared before other channels");
    }
    const Scope scope = leads_to_experts(row.name) ? within_pass : Scope::kStep;
    group.gathered = program.event(row.name + ".gathered", scope);
    group.reduced = program.event(row.name + ".reduced", scope);
  }
  channels_.push_back({"data", Channel::kData, Stream::kData});
}

const GroupChannel& GroupChannels::find(std::string_view name) const {
  const auto found = std::ranges::find(channels_, name, &GroupChannel::name);
  STEPCAST_CHECK(found != channels_.end(), "no group is called " + std::string(name));
  return *found;
}

}  // namespace stepcast

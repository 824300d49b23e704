#include "sim/lowering/replicas/sharded_weights.h"

#include <algorithm>
#include <array>
#include <utility>

namespace stepcast {
namespace {

std::string name_of_turn(std::size_t turn, std::size_t turns) {
  if (turns == 2) return turn == 0 ? "even" : "odd";
  return std::to_string(turn);
}

bool uses_second_copy(Pass pass, const WeightBuffers& weights) {
  return pass != Pass::kForward && weights.second != kNone;
}

/// Returns, by WeightId, whether a kernel of the graph writes the weight's gradient.
std::vector<bool> gradients_written(const OperatorGraph& graph) {
  std::vector<bool> written(graph.weights.size());
  for (const Operator& op : graph.operators)
    for (const auto* const calls : {&op.backward, &op.wgrad})
      for (const KernelCall& call : *calls)
        for (const OperandRef& ref : call.operands)
          if (ref.source == OperandRef::Source::kWeightGradient) written[ref.id] = true;
  return written;
}

}  // namespace

ShardedWeights::ShardedWeights(StageWriter& writer, const Step& step, const StageBuffers& buffers,
                               const GroupChannels& groups, StateOffload& host)
    : writer_(writer),
      step_(step),
      groups_(groups),
      shard_groups_(writer, step, groups),
      host_(host) {
  ProgramBuilder& program = writer.program();
  std::size_t graphs = 0;
  for (const ChunkBuffers& chunk : buffers.chunks()) graphs = std::max(graphs, chunk.graphs.size());
  const std::size_t at_once = std::min(step.gathers_ahead(), graphs) + 1;
  for (std::size_t i = 0; step.splits_parameters() && i < at_once; ++i)
    gathered_.push_back(
        program.event("weights.gathered." + name_of_turn(i, at_once), step.within_pass()));
  if (step.splits_gradients()) reduced_ = program.event("weights.reduced", Scope::kStep);
}

std::vector<const WeightBuffers*> ShardedWeights::weights_of(Graphs graphs) {
  std::vector<const WeightBuffers*> result;
  for (auto graph = graphs.rbegin(); graph != graphs.rend(); ++graph)
    for (const WeightBuffers& weights : graph->weights)
      if (weights.group().trained()) result.push_back(&weights);
  return result;
}

void ShardedWeights::write(Pass pass, const ChunkStep& step,
                           const std::vector<GraphInstance>& graphs) {
  const GraphInstance& graph = graphs[step.graph];
  const Graphs several = Graphs(graphs).subspan(step.graph, step.count);
  switch (step.kind) {
    case ChunkStep::Kind::kGraph:
      return;
    case ChunkStep::Kind::kGatherWeights:
      return gather(pass, graph);
    case ChunkStep::Kind::kWaitForWeights:
      return wait(pass, graph);
    case ChunkStep::Kind::kReleaseWeights:
      for (const WeightBuffers& weights : graph.weights)
        if (weights.gathered != kNone) writer_.free(weights.gathered);
      return;
    case ChunkStep::Kind::kTakeGradients:
      return take_gradients(graph);
    case ChunkStep::Kind::kReduceGradients:
      return reduce(several);
    case ChunkStep::Kind::kAddGradients:
      return add(several);
  }
}

/// Experts come from other ranks, after the dense weights: one event tells of both gathers.
void ShardedWeights::gather(Pass pass, const GraphInstance& graph) {
  if (graph.weights.empty()) return;
  const EventId gathered = gathered_[gathers_++ % gathered_.size()];
  std::vector<const WeightBuffers*> dense, experts;
  EventId fetched = kNone;
  for (const WeightBuffers& weights : graph.weights)
    if (weights.group().data.size > 1) {
      (weights.group().is_dense() ? dense : experts).push_back(&weights);
    } else if (weights.gathered != kNone) {  // This rank has all of them, on its host.
      writer_.alloc(weights.gathered);
      fetched = host_.fetch(weights.parameters, weights.gathered);
    }
  for (const auto* const some : {&dense, &experts}) {
    if (some->empty()) continue;
    CollectiveOp op = gather_of(pass, *some);
    const bool fetches = op.stream == Stream::kData && some->front()->shard != kNone;
    if (fetched != kNone) op.also_after = fetched;
    if (some == &experts && uses_second_copy(pass, *dense.front())) op.also_after = gathered;
    writer_.collective(std::move(op), gathered);
    for (const WeightBuffers* weights : *some)
      if (fetches) writer_.program().free(weights->shard, Stream::kData, {});
  }
}

CollectiveOp ShardedWeights::gather_of(Pass pass, const std::vector<const WeightBuffers*>& all) {
  const ParameterGroup& group = all.front()->group();
  const bool from_neighbours = uses_second_copy(pass, *all.front());
  const std::int64_t ranks = from_neighbours ? group.secondary.size : group.data.size;
  const bool rounds = step_.plan.replicas.quantized_weights;
  std::vector<CollectivePart> parts;
  Bytes size{0};
  // The second copy was made in the forward pass.
  EventId ready = from_neighbours ? writer_.computed() : kNone;
  for (const WeightBuffers* weights : all) {
    writer_.alloc(weights->gathered);
    const bool fetches = weights->shard != kNone && !from_neighbours;
    if (fetches) {
      writer_.alloc(weights->shard);
      ready = host_.fetch(weights->parameters, weights->shard);
      if (rounds) writer_.join(ready);
    }
    const BufferId held = from_neighbours ? weights->second
                          : fetches       ? weights->shard
                                          : weights->parameters;
    const Wire wire = rounds ? rounded(*weights, held, ranks) : Wire{held, weights->gathered};
    size += rounds ? Bytes(weights->count()) : gathered_size(*weights->placement, step_);
    for (const WeightRun& run : weights->placement->runs)
      parts.push_back({.from = WeightBuffers::part_in(wire.part, run, ranks),
                       .to = WeightBuffers::run_in(wire.all, run)});
  }
  return {
      .stream = from_neighbours ? groups_.find("secondary").stream : Stream::kData,
      .channel = from_neighbours ? groups_.find("secondary").channel : all.front()->data->channel,
      .kind = CollectiveKind::kAllGather,
      .size = size,
      .dtype = rounds ? Dtype::kFp8 : group.storage,
      .parts = std::move(parts),
      .after = ready};
}

/// One byte an element. The scales of blocks are left out, a sixty-fourth of that.
ShardedWeights::Wire ShardedWeights::rounded(const WeightBuffers& weights, BufferId held,
                                             std::int64_t ranks) {
  const std::string name = writer_.program().facts().buffers[weights.gathered].name;
  const auto take = [&](const char* what, std::int64_t elements) {
    return writer_.temporary(name + what, elements, Dtype::kFp8, BufferCategory::kCommunication);
  };
  const std::int64_t part = weights.count() / ranks;
  const Wire wire{.part = take(".rounded.part", part), .all = take(".rounded", weights.count())};
  writer_.compute(
      {.kernel = {.kind = KernelKind::kCopy, .dtype = step_.weight_dtype(), .dims = {part}},
       .operands = {{.view = writer_.program().whole(held), .access = Access::kRead},
                    {.view = writer_.program().whole(wire.part), .access = Access::kWrite}}});
  rounded_[weights.gathered] = wire;
  return wire;
}

void ShardedWeights::wait(Pass pass, const GraphInstance& graph) {
  if (graph.weights.empty()) return;
  writer_.join(gathered_[waits_++ % gathered_.size()]);
  for (const WeightBuffers& weights : graph.weights) {
    const auto found = rounded_.find(weights.gathered);
    if (found == rounded_.end()) continue;
    const auto [part, all] = found->second;
    rounded_.erase(found);
    writer_.compute({.kernel = {.kind = KernelKind::kCopy,
                                .dtype = step_.weight_dtype(),
                                .dims = {weights.count()}},
                     .operands = {{.view = writer_.program().whole(all), .access = Access::kRead},
                                  {.view = writer_.program().whole(weights.gathered),
                                   .access = Access::kWrite}}});
    writer_.free(part);
    writer_.free(all);
  }
  if (pass == Pass::kForward && step_.has_second_copy()) keep_second_copy(graph);
}

/// This rank's part of what came, for the backward pass.
void ShardedWeights::keep_second_copy(const GraphInstance& graph) {
  const std::int64_t ranks = step_.plan.replicas.secondary_group;
  Compute copy{.kernel = {.kind = KernelKind::kCopy, .dtype = step_.weight_dtype()}};
  for (const WeightBuffers& weights : graph.weights)
    for (const WeightRun& run : weights.placement->runs) {
      if (weights.second == kNone) break;
      View own = WeightBuffers::run_in(weights.gathered, run);
      own.own_part = groups_.find("secondary").channel;
      copy.kernel.dims[0] += run.count / ranks;
      copy.operands.push_back({.view = own, .access = Access::kRead});
      copy.operands.push_back(
          {.view = WeightBuffers::part_in(weights.second, run, ranks), .access = Access::kWrite});
    }
  writer_.compute(std::move(copy));
}

/// Zeroes what no kernel writes: the padding of the runs, and weights without a gradient.
void ShardedWeights::take_gradients(const GraphInstance& graph) {
  const std::vector<bool> written = gradients_written(graph.graph());
  for (const WeightBuffers* weights : weights_of({&graph, 1})) {
    writer_.alloc(weights->made);
    Compute zero{.kernel = {.kind = KernelKind::kCopy, .dtype = weights->group().computed}};
    const auto add = [&](std::int64_t offset, std::int64_t count) {
      zero.kernel.dims[0] += count;
      zero.operands.push_back({.view = {}, .access = Access::kRead});
      zero.operands.push_back(
          {.view = {.buffer = weights->made, .layout = Layout::dense(1, count, offset)},
           .access = Access::kWrite});
    };
    for (const WeightRun& run : weights->placement->runs)
      if (run.padding > 0) add(run.offset + run.count - run.padding, run.padding);
    for (WeightId id = 0; id < written.size(); ++id)
      if (const Weight& weight = graph.graph().weights[id];
          !written[id] && weights->group().holds(weight))
        add(weight.home == WeightHome::kWordEmbedding ? 0 : weights->placement->offsets[id],
            weight.shape.elements());
    if (!zero.operands.empty()) writer_.compute(std::move(zero));
  }
}

BufferId ShardedWeights::wire_of(const WeightBuffers& weights) {
  const Dtype dtype = weights.group().reduced;
  if (dtype == weights.group().computed) return weights.made;
  const BufferId wire =
      writer_.program().buffer("gradients.wire", Bytes(weights.count() * size_of(dtype)), dtype,
                               BufferCategory::kCommunication, Scope::kStep);
  writer_.alloc(wire);
  writer_.compute(
      {.kernel = {.kind = KernelKind::kCopy, .dtype = dtype, .dims = {weights.count()}},
       .operands = {{.view = writer_.program().whole(weights.made), .access = Access::kRead},
                    {.view = writer_.program().whole(wire), .access = Access::kWrite}}});
  writer_.free(weights.made);
  return wire;
}

void ShardedWeights::reduce(Graphs graphs) {
  writer_.set_origin(Phase::kGradientSync);
  wires_.clear();
  CollectiveOp dense{.stream = Stream::kData, .size = Bytes(0), .dtype = step_.reduced_dtype()};
  CollectiveOp experts = dense;
  struct Shards {
    std::vector<View> views;
    std::int64_t elements = 0;
  };
  std::array<Shards, 2> shards;  // of experts, of dense weights
  for (const WeightBuffers* weights : weights_of(graphs)) {
    const ParameterGroup& group = weights->group();
    const BufferId wire = wires_.emplace_back(wire_of(*weights));
    Shards& of_group = shards[group.is_dense() ? 1 : 0];
    of_group.elements += group.shard_of(weights->count());
    for (const WeightRun& run : weights->placement->runs) {
      const View whole = WeightBuffers::run_in(wire, run);
      const View& own = of_group.views.emplace_back(weights->shard_in(wire, run));
      if (group.data.size == 1) continue;
      CollectiveOp& op = group.is_dense() ? dense : experts;
      op.channel = weights->data->channel;
      op.kind = group.reduction;
      op.size += Bytes(run.count * size_of(op.dtype));
      op.parts.push_back(
          {.from = whole, .to = op.kind == CollectiveKind::kAllReduce ? whole : own});
    }
  }
  if (dense.parts.empty()) return;
  if (!experts.parts.empty()) writer_.collective(std::move(experts), reduced_);
  writer_.collective(std::move(dense), reduced_);
  summed_ = reduced_;
  for (const auto& [views, elements] : shards)
    if (!views.empty() && !step_.defers_all_reduce())
      summed_ = shard_groups_.add_up(views, elements, step_.reduced_dtype(), reduced_);
}

void ShardedWeights::add(Graphs graphs) {
  const std::vector<const WeightBuffers*> all = weights_of(graphs);
  if (all.empty()) return;
  writer_.set_origin(Phase::kGradientSync);
  if (step_.keeps_on_host(Offload::kGradients)) return add_on_host(all);
  writer_.join(summed_);
  const Dtype dtype = step_.reduced_dtype();
  const bool same_type = dtype == step_.sum_dtype();
  Compute add{.kernel = {.kind = same_type ? KernelKind::kAddGradient : KernelKind::kAccumulate,
                         .dtype = dtype}};
  for (std::size_t i = 0; i < all.size(); ++i)
    for (const WeightRun& run : all[i]->placement->runs) {
      const std::int64_t sharers = all[i]->group().data.size;
      add.kernel.dims[0] += run.count / sharers;
      add.operands.push_back({.view = all[i]->shard_in(wires_[i], run), .access = Access::kRead});
      add.operands.push_back({.view = WeightBuffers::part_in(all[i]->gradients, run, sharers),
                              .access = Access::kWrite,
                              .add = true});
    }
  writer_.compute(std::move(add));
  for (const BufferId wire : wires_) writer_.free(wire);
}

void ShardedWeights::add_on_host(const std::vector<const WeightBuffers*>& all) {
  std::vector<StateOffload::Reduced> parts;
  for (std::size_t i = 0; i < all.size(); ++i)
    for (const WeightRun& run : all[i]->placement->runs) {
      const std::int64_t sharers = all[i]->group().data.size;
      parts.push_back({.gradients = all[i]->shard_in(wires_[i], run),
                       .sum = WeightBuffers::part_in(all[i]->gradients, run, sharers),
                       .count = run.count / sharers});
    }
  host_.add_gradients(parts, wires_, summed_);
}

}  // namespace stepcast

#include "sim/lowering/graph_writer.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "sim/lowering/pipeline/pass_turns.h"
#include "sim/lowering/stage_buffers.h"

namespace stepcast {
namespace {

// Handles "fresh" weight gradients: buffers that a backward pass allocates and overwrites, instead
// of accumulating into a buffer that was zeroed at the start of the step.

/// Returns a vector, indexed by WeightId, that tells whether any kernel of the graph writes that
/// weight's gradient.
std::vector<bool> gradients_written(const OperatorGraph& graph) {
  std::vector<bool> written(graph.weights.size());
  for (const Operator& op : graph.operators)
    for (const auto* const calls : {&op.backward, &op.wgrad})
      for (const KernelCall& call : *calls)
        for (const OperandRef& ref : call.operands)
          if (ref.source == OperandRef::Source::kWeightGradient) written[ref.id] = true;
  return written;
}

/// Returns whether the backward pass of a microbatch with `role` allocates new weight-gradient
/// buffers and overwrites them, instead of accumulating into buffers that were zeroed at the start
/// of the step.
bool has_fresh_gradients(const Step& step, MicrobatchRole role) {
  if (step.splits_gradients()) return role.first || !step.defers_grad_sync();
  return step.has_transient_gradients();
}

/// Allocates the weight-gradient buffers that are first written by the backward pass of `graph` (a
/// layer, the embedding or the head). Zeroes the elements that no kernel writes: padding, and
/// weights without a gradient.
void allocate_gradients(StageWriter& writer, const GraphInstance& graph) {
  const std::vector<bool> written = gradients_written(graph.graph());
  for (const WeightBuffers* weights : graph.weights_that(&WeightBuffers::begins_gradient)) {
    const ParameterGroup& group = weights->group();
    if (!group.trained()) continue;
    const BufferId buffer = weights->made == kNone ? weights->gradients : weights->made;
    writer.alloc(buffer);
    const std::int64_t held = writer.program().whole(buffer).layout.elements();
    Compute zero{.kernel = {.kind = KernelKind::kCopy, .dtype = group.computed}};
    const auto add = [&](std::int64_t offset, std::int64_t count) {
      if (count == 0 || offset >= held) return;
      zero.kernel.dims[0] += count;
      zero.operands.push_back({.view = {}, .access = Access::kRead});
      zero.operands.push_back(
          {.view = {.buffer = buffer, .layout = Layout::dense(1, count, offset)},
           .access = Access::kWrite});
    };
    for (const WeightRun& run : weights->placement->runs)
      add(run.offset + run.count - run.padding, run.padding);
    for (WeightId id = 0; id < written.size(); ++id)
      if (const Weight& weight = graph.graph().weights[id]; !written[id] && group.holds(weight))
        add(weight.home == WeightHome::kWordEmbedding ? 0 : weights->placement->offsets[id],
            weight.shape.elements());
    if (!zero.operands.empty()) writer.compute(std::move(zero));
  }
}

/// Returns the CPU overhead of DTensor dispatch for one forward or backward call of an eager
/// operator, in units of kernel launches.
///
/// The value was measured with tiny tensors: a recomputed MoE layer of torchtitan 0.2.2 took 45 ms
/// with tensor parallelism and 18 ms without. The layer makes about 75 operator calls, so each took
/// 360 us longer, which equals 18 launches of 20 us.
std::uint32_t dtensor_launches(const Step& step) {
  constexpr std::uint32_t kLaunches = 18;
  return step.traits.dtensor && step.plan.tp > 1 && !step.traits.fused_norm ? kLaunches : 0;
}

}  // namespace

GraphWriter::GraphWriter(StageWriter& writer, const Step& step, const GroupChannels& groups,
                         const GraphInstance& instance, MicrobatchRole role)
    : writer_(writer),
      step_(step),
      groups_(groups),
      instance_(instance),
      overwrites_(has_fresh_gradients(step, role)) {}

/// Returns the index of the first GraphStep of this pass that a CUDA graph captures, or the number
/// of GraphSteps if nothing is captured. Only layers are captured, not the embedding or the head.
///
/// Dropless MoE experts have dynamic shapes and cannot be captured. The forward capture thus ends
/// at the operator where the CPU waits for the experts' token counts, and the backward capture
/// begins after that operator.
std::size_t GraphWriter::first_captured_step() const {
  const StepList& steps = instance_.entry->steps.of(pass_);
  if (!step_.traits.layer_graphs || instance_.layer < 0) return steps.size();
  std::size_t first = 0;
  for (std::size_t i = 0; pass_ != Pass::kForward && i < steps.size(); ++i)
    if (graph().operators[steps[i].op].waits_for_counts) first = i + 1;
  return first;
}

void GraphWriter::write(Pass pass, GradientHook hook) {
  pass_ = pass;
  hook_ = std::move(hook);
  const StepList& steps = instance_.entry->steps.of(pass);
  const std::size_t first_captured = first_captured_step();
  // To overlap MoE communication with compute, passes pause and interleave. The weight-gradient
  // pass may then start before this pass ends, so allocate its gradient buffers up front.
  if (step_.takes_turns()) allocate_once();
  std::vector<std::uint32_t> stops;
  if (step_.takes_turns()) stops = stops_before(instance_.entry->steps, pass);
  auto stop_before = [&, stopped = 0u](std::size_t i) mutable {
    for (; !stops.empty() && stopped < stops[i]; ++stopped) writer_.pause();
  };
  for (std::size_t i = 0; i < steps.size(); ++i) {
    if (i == first_captured) writer_.begin_capture(i > 0);
    stop_before(i);
    if (!steps[i].again || instance_.entry->group.alone()) write(steps[i]);
  }
  end_hooked_operator();
  allocate_once();
  stop_before(steps.size());
  writer_.end_capture();
}

void GraphWriter::write_again() {
  pass_ = Pass::kBackward;
  if (step_.traits.layer_graphs) writer_.begin_capture();
  for (const GraphStep& step : instance_.entry->steps.of(pass_))
    if (step.again) write(step);
  writer_.end_capture();
}

void GraphWriter::allocate_once() {
  if (overwrites_ && pass_ == Pass::kBackward && !std::exchange(allocated_, true))
    allocate_gradients(writer_, instance_);
}

void GraphWriter::end_hooked_operator() {
  if (hooked_) hook_(*std::exchange(hooked_, nullptr), true);
}

void GraphWriter::set_phase(const GraphStep& step) {
  const Phase backward_phase = step.again ? Phase::kRecompute : Phase::kBackward;
  const Phase phase = pass_ == Pass::kForward ? Phase::kForward : backward_phase;
  writer_.set_origin(phase, instance_.layer);
}

void GraphWriter::write(const GraphStep& step) {
  set_phase(step);
  again_ = step.again;
  const Operator& op = graph().operators[step.op];
  if (hooked_ != &op) end_hooked_operator();
  switch (step.kind) {
    case GraphStep::Kind::kKernels:
      if (op.waits_for_counts && step.work == Work::kForward) {
        writer_.wait_for_compute_on_host();
        writer_.host_work(HostTask::kCounts);
      }
      if (const std::uint32_t launches = op.calls - 1 + dtensor_launches(step_);
          launches > 0 && !writer_.is_capturing() && !kernels_of(op, step).empty())
        writer_.host_work(HostTask::kLaunch, launches);
      return launch(op, step.op, kernels_of(op, step));
    case GraphStep::Kind::kCollective:
      return exchange(step.exchange);
    case GraphStep::Kind::kWait:
      return writer_.join(groups_.find(step.exchange.over).done(step.exchange.kind));
    case GraphStep::Kind::kTake:
      if (!step_.without_allocations) writer_.alloc(buffer(step.slot));
      return;
    case GraphStep::Kind::kGiveBack:
      if (!step_.without_allocations) writer_.free(buffer(step.slot));
      return;
  }
}

std::vector<CollectivePart> GraphWriter::parts_of(const SlotExchange& exchange, Channel channel) {
  if (step_.without_operands) return {};
  std::vector<CollectivePart> parts = {
      writer_.whole_part(buffer(exchange.from), buffer(exchange.to))};
  const auto narrow = [&](View& view, const SlotExchange::Part& part) {
    if (part.count == 1) return;
    const std::int64_t count = view.layout.elements() / part.count;
    view.layout = Layout::dense(1, count, part.index * count);
    if (part.shifted) view.shifted_over = channel;
  };
  narrow(parts.front().from, exchange.from_part);
  narrow(parts.front().to, exchange.to_part);
  // Mark this gradient as written, so that later kernels accumulate into it instead of overwriting
  // it.
  if (exchange.to.gradient && exchange.to != exchange.from)
    gradients_written_.add(exchange.to.tensor,
                           exchange.to_part.shifted
                               ? parts.front().to.layout
                               : Layout::dense(1, graph().tensors[exchange.to.tensor].elements));
  if (exchange.more_to.tensor != kNoTensor)
    parts.push_back(writer_.whole_part(buffer(exchange.more_from), buffer(exchange.more_to)));
  return parts;
}

void GraphWriter::exchange(const SlotExchange& exchange) {
  const GroupChannel& group = groups_.find(exchange.over);
  const Tensor& whole = graph().tensors[exchange.whole().tensor];
  Bytes size = whole.size() / exchange.whole_part().count;
  // An all-to-all may receive more than it sends, so use the larger size.
  if (exchange.kind == CollectiveKind::kAllToAll)
    size = std::max(size, graph().tensors[exchange.to.tensor].size() / exchange.to_part.count);
  if (exchange.more_to.tensor != kNoTensor) size += graph().tensors[exchange.more_to.tensor].size();
  writer_.collective({.stream = group.stream,
                      .channel = group.channel,
                      .kind = exchange.kind,
                      .size = size,
                      .dtype = whole.dtype,
                      .parts = parts_of(exchange, group.channel),
                      .reduce = exchange.reduce,
                      .chained = exchange.chained,
                      .by_node = exchange.over == "experts.far" || exchange.over == "experts.near"},
                     group.done(exchange.kind));
}

void GraphWriter::launch(const Operator& op, std::uint32_t index,
                         std::span<const KernelCall> calls) {
  bool weights_written = false;
  for (const KernelCall& call : calls) {
    Compute compute{.kernel = call.kernel,
                    .arguments = call.arguments,
                    .mean_share = static_cast<float>(op.mean_share)};
    if (call.needs_index) compute.index_in = Channel::kTensor;
    if (!step_.without_operands) compute.operands.reserve(call.operands.size());
    const bool reads_operands = !step_.without_operands || !weights_written;
    for (std::size_t i = 0; reads_operands && i < call.operands.size(); ++i) {
      const OperandRef& ref = call.operands[i];
      if (ref.source == OperandRef::Source::kWeightGradient && !weights_written) {
        weights_written = true;
        allocate_once();
        if (has_temporary(index)) writer_.alloc(instance_.shared->weight_gradients[index]);
      }
      if (step_.without_operands) continue;
      compute.operands.push_back(operand(op, index, ref, signature_of(call.kernel.kind).slot(i)));
      if (ref.shifted) compute.operands.back().view.shifted_over = Channel::kTensor;
    }
    writer_.compute(std::move(compute), call.chained);
  }
  if (!weights_written) return;
  add_weight_gradients(op, index);
  if (hook_ && std::exchange(hooked_, &op) != &op) hook_(op, false);
}

void GraphWriter::add_weight_gradients(const Operator& op, std::uint32_t index) {
  if (!adds_gradients()) return;
  weights_written_.clear();
  const bool same_type = step_.gradient_dtype() == step_.shape.storage();
  Compute compute{.kernel = {.kind = same_type ? KernelKind::kAddGradient : KernelKind::kAccumulate,
                             .dtype = step_.shape.storage(),
                             .dims = {graph().parameters(op)}}};
  if (!step_.without_operands) compute.operands.reserve(2 * op.weights.size());
  for (const WeightId id : op.weights) {
    if (step_.without_operands) break;
    compute.operands.push_back({.view = weight_gradient(op, index, id), .access = Access::kRead});
    compute.operands.push_back({.view = weight_sum(id), .access = Access::kWrite, .add = true});
  }
  writer_.compute(std::move(compute));
  if (has_temporary(index)) writer_.free(instance_.shared->weight_gradients[index]);
}

}  // namespace stepcast

#include "sim/lowering/optimizer/optimizer_step.h"

#include <algorithm>
#include <string>
#include <utility>

#include "sim/base/error.h"
#include "sim/lowering/optimizer/one_bit_adam.h"
#include "sim/lowering/optimizer/updates.h"
#include "sim/lowering/replicas/deepspeed_buffers.h"
#include "sim/lowering/replicas/weight_pieces.h"
#include "sim/lowering/transforms/host_blocks.h"

namespace stepcast {

namespace {

/// Returns whether `piece` begins with a weight of a multi-token prediction layer. Those layers are
/// in the head's graph.
bool is_of_prediction_layer(const StageBuffers& buffers, const WeightPiece& piece) {
  const WeightPlacement* const placement = piece.weights->placement;
  for (const ChunkBuffers& chunk : buffers.chunks()) {
    if (chunk.output != kNone) continue;
    const GraphInstance& head = chunk.graphs.back();
    if (std::ranges::count(head.weights, placement, &WeightBuffers::placement) == 0) continue;
    const auto is_piece = [&](WeightId id) {
      return placement->group.holds(head.graph().weights[id]) &&
             placement->offsets[id] == piece.run->offset;
    };
    for (const Operator& op : head.graph().operators)
      if (op.in_prediction && std::ranges::any_of(op.weights, is_piece)) return true;
  }
  return false;
}

}  // namespace

bool sums_moments(const Step& step, bool compresses) {
  return compresses && step.plan.gradient_compression.method == "one_bit_adam";
}

OptimizerStep::OptimizerStep(StageWriter& writer, const Step& step, const StageBuffers& buffers,
                             const GroupChannels& groups, StateOffload& host, EventId gathered)
    : writer_(writer),
      step_(step),
      buffers_(buffers),
      groups_(groups),
      host_(host),
      gathered_(gathered),
      norm_reduced_(writer.program().event("norm.reduced", Scope::kStep)) {}

void OptimizerStep::write(bool compresses) {
  const bool has_weights = buffers_.parameters() > 0;
  clip();
  const bool is_one_bit = sums_moments(step_, compresses);
  if (has_weights && is_one_bit) write_one_bit_adam(writer_, step_, buffers_);
  Program& program = writer_.program().facts();
  const auto first_of_update = static_cast<BufferId>(program.buffers.size());
  if (has_weights && !is_one_bit) update();
  program.host_blocks = host_blocks_of(program, step_, buffers_);
  if (has_weights && step_.formats.paged_optimizer) page_moments(first_of_update);
  if (has_weights) gather_parameters();
  if (step_.has_transient_gradients())
    for (const WeightBuffers& weights : buffers_.weights()) writer_.free(weights.gradients);
  writer_.set_origin(Phase::kOther);
  writer_.host_work(HostTask::kStep);
}

/// Emits the computation of the global gradient norm, which the CPU reads to decide whether to
/// clip. With a sharded optimizer, a rank has only its shard of the reduced gradients, so the
/// partial norms are also all-reduced across replicas.
void OptimizerStep::clip() {
  if (!step_.traits.grad_norm_clip) return;
  writer_.set_origin(Phase::kOptimizer);
  if (buffers_.counts_gradients()) compute_norm(false);
  // Emit no all-reduce with optimizer post-validation, in which the update runs without waiting for
  // the global norm. The norm's reduction overlaps with the next step, and the rare rollback is not
  // modeled.
  if (step_.validates_later()) return;
  Stream last = Stream::kCompute;
  const BufferId norm = buffers_.gradient_norm();
  if (step_.plan.tp * step_.plan.pp > 1)
    reduce_norm(norm, last = Stream::kTensor, Channel::kModel, norm_reduced_);
  if (step_.shards_optimizer())
    reduce_norm(norm, last = Stream::kData, Channel::kData, norm_reduced_);
  if (step_.has_expert_grid()) {
    add_norm_of_experts();
    last = Stream::kCompute;
  }
  writer_.host_wait(last);
}

/// A gradient that is replicated on several ranks contributes to the norm only on the first of
/// those ranks, so that the all-reduce counts it once.
void OptimizerStep::compute_norm(bool of_experts) {
  Compute norm{.kernel = {.kind = KernelKind::kGradNorm, .dtype = step_.sum_dtype()}};
  const BufferId result = of_experts ? buffers_.expert_norm() : buffers_.gradient_norm();
  norm.operands.push_back({.view = flat_view(result, 1), .access = Access::kWrite});
  for (const WeightPiece& piece : weight_pieces(buffers_.weights())) {
    const ParameterGroup& group = piece.weights->group();
    if (group.is_dense() == of_experts) continue;
    norm.kernel.dims[0] += group.updated(piece.run->count);
    if (piece.weights->counted_elsewhere) continue;
    View view = own_gradients(piece);
    if (piece.run->whole) view.first_only = Channel::kTensor;
    // The norm of the expert gradients is all-reduced over all ranks. If several ranks hold copies
    // of a gradient, only the first includes it, so that it is counted once.
    if (of_experts && group.copies > group.data.size)
      view.first_only = groups_.find("shards").channel;
    else if (of_experts && group.copies > 1 && !group.shards_optimizer)
      view.first_only = piece.weights->data->channel;
    norm.operands.push_back({.view = view, .access = Access::kRead});
  }
  if (step_.keeps_on_host(Offload::kGradients))
    host_.norm(std::move(norm));
  else
    writer_.compute(std::move(norm));
}

/// Adds the experts' gradient norm to the global norm. All ranks reduce it in a separate
/// all-reduce, as Megatron-LM's chained optimizers do.
void OptimizerStep::add_norm_of_experts() {
  if (buffers_.has_experts()) compute_norm(true);
  const GroupChannel& all = groups_.find("experts.norm");
  reduce_norm(buffers_.expert_norm(), all.stream, all.channel, all.reduced);
  writer_.compute(
      {.kernel = {.kind = KernelKind::kAddGradient, .dtype = Dtype::kFp32, .dims = {1}},
       .operands = {{.view = flat_view(buffers_.expert_norm(), 1), .access = Access::kRead},
                    {.view = norm_of_all(), .access = Access::kWrite, .add = true}}});
}

void OptimizerStep::reduce_norm(BufferId norm, Stream stream, Channel channel, EventId done) {
  exchange_buffers(writer_, CollectiveKind::kAllReduce, stream, channel, norm, norm, done);
}

std::vector<UpdatedTensor> OptimizerStep::updated_tensors() const {
  const std::vector<WeightTensor>& table = writer_.program().facts().weights;
  std::vector<UpdatedTensor> tensors;
  std::int64_t state = 0;
  for (const WeightPiece& piece : weight_pieces(buffers_.weights())) {
    UpdatedTensor& tensor = tensors.emplace_back(
        UpdatedTensor{.parameters = own_parameters(piece),
                      .gradients = own_gradients(piece),
                      .count = piece.weights->group().updated(piece.run->count),
                      .state = state,
                      .whole = piece.run->whole,
                      .of_layer = piece.weights->of_layer,
                      .group = &piece.weights->group()});
    state += tensor.count;
    if (!tensor.group->updates_by_tensor()) continue;
    const auto found = std::ranges::find_if(table, [&](const WeightTensor& entry) {
      return entry.gradients == piece.weights->gradients && entry.offset == piece.run->offset;
    });
    STEPCAST_CHECK(found != table.end(), "a run of weights that is no tensor");
    tensor.tensor = &*found;
    tensor.of_layer = tensor.of_layer || is_of_prediction_layer(buffers_, piece);
  }
  return tensors;
}

void OptimizerStep::update() {
  writer_.set_origin(Phase::kOptimizer);
  if (step_.shards_by_tensor()) {
    // With optimizer offload, the copies to the host must follow the preceding kernels. After
    // host_work(), they can no longer wait for a completion event of those kernels, so make the CPU
    // wait for the kernels now.
    if (step_.keeps_on_host(Offload::kOptimizer)) writer_.wait_for_compute_on_host();
    writer_.host_work(HostTask::kShard,
                      static_cast<std::uint32_t>(buffers_.weight_tensors() * step_.sharers()));
  }
  const bool keeps_own_state = step_.optimizer.moments == 0;
  std::vector<UpdatedTensor> tensors = updated_tensors();
  if (step_.keeps_on_host(Offload::kOptimizer))
    return host_.update(std::move(tensors), [this](const auto& there) { return update_of(there); });
  if (step_.runs_under_deepspeed() || step_.runs_under_deepspeed_0())
    write_deepspeed_update_peak(writer_, step_, buffers_);
  const std::int64_t total = buffers_.updated();
  const BufferId widened = widen_gradients(tensors);
  if (keeps_own_state)
    write_own_update({.writer = writer_,
                      .step = step_,
                      .groups = groups_,
                      .state = buffers_.optimizer(),
                      .norm = norm_of_all(),
                      .tensors = std::move(tensors),
                      .total = total});
  else if (tensors.front().group->updates_by_tensor())
    update_tensors(writer_, groups_, buffers_.optimizer(), std::move(tensors), total);
  else
    update_elementwise(tensors);
  if (widened != kNone) writer_.free(widened);
}

/// The update visits the tensors in the same order in every step, and the driver evicts the pages
/// that were used least recently. So if any moments do not fit, all of them are paged in and out.
void OptimizerStep::page_moments(BufferId first_of_update) {
  Program& program = writer_.program().facts();
  Bytes moments{0};  // Other state, such as the error of gradient compression, is never paged.
  for (BufferId id = 0; id < program.buffers.size(); ++id)
    if (const Buffer& buffer = program.buffers[id];
        (id == buffers_.optimizer().moments || id >= first_of_update) &&
        buffer.category == BufferCategory::kOptimizerState && !buffer.on_host)
      moments += buffer.size;
  program.evictable = moments;
  if (!step_.pages_optimizer || moments == Bytes(0)) return;
  writer_.wait_for_compute_on_host();
  writer_.host_work(HostTask::kTransfer,
                    static_cast<std::uint32_t>((2 * moments.value() + 1023) / 1024));
}

/// Emits the update of an elementwise optimizer, such as Adam. Adam's foreach implementation holds
/// the square roots of all second moments at once, so a temporary buffer is allocated for them.
/// Under DeepSpeed, write_deepspeed_update_peak() already counts that memory.
void OptimizerStep::update_elementwise(const std::vector<UpdatedTensor>& tensors) {
  const bool foreach = step_.traits.foreach_optimizer &&
                       step_.optimizer.update == KernelKind::kAdam && !step_.runs_under_deepspeed();
  // Megatron-Core casts 16-bit gradients to fp32, unless its optimizer is precision-aware.
  const bool casts = step_.traits.megatron_core && size_of(step_.sum_dtype()) < 4 &&
                     !step_.formats.has_half_moments() && !step_.formats.master_remainders;
  const BufferId temporary =
      foreach || casts ? writer_.temporary("optimizer.temporary", buffers_.updated(),
                                           step_.moment_dtype(), BufferCategory::kWorkspace)
                       : kNone;
  Compute update = update_of(tensors);
  // The cost model assumes fp32 optimizer state for this kernel. With 16-bit state, scale down the
  // element count so that the modeled memory traffic is correct. Execution on real devices is
  // unaffected, because it takes the sizes from the operands.
  if (step_.formats.has_half_moments()) {
    const Kernel one{.kind = update.kernel.kind, .dtype = update.kernel.dtype, .dims = {1}};
    std::int64_t& count = update.kernel.dims[0];
    count = std::max<std::int64_t>(count * step_.update_bytes() / bytes_of(one).value(), 1);
  }
  writer_.compute(std::move(update));
  if (temporary != kNone) writer_.free(temporary);
}

/// Casts the gradients to fp32 for LAMB and Adafactor, which overwrite them with fp32 update
/// directions.
BufferId OptimizerStep::widen_gradients(std::vector<UpdatedTensor>& tensors) {
  const ParameterGroup& group = *tensors.front().group;
  const KernelKind update = group.optimizer->update;
  if (group.summed == Dtype::kFp32 ||
      (update != KernelKind::kLambDirection && update != KernelKind::kFactorDirection))
    return kNone;
  const BufferId widened = writer_.temporary("optimizer.fp32_gradients", buffers_.updated(),
                                             Dtype::kFp32, BufferCategory::kGradients);
  Compute copy{
      .kernel = {.kind = KernelKind::kCopy, .dtype = group.summed, .dims = {buffers_.updated()}}};
  for (UpdatedTensor& tensor : tensors) {
    copy.operands.push_back({.view = tensor.gradients, .access = Access::kRead});
    tensor.gradients = {.buffer = widened, .layout = Layout::dense(1, tensor.count, tensor.state)};
    copy.operands.push_back({.view = tensor.gradients, .access = Access::kWrite});
  }
  writer_.compute(std::move(copy));
  return widened;
}

/// Returns the global gradient norm, or an empty view if the update does not use it.
View OptimizerStep::norm_of_all() const {
  return step_.validates_later() ? View{} : flat_view(buffers_.gradient_norm(), 1);
}

/// Returns one fused optimizer kernel that updates all of `tensors`.
Compute OptimizerStep::update_of(const std::vector<UpdatedTensor>& tensors) const {
  const Kernel kernel{.kind = step_.optimizer.update,
                      .dtype = tensors.front().group->storage,
                      .dims = {buffers_.updated()}};
  return fused_update(kernel, step_.optimizer.moments, buffers_.optimizer(), norm_of_all(),
                      tensors);
}

void OptimizerStep::gather_parameters() {
  if (step_.splits_parameters() || step_.gathers_at_start()) return;
  const auto groups = by_data_group(buffers_.weights());
  // Megatron-Core chains an optimizer for the experts to that of the dense weights, and each of
  // them gathers all buckets.
  const std::size_t rounds =
      step_.traits.megatron_core && step_.plan.zero_stage == 1 && step_.experts.ranks > 1
          ? groups.size()
          : 1;
  for (std::size_t round = 0; round < rounds; ++round)
    for (const std::vector<WeightBuffers>& weights : groups)
      if (weights.front().group().shards_optimizer)
        writer_.collective(gather_of_updated(weights, step_),
                           event_of(weights.front(), CollectiveKind::kAllGather, gathered_));
}

}  // namespace stepcast

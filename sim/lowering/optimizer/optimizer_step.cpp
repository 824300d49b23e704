#include "sim/lowering/optimizer/optimizer_step.h"

#include <algorithm>
#include <string>
#include <utility>

#include "sim/base/error.h"
#include "sim/lowering/optimizer/one_bit_adam.h"
#include "sim/lowering/optimizer/updates.h"
#include "sim/lowering/replicas/weight_pieces.h"

namespace stepcast {

bool sums_moments(const Step& step, bool compresses) {
  return compresses && step.plan.gradient_compression.method == "one_bit_adam";
}

OptimizerStep::OptimizerStep(StageWriter& writer, const Step& step, const StageBuffers& buffers,
                             const GroupChannels& groups, StateOnHost& host, EventId gathered)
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
  if (has_weights && sums_moments(step_, compresses))
    write_one_bit_adam(writer_, step_, buffers_);
  else if (has_weights)
    update();
  if (has_weights) gather_parameters();
  writer_.set_origin(Phase::kOther);
  writer_.host_work(HostTask::kStep);
}

/// The norm over all parameters; the host reads it and decides whether to clip. Under ZeRO-1 a rank
/// has the sums of its share only, so the replicas add theirs.
void OptimizerStep::clip() {
  if (!step_.traits.grad_norm_clip) return;
  writer_.set_origin(Phase::kOptimizer);
  if (step_.keeps_on_host(Offload::kGradients))
    host_.norm(norm_of_gradients(false), step_.updated(buffers_.parameters()));
  else if (buffers_.counts_gradients())
    writer_.compute(norm_of_gradients(false));
  // The norm of all goes round beside the next step, and the optimizer is right nearly always.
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

/// What several ranks hold alike counts once.
Compute OptimizerStep::norm_of_gradients(bool of_experts) const {
  Compute norm{.kernel = {.kind = KernelKind::kGradNorm, .dtype = step_.sum_dtype()}};
  norm.operands.push_back(
      {.view = {.buffer = of_experts ? buffers_.expert_norm() : buffers_.gradient_norm(),
                .layout = Layout::dense(1, 1)},
       .access = Access::kWrite});
  for (const WeightPiece& piece : weight_pieces(buffers_.weights())) {
    if ((piece.weights->home == WeightHome::kExperts) != of_experts) continue;
    norm.kernel.dims[0] += step_.updated(piece.run->count, piece.weights->home);
    if (piece.weights->counted_elsewhere) continue;
    View view = own_gradients(piece, step_);
    if (piece.run->whole) view.first_only = Channel::kTensor;
    if (of_experts && !step_.shards_optimizer(WeightHome::kExperts) &&
        step_.copies(WeightHome::kExperts) > 1)
      view.first_only = piece.weights->over;
    norm.operands.push_back({.view = view, .access = Access::kRead});
  }
  return norm;
}

/// Each rank has a part of it, and all of them add up theirs: a reduction of its own, as the
/// optimizers that Megatron-LM chains have.
void OptimizerStep::add_norm_of_experts() {
  if (buffers_.has_experts()) writer_.compute(norm_of_gradients(true));
  const GroupChannel& all = groups_.find("experts.norm");
  reduce_norm(buffers_.expert_norm(), all.stream, all.channel, all.reduced);
  writer_.compute(
      {.kernel = {.kind = KernelKind::kAddGradient, .dtype = Dtype::kFp32, .dims = {1}},
       .operands = {{.view = {.buffer = buffers_.expert_norm(), .layout = Layout::dense(1, 1)},
                     .access = Access::kRead},
                    {.view = norm_of_all(), .access = Access::kWrite, .add = true}}});
}

void OptimizerStep::reduce_norm(BufferId norm, Stream stream, Channel channel, EventId done) {
  writer_.collective({.stream = stream,
                      .channel = channel,
                      .kind = CollectiveKind::kAllReduce,
                      .size = Bytes(size_of(Dtype::kFp32)),
                      .dtype = Dtype::kFp32,
                      .parts = {writer_.whole_part(norm, norm)}},
                     done);
  writer_.join(done);
}

std::vector<UpdatedTensor> OptimizerStep::updated_tensors() const {
  const std::vector<WeightTensor>& table = writer_.program().facts().weights;
  std::vector<UpdatedTensor> tensors;
  std::int64_t state = 0;
  for (const WeightPiece& piece : weight_pieces(buffers_.weights())) {
    UpdatedTensor& tensor = tensors.emplace_back(
        UpdatedTensor{.parameters = own_parameters(piece, step_),
                      .gradients = own_gradients(piece, step_),
                      .count = step_.updated(piece.run->count, piece.weights->home),
                      .state = state,
                      .whole = piece.run->whole,
                      .of_layer = piece.weights->of_layer});
    state += tensor.count;
    if (!updates_by_tensor(step_)) continue;
    const auto found = std::ranges::find_if(table, [&](const WeightTensor& entry) {
      return entry.gradients == piece.weights->gradients && entry.offset == piece.run->offset;
    });
    STEPCAST_CHECK(found != table.end(), "a run of weights that is no tensor");
    tensor.tensor = &*found;
  }
  return tensors;
}

void OptimizerStep::update() {
  writer_.set_origin(Phase::kOptimizer);
  if (step_.shards_by_tensor()) {
    // Copies to the host cannot wait for a kernel that was issued before the CPU's work.
    if (step_.keeps_on_host(Offload::kOptimizer)) writer_.wait_for_compute_on_host();
    writer_.host_work(HostTask::kShard,
                      static_cast<std::uint32_t>(buffers_.weight_tensors() * step_.sharers()));
  }
  const bool keeps_own_state = step_.optimizer.moments == 0;
  std::vector<UpdatedTensor> tensors = updated_tensors();
  if (step_.keeps_on_host(Offload::kOptimizer))
    return host_.update(std::move(tensors), [this](const auto& there) { return update_of(there); });
  const std::int64_t total = buffers_.updated();
  if (keeps_own_state)
    return write_own_update({.writer = writer_,
                             .step = step_,
                             .state = buffers_.optimizer(),
                             .norm = norm_of_all(),
                             .tensors = std::move(tensors),
                             .total = total});
  if (updates_by_tensor(step_))
    return update_tensors(writer_, step_, buffers_.optimizer(), tensors, total);
  writer_.compute(update_of(tensors));
}

/// Returns the norm of all gradients; nothing where the optimizer steps without knowing it.
View OptimizerStep::norm_of_all() const {
  if (buffers_.gradient_norm() == kNone || step_.validates_later()) return {};
  return {.buffer = buffers_.gradient_norm(), .layout = Layout::dense(1, 1)};
}

/// The optimizer's kernel for everything that this rank updates.
Compute OptimizerStep::update_of(const std::vector<UpdatedTensor>& tensors) const {
  const std::int64_t total = buffers_.updated();
  Compute update{
      .kernel = {.kind = step_.optimizer.update, .dtype = step_.weight_dtype(), .dims = {total}}};
  const auto operand = [&](const View& view, Access access) {
    update.operands.push_back({.view = view, .access = access});
  };
  const OptimizerBuffers& state = buffers_.optimizer();
  operand(norm_of_all(), Access::kRead);
  for (const UpdatedTensor& tensor : tensors) {
    const auto kept = [&](BufferId buffer, std::int64_t first) {
      if (buffer == kNone) return View{};
      return View{.buffer = buffer, .layout = Layout::dense(1, tensor.count, first)};
    };
    operand(tensor.parameters, Access::kReadWrite);
    operand(tensor.gradients, Access::kRead);
    for (std::int64_t moment = 0; moment < step_.optimizer.moments; ++moment)
      operand(kept(state.moments, moment * total + tensor.state), Access::kReadWrite);
    operand(kept(state.master, tensor.state), Access::kReadWrite);
  }
  return update;
}

void OptimizerStep::gather_parameters() {
  if (step_.splits_parameters() || step_.gathers_at_start()) return;
  for (const std::vector<WeightBuffers>& of_home : by_home(buffers_.weights()))
    if (step_.shards_optimizer(of_home.front().home)) gather(of_home);
}

void OptimizerStep::gather(const std::vector<WeightBuffers>& weights) {
  const ReplicaChannel replicas = replica_channel(weights, groups_, gathered_);
  Bytes size{0};
  for (const WeightBuffers& group : weights) size += gathered_size(*group.placement, step_);
  std::vector<CollectivePart> parts;
  for (const WeightPiece& piece : weight_pieces(weights))
    parts.push_back({.from = own_parameters(piece, step_),
                     .to = WeightBuffers::run_in(piece.weights->parameters, *piece.run)});
  writer_.collective({.stream = replicas.stream,
                      .channel = replicas.channel,
                      .kind = CollectiveKind::kAllGather,
                      .size = size,
                      .dtype = step_.weight_dtype(),
                      .parts = std::move(parts)},
                     replicas.gathered);
}

}  // namespace stepcast

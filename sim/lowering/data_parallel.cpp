#include "sim/lowering/data_parallel.h"

#include <algorithm>
#include <string>
#include <utility>

#include "sim/base/error.h"
#include "sim/lowering/compressed_sum.h"
#include "sim/lowering/one_bit_adam.h"
#include "sim/lowering/updates/updates.h"

namespace stepcast {
namespace {

std::int64_t count_of(const std::vector<WeightBuffers>& weights) {
  std::int64_t sum = 0;
  for (const WeightBuffers& group : weights) sum += group.count();
  return sum;
}

}  // namespace

DataParallel::DataParallel(StageWriter& writer, const Step& step, const StageBuffers& buffers,
                           const GroupChannels& groups, StateOnHost& host)
    : writer_(writer),
      step_(step),
      buffers_(buffers),
      groups_(groups),
      reduced_(writer.program().event("gradients.reduced", Scope::kStep)),
      embedding_reduced_(writer.program().event("embedding.reduced", Scope::kStep)),
      norm_reduced_(writer.program().event("norm.reduced", Scope::kStep)),
      partial_reduced_(writer.program().event("partial.reduced", Scope::kStep)),
      shard_groups_(writer, step, groups),
      host_(host) {}

std::vector<DataParallel::Piece> DataParallel::pieces_of(
    const std::vector<WeightBuffers>& weights) {
  std::vector<Piece> pieces;
  for (const WeightBuffers& group : weights)
    for (const WeightRun& run : group.placement->runs) pieces.push_back({&group, &run});
  return pieces;
}

View DataParallel::own_part(BufferId buffer, const Piece& piece, bool is_split) const {
  if (is_split)
    return WeightBuffers::part_in(buffer, *piece.run, step_.sharers(piece.weights->home));
  View view = WeightBuffers::run_in(buffer, *piece.run);
  if (step_.shards_optimizer(piece.weights->home)) view.own_part = piece.weights->over;
  return view;
}
View DataParallel::own_parameters(const Piece& piece) const {
  return own_part(piece.weights->parameters, piece, step_.splits_parameters());
}
View DataParallel::own_gradients(const Piece& piece) const {
  return own_part(piece.weights->gradients, piece, step_.splits_gradients());
}

std::vector<std::vector<WeightBuffers>> DataParallel::by_home(
    const std::vector<WeightBuffers>& weights) {
  std::vector<std::vector<WeightBuffers>> result;
  for (const bool experts : {false, true}) {
    std::vector<WeightBuffers> of_home;
    std::ranges::copy_if(weights, std::back_inserter(of_home), [&](const WeightBuffers& group) {
      return (group.home == WeightHome::kExperts) == experts;
    });
    if (!of_home.empty()) result.push_back(std::move(of_home));
  }
  return result;
}

DataParallel::Exchange DataParallel::exchange_of(const std::vector<WeightBuffers>& weights) const {
  if (weights.front().home != WeightHome::kExperts)
    return {.reduced = reduced_, .gathered = reduced_};
  const GroupChannel& group = groups_.find("experts.data");
  return {.home = WeightHome::kExperts,
          .stream = group.stream,
          .channel = group.channel,
          .reduced = group.reduced,
          .gathered = group.gathered};
}

void DataParallel::gradients_ready(const GraphInstance& instance, bool several_buckets) {
  for (const WeightBuffers& weights : buffers_.completed_by(instance))
    (weights.home == WeightHome::kExperts ? expert_bucket_ : bucket_).push_back(weights);
  for (std::vector<WeightBuffers>* const bucket : {&bucket_, &expert_bucket_})
    if (several_buckets && step_.fills_bucket(count_of(*bucket))) reduce_bucket(*bucket);
}

void DataParallel::end_of_chunk() {
  reduce_bucket(bucket_);
  reduce_bucket(expert_bucket_);
}

void DataParallel::reduce_bucket(std::vector<WeightBuffers>& bucket) {
  const std::vector<WeightBuffers> weights = std::exchange(bucket, {});
  if (!weights.empty() && step_.copies(weights.front().home) > 1) reduce(weights);
}

/// All-reduced where they lie. ZeRO-1 needs its share of the sum only (Rajbhandari et al. 2020,
/// section 7.2): every run is scattered by itself, so that the share of a weight does not depend on
/// the bucket.
std::vector<CollectivePart> DataParallel::gradient_parts(
    const std::vector<WeightBuffers>& weights) const {
  std::vector<CollectivePart> parts;
  for (const Piece& piece : pieces_of(weights))
    parts.push_back({.from = WeightBuffers::run_in(piece.weights->gradients, *piece.run),
                     .to = own_gradients(piece)});
  return parts;
}

std::vector<CollectivePart> DataParallel::wire_parts(
    BufferId wire, const std::vector<WeightBuffers>& weights) const {
  std::vector<CollectivePart> parts = gradient_parts(weights);
  std::int64_t offset = 0;
  for (CollectivePart& part : parts)
    for (View* view : {&part.from, &part.to}) {
      view->buffer = wire;
      view->layout.offset = offset;
      if (view == &part.to) offset += view->layout.columns;
    }
  return parts;
}

void DataParallel::reduce(const std::vector<WeightBuffers>& weights) {
  writer_.set_origin(Phase::kGradientSync);
  const std::int64_t elements = count_of(weights);
  const Dtype dtype = step_.reduced_dtype();
  const bool casts = dtype != step_.gradient_dtype();
  std::vector<CollectivePart> parts =
      casts ? wire_parts(cast_to_wire(weights, elements), weights) : gradient_parts(weights);
  const Exchange exchange = exchange_of(weights);
  const CollectiveKind kind = step_.grad_reduction(exchange.home);
  std::vector<View> own;
  for (CollectivePart& part : parts) {
    own.push_back(part.to);
    if (kind == CollectiveKind::kAllReduce) part.to = part.from;
  }
  writer_.collective({.stream = exchange.stream,
                      .channel = exchange.channel,
                      .kind = kind,
                      .size = Bytes(elements * size_of(dtype)),
                      .dtype = dtype,
                      .parts = std::move(parts)},
                     exchange.reduced);
  const EventId summed = exchange.home == WeightHome::kExperts
                             ? exchange.reduced
                             : shard_groups_.add_up(own, exchange.reduced);
  if (std::ranges::find(summed_, summed) == summed_.end()) summed_.push_back(summed);
}

BufferId DataParallel::cast_to_wire(const std::vector<WeightBuffers>& weights,
                                    std::int64_t elements) {
  const Dtype dtype = step_.reduced_dtype();
  const BufferId wire = writer_.program().buffer("gradient_bucket" + std::to_string(casts_.size()),
                                                 Bytes(elements * size_of(dtype)), dtype,
                                                 BufferCategory::kCommunication, Scope::kStep);
  writer_.alloc(wire);
  Compute cast{.kernel = {.kind = KernelKind::kCopy, .dtype = dtype, .dims = {elements}}};
  const std::vector<CollectivePart> sums = gradient_parts(weights),
                                    copies = wire_parts(wire, weights);
  for (std::size_t i = 0; i < sums.size(); ++i) {
    cast.operands.push_back({.view = sums[i].from, .access = Access::kRead});
    cast.operands.push_back({.view = copies[i].from, .access = Access::kWrite});
  }
  writer_.compute(std::move(cast));
  casts_.push_back({.wire = wire,
                    .gradients = weights,
                    .updated = step_.updated(elements, weights.front().home)});
  return wire;
}

void DataParallel::cast_back(const Cast& cast) {
  Compute copy{.kernel = {.kind = KernelKind::kCopy,
                          .dtype = step_.reduced_dtype(),
                          .dims = {cast.updated}}};
  const std::vector<CollectivePart> sums = gradient_parts(cast.gradients),
                                    copies = wire_parts(cast.wire, cast.gradients);
  for (std::size_t i = 0; i < sums.size(); ++i) {
    copy.operands.push_back({.view = copies[i].to, .access = Access::kRead});
    copy.operands.push_back({.view = sums[i].to, .access = Access::kWrite});
  }
  writer_.compute(std::move(copy));
  writer_.free(cast.wire);
}

DataParallel::UpdateBlocks DataParallel::write_update_blocks() {
  if (step_.plan.sites > 1 && step_.plan.between_sites.touches_gradients()) {
    UpdateBlocks apart{.sum = writer_.begin_block("sum gradients", gradients_made())};
    sum_gradients(false);
    apart.summed = writer_.end_block();
    apart.updates = {writer_.begin_block("update", apart.summed)};
    step_optimizer(false);
    writer_.end_block();
    return apart;
  }
  const GradientCompression& compression = step_.plan.gradient_compression;
  if (!compression.is_used() || compression.from_step < 2)
    return {.updates = {write_update_block(compression.is_used())}};
  const BlockId plain = write_update_block(false);
  summed_.clear();
  casts_.clear();
  const BlockId compressed = write_update_block(true);
  std::vector<Block>& blocks = writer_.program().facts().blocks;
  blocks[compressed].first = static_cast<std::uint32_t>(compression.from_step);
  blocks[plain].last = blocks[compressed].first - 1;
  return {.updates = {plain, compressed}};
}

BlockId DataParallel::write_update_block(bool compresses) {
  const BlockId block = writer_.begin_block("update", gradients_made());
  sum_gradients(compresses);
  step_optimizer(compresses);
  writer_.end_block();
  return block;
}

std::vector<EventId> DataParallel::gradients_made() const {
  if (buffers_.parameters() == 0) return {};  // A stage may hold nothing.
  return {writer_.computed()};
}

void DataParallel::sum_gradients(bool compresses) {
  const bool has_weights = buffers_.parameters() > 0;
  if (has_weights && compresses) {
    if (!sums_moments(compresses)) write_compressed_sum(writer_, step_, buffers_);
  } else if (has_weights && !step_.buckets_overlap() && !step_.splits_gradients()) {
    for (std::vector<WeightBuffers>& weights : by_home(buffers_.weights())) reduce_bucket(weights);
  }
  finish_reduction();
  reduce_partial_gradients();
  reduce_tied_embedding();
  reduce_copies();
}

void DataParallel::step_optimizer(bool compresses) {
  const bool has_weights = buffers_.parameters() > 0;
  clip();
  if (has_weights && sums_moments(compresses))
    write_one_bit_adam(writer_, step_, buffers_);
  else if (has_weights)
    update();
  if (has_weights) gather_parameters();
  writer_.set_origin(Phase::kOther);
  writer_.host_work(HostTask::kStep);
}

void DataParallel::finish_reduction() {
  if (summed_.empty()) return;
  writer_.set_origin(Phase::kGradientSync);
  for (const EventId summed : summed_) writer_.join(summed);
  for (const Cast& cast : casts_) cast_back(cast);
}

/// With a split sequence each tensor-parallel rank has seen its own tokens only where weights are
/// held whole (norms, positions): Megatron-LM's all-reduce of layer-norm gradients.
void DataParallel::reduce_partial_gradients() {
  const Dtype dtype = step_.sum_dtype();
  std::vector<CollectivePart> parts;
  std::int64_t elements = 0;
  for (const Piece& piece : pieces_of(buffers_.weights())) {
    if (!piece.run->partial) continue;
    const View view = step_.splits_gradients()
                          ? own_gradients(piece)
                          : WeightBuffers::run_in(piece.weights->gradients, *piece.run);
    parts.push_back({.from = view, .to = view});
    elements += view.layout.columns;
  }
  if (parts.empty()) return;
  writer_.set_origin(Phase::kGradientSync);
  writer_.collective({.stream = Stream::kTensor,
                      .channel = Channel::kTensor,
                      .kind = CollectiveKind::kAllReduce,
                      .size = Bytes(elements * size_of(dtype)),
                      .dtype = dtype,
                      .parts = std::move(parts)},
                     partial_reduced_);
  writer_.join(partial_reduced_);
}

void DataParallel::reduce_tied_embedding() {
  const WeightBuffers* const words = buffers_.word_embedding_to_reduce();
  if (!words) return;
  writer_.set_origin(Phase::kGradientSync);
  writer_.collective({.stream = Stream::kEmbedding,
                      .channel = Channel::kEmbedding,
                      .kind = CollectiveKind::kAllReduce,
                      .size = writer_.program().size_of(words->gradients),
                      .dtype = step_.sum_dtype(),
                      .parts = {writer_.whole_part(words->gradients, words->gradients)}},
                     embedding_reduced_);
  writer_.join(embedding_reduced_);
}

/// Where the model lies on the stages twice, each copy has seen half of the microbatches. Both
/// stages hold the same weights in the same order.
void DataParallel::reduce_copies() {
  if (step_.schedule.copies == 1) return;
  const GroupChannel& copies = groups_.find("copies");
  const Dtype dtype = step_.sum_dtype();
  std::vector<CollectivePart> parts;
  std::int64_t elements = 0;
  for (const Piece& piece : pieces_of(buffers_.weights())) {
    const View view = step_.splits_gradients()
                          ? own_gradients(piece)
                          : WeightBuffers::run_in(piece.weights->gradients, *piece.run);
    parts.push_back({.from = view, .to = view});
    elements += view.layout.columns;
  }
  writer_.set_origin(Phase::kGradientSync);
  writer_.collective({.stream = copies.stream,
                      .channel = copies.channel,
                      .kind = CollectiveKind::kAllReduce,
                      .size = Bytes(elements * size_of(dtype)),
                      .dtype = dtype,
                      .parts = std::move(parts)},
                     copies.reduced);
  writer_.join(copies.reduced);
}

/// The norm over all parameters; the host reads it and decides whether to clip. Under ZeRO-1 a rank
/// has the sums of its share only, so the replicas add theirs.
void DataParallel::clip() {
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
Compute DataParallel::norm_of_gradients(bool of_experts) const {
  Compute norm{.kernel = {.kind = KernelKind::kGradNorm, .dtype = step_.sum_dtype()}};
  norm.operands.push_back(
      {.view = {.buffer = of_experts ? buffers_.expert_norm() : buffers_.gradient_norm(),
                .layout = Layout::dense(1, 1)},
       .access = Access::kWrite});
  for (const Piece& piece : pieces_of(buffers_.weights())) {
    if ((piece.weights->home == WeightHome::kExperts) != of_experts) continue;
    norm.kernel.dims[0] += step_.updated(piece.run->count, piece.weights->home);
    if (piece.weights->counted_elsewhere) continue;
    View view = own_gradients(piece);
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
void DataParallel::add_norm_of_experts() {
  if (buffers_.has_experts()) writer_.compute(norm_of_gradients(true));
  const GroupChannel& all = groups_.find("experts.norm");
  reduce_norm(buffers_.expert_norm(), all.stream, all.channel, all.reduced);
  writer_.compute(
      {.kernel = {.kind = KernelKind::kAddGradient, .dtype = Dtype::kFp32, .dims = {1}},
       .operands = {{.view = {.buffer = buffers_.expert_norm(), .layout = Layout::dense(1, 1)},
                     .access = Access::kRead},
                    {.view = norm_of_all(), .access = Access::kWrite, .add = true}}});
}

void DataParallel::reduce_norm(BufferId norm, Stream stream, Channel channel, EventId done) {
  writer_.collective({.stream = stream,
                      .channel = channel,
                      .kind = CollectiveKind::kAllReduce,
                      .size = Bytes(size_of(Dtype::kFp32)),
                      .dtype = Dtype::kFp32,
                      .parts = {writer_.whole_part(norm, norm)}},
                     done);
  writer_.join(done);
}

std::vector<UpdatedTensor> DataParallel::updated_tensors() const {
  const std::vector<WeightTensor>& table = writer_.program().facts().weights;
  std::vector<UpdatedTensor> tensors;
  std::int64_t state = 0;
  for (const Piece& piece : pieces_of(buffers_.weights())) {
    UpdatedTensor& tensor = tensors.emplace_back(
        UpdatedTensor{.parameters = own_parameters(piece),
                      .gradients = own_gradients(piece),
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

void DataParallel::update() {
  writer_.set_origin(Phase::kOptimizer);
  if (step_.shards_by_tensor())
    writer_.host_work(HostTask::kShard,
                      static_cast<std::uint32_t>(buffers_.weight_tensors() * step_.sharers()));
  const bool keeps_own_state = step_.optimizer.moments == 0;
  if (step_.keeps_on_host(Offload::kOptimizer) && keeps_own_state)
    throw Error(ErrorKind::kUnsupported,
                "plan.offload is not expressed for training.optimizer = \"" +
                    std::string(step_.optimizer.name) +
                    "\", which keeps little; leave it out, or use \"adam\"");
  if (keeps_own_state && updates_by_tensor(step_) && step_.model.experts.are_used())
    throw Error(ErrorKind::kUnsupported,
                "training.optimizer = \"" + std::string(step_.optimizer.name) +
                    "\" works on whole matrices, which is not expressed for experts; use "
                    "\"adam\"");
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
View DataParallel::norm_of_all() const {
  if (buffers_.gradient_norm() == kNone || step_.validates_later()) return {};
  return {.buffer = buffers_.gradient_norm(), .layout = Layout::dense(1, 1)};
}

/// The optimizer's kernel for everything that this rank updates.
Compute DataParallel::update_of(const std::vector<UpdatedTensor>& tensors) const {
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

void DataParallel::gather_parameters() {
  if (step_.splits_parameters() || step_.gathers_at_start()) return;
  for (const std::vector<WeightBuffers>& of_home : by_home(buffers_.weights()))
    if (step_.shards_optimizer(of_home.front().home)) gather(of_home);
}

void DataParallel::gather(const std::vector<WeightBuffers>& weights) {
  const Exchange exchange = exchange_of(weights);
  Bytes size{0};
  for (const WeightBuffers& group : weights) size += gathered_size(*group.placement, step_);
  std::vector<CollectivePart> parts;
  for (const Piece& piece : pieces_of(weights))
    parts.push_back({.from = own_parameters(piece),
                     .to = WeightBuffers::run_in(piece.weights->parameters, *piece.run)});
  writer_.collective({.stream = exchange.stream,
                      .channel = exchange.channel,
                      .kind = CollectiveKind::kAllGather,
                      .size = size,
                      .dtype = step_.weight_dtype(),
                      .parts = std::move(parts)},
                     exchange.gathered);
}

}  // namespace stepcast

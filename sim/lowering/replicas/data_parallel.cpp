#include "sim/lowering/replicas/data_parallel.h"

#include <algorithm>
#include <string>
#include <utility>

#include "sim/lowering/replicas/compressed_sum.h"

namespace stepcast {

DataParallel::DataParallel(StageWriter& writer, const Step& step, const StageBuffers& buffers,
                           const GroupChannels& groups, StateOffload& host)
    : writer_(writer),
      step_(step),
      buffers_(buffers),
      groups_(groups),
      reduced_(writer.program().event("gradients.reduced", Scope::kStep)),
      embedding_reduced_(writer.program().event("embedding.reduced", Scope::kStep)),
      optimizer_(writer, step, buffers, groups, host, reduced_),
      partial_reduced_(writer.program().event("partial.reduced", Scope::kStep)) {}

void DataParallel::gradients_ready(const GraphInstance& instance, bool several_buckets) {
  for (const WeightBuffers& weights : buffers_.completed_by(instance))
    (weights.group().is_dense() ? bucket_ : expert_bucket_).push_back(weights);
  for (std::vector<WeightBuffers>* const bucket : {&bucket_, &expert_bucket_})
    if (several_buckets && step_.fills_bucket(count_of(*bucket))) reduce_bucket(*bucket);
}

void DataParallel::end_of_chunk() {
  reduce_bucket(bucket_);
  reduce_bucket(expert_bucket_);
}

void DataParallel::reduce_bucket(std::vector<WeightBuffers>& bucket) {
  const std::vector<WeightBuffers> weights = std::exchange(bucket, {});
  if (!weights.empty() && weights.front().group().copies > 1) reduce(weights);
}

/// Returns the input and output views of an in-place gradient reduction. With ZeRO-1, the output is
/// only this rank's shard of the sum (Rajbhandari et al. 2020, section 7.2). Each contiguous range
/// of weights is reduce-scattered separately, so that the shard boundaries do not depend on the
/// bucket size.
std::vector<CollectivePart> DataParallel::gradient_parts(
    const std::vector<WeightBuffers>& weights) const {
  std::vector<CollectivePart> parts;
  for (const WeightPiece& piece : weight_pieces(weights))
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
  const ParameterGroup& group = weights.front().group();
  std::vector<CollectivePart> parts = group.reduced != group.computed
                                          ? wire_parts(cast_to_wire(weights, elements), weights)
                                          : gradient_parts(weights);
  std::vector<View> own;
  for (CollectivePart& part : parts) {
    own.push_back(part.to);
    if (group.reduction == CollectiveKind::kAllReduce) part.to = part.from;
  }
  EventId reduced = kNone;
  if (group.data.size > 1) {
    reduced = event_of(weights.front(), group.reduction, reduced_);
    writer_.collective({.stream = weights.front().data->stream,
                        .channel = weights.front().data->channel,
                        .kind = group.reduction,
                        .size = Bytes(elements * size_of(group.reduced)),
                        .dtype = group.reduced,
                        .parts = std::move(parts)},
                       reduced);
  }
  await(reduce_across_groups(writer_, step_, groups_, own, group.updated(elements), group.reduced,
                             reduced));
}

void DataParallel::shards_ready(std::span<const GraphInstance> graphs) {
  std::vector<View> shards;
  std::int64_t elements = 0;
  for (const GraphInstance& graph : graphs) {
    std::vector<WeightBuffers> completed = buffers_.completed_by(graph);
    std::erase_if(completed, [](const WeightBuffers& weights) { return !weights.reduces; });
    for (const WeightBuffers& weights : graph.head_weights)
      if (weights.group().trained()) completed.push_back(weights);
    for (const WeightPiece& piece : weight_pieces(completed))
      elements += shards.emplace_back(own_gradients(piece)).layout.elements();
  }
  if (!shards.empty())
    await(
        reduce_across_groups(writer_, step_, groups_, shards, elements, step_.sum_dtype(), kNone));
}

void DataParallel::await(EventId summed) {
  if (std::ranges::find(summed_, summed) == summed_.end()) summed_.push_back(summed);
}

BufferId DataParallel::cast_to_wire(const std::vector<WeightBuffers>& weights,
                                    std::int64_t elements) {
  const Dtype dtype = weights.front().group().reduced;
  const BufferId wire = writer_.temporary("gradient_bucket" + std::to_string(casts_.size()),
                                          elements, dtype, BufferCategory::kCommunication);
  Compute cast{.kernel = {.kind = KernelKind::kCopy, .dtype = dtype, .dims = {elements}}};
  const std::vector<CollectivePart> sums = gradient_parts(weights),
                                    copies = wire_parts(wire, weights);
  for (std::size_t i = 0; i < sums.size(); ++i) {
    cast.operands.push_back({.view = sums[i].from, .access = Access::kRead});
    cast.operands.push_back({.view = copies[i].from, .access = Access::kWrite});
  }
  writer_.compute(std::move(cast));
  casts_.push_back(
      {.wire = wire, .gradients = weights, .updated = weights.front().group().updated(elements)});
  return wire;
}

void DataParallel::cast_back(const Cast& cast) {
  Compute copy{.kernel = {.kind = KernelKind::kCopy,
                          .dtype = cast.gradients.front().group().reduced,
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
    optimizer_.write(false);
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
  optimizer_.write(compresses);
  // Make the host wait for the kernels of the optimizer step without gradient compression. The
  // variant with compression comes next in the program and may begin with a collective, which must
  // be ordered after those kernels.
  if (!compresses && step_.plan.gradient_compression.is_used()) writer_.host_wait(Stream::kCompute);
  writer_.end_block();
  return block;
}

std::vector<EventId> DataParallel::gradients_made() const {
  if (buffers_.parameters() == 0) return {};  // A stage may have no trainable weights.
  return {writer_.computed()};
}

void DataParallel::sum_gradients(bool compresses) {
  if (compresses || (!step_.buckets_overlap() && !step_.splits_gradients()))
    for (std::vector<WeightBuffers>& weights : by_data_group(buffers_.weights())) {
      if (!compresses || !weights.front().group().is_dense())
        reduce_bucket(weights);
      else if (!sums_moments(step_, compresses))
        write_compressed_sum(writer_, step_, weights);
    }
  finish_reduction();
  reduce_partial_gradients();
  reduce_tied_embedding();
  reduce_copies();
}

void DataParallel::finish_reduction() {
  if (summed_.empty()) return;
  writer_.set_origin(Phase::kGradientSync);
  for (const EventId summed : summed_) writer_.join(summed);
  for (const Cast& cast : casts_) cast_back(cast);
}

/// All-reduces the gradients of weights that tensor-parallel ranks replicate (norms, position
/// embeddings), as Megatron-LM does. With sequence parallelism, each rank has computed them from
/// only its own tokens.
void DataParallel::reduce_partial_gradients() {
  for (const std::vector<WeightBuffers>& weights : by_data_group(buffers_.weights())) {
    std::vector<WeightPiece> pieces = weight_pieces(weights);
    std::erase_if(pieces, [](const WeightPiece& piece) { return !piece.run->partial; });
    if (pieces.empty()) continue;
    const GroupChannel& tensor = groups_.find(weights.front().group().tensor.name);
    sum_in_place(pieces, tensor, partial_reduced_, /*only_shards=*/false);
  }
}

void DataParallel::reduce_tied_embedding() {
  const WeightBuffers* const words = buffers_.word_embedding_to_reduce();
  if (!words) return;
  writer_.set_origin(Phase::kGradientSync);
  exchange_buffers(writer_, CollectiveKind::kAllReduce, Stream::kEmbedding, Channel::kEmbedding,
                   words->gradients, words->gradients, embedding_reduced_);
}

/// All-reduces the gradients of DualPipe's two copies of the model, each of which has processed
/// half of the microbatches. Mirrored stages hold the same weights in the same order.
void DataParallel::reduce_copies() {
  if (step_.schedule.copies == 1) return;
  const GroupChannel& copies = groups_.find("copies");
  sum_in_place(weight_pieces(buffers_.weights()), copies, copies.reduced, /*only_shards=*/true);
}

/// Emits an in-place all-reduce of this rank's gradients for the weight ranges `pieces`, and makes
/// subsequent kernels wait for the result. `only_shards` omits what ZeRO-1 has left unreduced.
void DataParallel::sum_in_place(const std::vector<WeightPiece>& pieces, const GroupChannel& group,
                                EventId done, bool only_shards) {
  std::vector<View> views;
  std::int64_t elements = 0;
  for (const WeightPiece& piece : pieces) {
    const bool of_shard = only_shards || step_.splits_gradients();
    views.push_back(of_shard ? own_gradients(piece)
                             : WeightBuffers::run_in(piece.weights->gradients, *piece.run));
    elements += of_shard ? piece.weights->group().updated(piece.run->count) : piece.run->count;
  }
  writer_.set_origin(Phase::kGradientSync);
  writer_.collective(group.all_reduce(views, elements, step_.sum_dtype()), done);
  writer_.join(done);
}

}  // namespace stepcast

// LAMB [You et al. 2020, algorithm 2]. For each tensor w, with Adam's bias-corrected moments m, v:
//
//   u  = m / (sqrt(v) + epsilon) + weight_decay * w    kLambDirection
//   w -= learning_rate * |w| / |u| * u                 kLambApply
//
// Between the two kernels, the ranks that shard w all-reduce their parts of |w|^2 and |u|^2.
#include "sim/lowering/optimizer/tensor_update.h"

#include <algorithm>
#include <utility>

namespace stepcast {
namespace {

/// LAMB needs two fp32 statistics per tensor: the squared norms of the weights and of the update
/// direction.
constexpr std::int64_t kFigures = 2;

/// All-reduces the squared norms of the tensors [first, last) over `ranks`.
void add_up(StageWriter& writer, const GroupChannels& groups, const RankSet& ranks,
            BufferId figures, std::int64_t first, std::int64_t last, EventId done) {
  if (ranks.size == 1 || first == last) return;
  const std::int64_t count = kFigures * (last - first);
  const View view = flat_view(figures, count, kFigures * first);
  writer.collective(groups.find(ranks.name).all_reduce({view}, count, Dtype::kFp32), done);
  writer.join(done);
}

}  // namespace

Compute fused_update(const Kernel& kernel, std::int64_t moments, const OptimizerBuffers& state,
                     const View& norm, const std::vector<UpdatedTensor>& tensors) {
  Compute update{.kernel = kernel};
  const auto operand = [&](const View& view, Access access) {
    update.operands.push_back({.view = view, .access = access});
  };
  operand(norm, Access::kRead);
  std::int64_t first = 0;
  for (const UpdatedTensor& tensor : tensors) {
    operand(tensor.parameters, Access::kReadWrite);
    operand(tensor.gradients, Access::kRead);
    for (std::int64_t moment = 0; moment < moments; ++moment)
      operand(flat_view(state.moments, tensor.count, moment * kernel.dims[0] + first),
              Access::kReadWrite);
    operand(flat_view(state.master, tensor.count, tensor.state), Access::kReadWrite);
    first += tensor.count;
  }
  return update;
}

void update_tensors(StageWriter& writer, const GroupChannels& groups, const OptimizerBuffers& state,
                    std::vector<UpdatedTensor> tensors, std::int64_t total) {
  // Order the tensors so that each all-reduce below covers a contiguous range: first the dense
  // tensors that tensor parallelism splits, then the replicated dense tensors, and then the
  // experts.
  const auto experts = std::stable_partition(
      tensors.begin(), tensors.end(), [](const UpdatedTensor& t) { return t.group->is_dense(); });
  const auto whole = std::stable_partition(
      tensors.begin(), experts, [](const UpdatedTensor& tensor) { return !tensor.whole; });
  const std::int64_t split = whole - tensors.begin(), dense = experts - tensors.begin();
  const std::int64_t all = std::ssize(tensors);
  const ParameterGroup &front = *tensors.front().group, &back = *tensors.back().group;
  const BufferId figures =
      writer.temporary("optimizer.norms", kFigures * all, Dtype::kFp32, BufferCategory::kWorkspace);
  Compute direction{
      .kernel = {.kind = KernelKind::kLambDirection, .dtype = Dtype::kFp32, .dims = {total}}};
  Compute apply{
      .kernel = {.kind = KernelKind::kLambApply, .dtype = front.storage, .dims = {total}}};
  for (std::size_t t = 0; t < tensors.size(); ++t) {
    const UpdatedTensor& tensor = tensors[t];
    const View master = flat_view(state.master, tensor.count, tensor.state);
    const View norms = flat_view(figures, kFigures, kFigures * static_cast<std::int64_t>(t));
    for (const Operand& operand :
         {Operand{.view = master.buffer == kNone ? tensor.parameters : master,
         .access = Access::kRead},
          Operand{.view = tensor.gradients, .access = Access::kRead},
          Operand{.view = flat_view(state.moments, tensor.count, tensor.state),
          .access = Access::kReadWrite},
          Operand{.view = flat_view(state.moments, tensor.count, total + tensor.state),
          .access = Access::kReadWrite},
          Operand{.view = tensor.gradients, .access = Access::kWrite},
          Operand{.view = norms, .access = Access::kWrite}})
      direction.operands.push_back(operand);
    for (const Operand& operand : {Operand{.view = norms, .access = Access::kRead},
                                   Operand{.view = tensor.gradients, .access = Access::kRead},
                                   Operand{.view = tensor.parameters, .access = Access::kReadWrite},
                                   Operand{.view = master, .access = Access::kReadWrite}})
      apply.operands.push_back(operand);
  }
  writer.compute(std::move(direction));
  const EventId added = writer.program().event("norms.added", Scope::kStep);
  add_up(writer, groups, front.tensor, figures, 0, split, added);
  if (front.shards_optimizer) add_up(writer, groups, front.data, figures, 0, dense, added);
  add_up(writer, groups, back.tensor, figures, dense, all, added);
  add_up(writer, groups, back.experts, figures, dense, all, added);
  if (back.shards_optimizer) add_up(writer, groups, back.data, figures, dense, all, added);
  writer.compute(std::move(apply));
  writer.free(figures);
}

}  // namespace stepcast

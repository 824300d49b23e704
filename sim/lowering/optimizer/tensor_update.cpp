#include "sim/lowering/optimizer/tensor_update.h"

#include <algorithm>
#include <utility>

namespace stepcast {
namespace {

/// Sums of squares of two kinds, fp32.
constexpr std::int64_t kFigures = 2;

/// Adds up the first figures over the ranks of a channel.
void add_up(StageWriter& writer, BufferId figures, std::int64_t count, Stream stream,
            Channel channel, EventId done) {
  const View view{.buffer = figures, .layout = Layout::dense(1, count)};
  writer.collective({.stream = stream,
                     .channel = channel,
                     .kind = CollectiveKind::kAllReduce,
                     .size = Bytes(count * size_of(Dtype::kFp32)),
                     .dtype = Dtype::kFp32,
                     .parts = {{.from = view, .to = view}}},
                    done);
  writer.join(done);
}

}  // namespace

bool updates_by_tensor(const Step& step) {
  const KernelKind update = step.optimizer.update;
  return update == KernelKind::kLambDirection || update == KernelKind::kMomentum ||
         update == KernelKind::kFactorDirection;
}

void update_tensors(StageWriter& writer, const Step& step, const OptimizerBuffers& state,
                    std::vector<UpdatedTensor> tensors, std::int64_t total) {
  // Tensor-parallel ranks add up what they know of tensors that are split between them.
  const auto whole = std::stable_partition(
      tensors.begin(), tensors.end(), [](const UpdatedTensor& tensor) { return !tensor.whole; });
  const auto all = static_cast<std::int64_t>(tensors.size());
  const std::int64_t split = whole - tensors.begin();
  const BufferId figures =
      writer.program().buffer("optimizer.norms", Bytes(kFigures * all * size_of(Dtype::kFp32)),
                              Dtype::kFp32, BufferCategory::kWorkspace, Scope::kStep);
  writer.alloc(figures);
  Compute direction{
      .kernel = {.kind = KernelKind::kLambDirection, .dtype = Dtype::kFp32, .dims = {total}}};
  Compute apply{
      .kernel = {.kind = KernelKind::kLambApply, .dtype = step.weight_dtype(), .dims = {total}}};
  for (std::size_t t = 0; t < tensors.size(); ++t) {
    const UpdatedTensor& tensor = tensors[t];
    const auto kept = [&](BufferId buffer, std::int64_t first) {
      if (buffer == kNone) return View{};
      return View{.buffer = buffer, .layout = Layout::dense(1, tensor.count, first + tensor.state)};
    };
    const View master = kept(state.master, 0);
    const View norms{.buffer = figures,
                     .layout = Layout::dense(1, kFigures, kFigures * static_cast<std::int64_t>(t))};
    for (const Operand& operand :
         {Operand{.view = master.buffer == kNone ? tensor.parameters : master,
         .access = Access::kRead},
          Operand{.view = tensor.gradients, .access = Access::kRead},
          Operand{.view = kept(state.moments, 0), .access = Access::kReadWrite},
          Operand{.view = kept(state.moments, total), .access = Access::kReadWrite},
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
  if (step.plan.tp > 1 && split > 0)
    add_up(writer, figures, kFigures * split, Stream::kTensor, Channel::kTensor, added);
  if (step.shards_optimizer())
    add_up(writer, figures, kFigures * all, Stream::kData, Channel::kData, added);
  writer.compute(std::move(apply));
  writer.free(figures);
}

}  // namespace stepcast

// 1-bit Adam [Tang et al. 2021, algorithm 1]. In one step, each of the n replicas computes:
//
//   error   += beta / n * moment1 + (1 - beta) * gradient
//   moment1  = sign-compressed all-reduce of `error` (signed_sum.h)
//   weights -= learning_rate * moment1 / (sqrt(moment2) + epsilon)
//
// The all-reduce leaves the compression residual in `error`. The gradient is not divided by n,
// because it is already scaled so that the sum over the replicas is the mean gradient.
#include "sim/lowering/optimizer/one_bit_adam.h"

#include <utility>

#include "sim/lowering/replicas/signed_sum.h"

namespace stepcast {
namespace {

/// Adam's beta1. It matches AdamSettings, which is used when programs run on real devices.
constexpr double kBetaOfMoments = 0.9;

}  // namespace

void write_one_bit_adam(StageWriter& writer, const Step& step, const StageBuffers& buffers) {
  writer.set_origin(Phase::kGradientSync);
  ProgramBuilder& program = writer.program();
  const std::int64_t elements = buffers.parameters(), ranks = step.copies(),
                     padded = padded_for_signs(elements, ranks);
  const BufferId moments = buffers.optimizer().moments, master = buffers.optimizer().master;
  const BufferId error = program.resident("signs.error", Bytes(4 * padded), Dtype::kFp32,
                                          BufferCategory::kOptimizerState);
  const BufferId sum =
      writer.temporary("signs.sum", padded, Dtype::kFp32, BufferCategory::kCommunication);
  const auto add = [&](double times, auto view_of) {
    Compute blend{
        .kernel = {.kind = KernelKind::kBlend, .dtype = Dtype::kFp32, .dims = {elements}}};
    blend.arguments.scale = 1;
    blend.arguments.other_scale = times;
    std::int64_t first = 0;
    for (const WeightBuffers& weights : buffers.weights())
      for (const WeightRun& run : weights.placement->runs) {
        const View to = flat_view(error, run.count, first);
        blend.operands.push_back({.view = to, .access = Access::kRead});
        blend.operands.push_back({.view = view_of(weights, run, first), .access = Access::kRead});
        blend.operands.push_back({.view = to, .access = Access::kWrite});
        first += run.count;
      }
    writer.compute(std::move(blend));
  };
  add(kBetaOfMoments / static_cast<double>(ranks),
      [&](const WeightBuffers&, const WeightRun& run, std::int64_t first) {
        return flat_view(moments, run.count, first);
      });
  add(1 - kBetaOfMoments, [](const WeightBuffers& weights, const WeightRun& run, std::int64_t) {
    return WeightBuffers::run_in(weights.gradients, run);
  });
  write_signed_sum(
      writer, {.from = error, .sum = sum, .elements = padded, .ranks = ranks, .keeps_rest = true},
      program.event("signs.exchanged", Scope::kStep));

  writer.set_origin(Phase::kOptimizer);
  writer.copy(flat_view(sum, elements), flat_view(moments, elements), Dtype::kFp32, elements);
  writer.free(sum);
  Compute update{.kernel = {.kind = KernelKind::kFrozenAdam,
                            .dtype = step.weight_dtype(),
                            .dims = {elements}}};
  std::int64_t first = 0;
  for (const WeightBuffers& weights : buffers.weights())
    for (const WeightRun& run : weights.placement->runs) {
      const auto operand = [&](const View& view, Access access) {
        update.operands.push_back({.view = view, .access = access});
      };
      operand(WeightBuffers::run_in(weights.parameters, run), Access::kReadWrite);
      operand(flat_view(moments, run.count, first), Access::kRead);
      operand(flat_view(moments, run.count, elements + first), Access::kRead);
      operand(flat_view(master, run.count, first), Access::kReadWrite);
      first += run.count;
    }
  writer.compute(std::move(update));
}

}  // namespace stepcast

#include "sim/lowering/transforms/state_offload.h"

#include <utility>

namespace stepcast {

StateOffload::StateOffload(StageWriter& writer, const Step& step, const StageBuffers& buffers)
    : writer_(writer), step_(step) {
  if (!step.uses_host()) return;
  ProgramBuilder& program = writer.program();
  down_ = program.stream({.name = "to_host", .track = "copies to the host"});
  up_ = program.stream({.name = "from_host", .track = "copies from the host"});
  if (!step.keeps_on_host(Offload::kOptimizer)) return;
  copied_down_ = program.event("copied.to_host", Scope::kStep);
  copied_up_ = program.event("copied.from_host", Scope::kStep);
  const std::int64_t count = buffers.updated();
  const auto declare = [&](const char* name, std::int64_t elements, Dtype dtype,
                           BufferCategory category, AtStart at_start = AtStart::kZero) {
    const BufferId buffer =
        program.resident(name, Bytes(elements * size_of(dtype)), dtype, category, at_start);
    program.put_on_host(buffer);
    return buffer;
  };
  // With one microbatch, gradients are copied directly into the host's accumulators and need no
  // staging buffer. This requires that they arrive in the accumulators' dtype: either they are
  // reduced in that dtype, or FSDP casts them on the GPU.
  const bool are_sums =
      step.keeps_on_host(Offload::kGradients) && step.microbatches == 1 &&
      (step.reduced_dtype() == step.sum_dtype() || step.fsdp_reduces_in_16_bits());
  if (!are_sums)
    gradients_ = declare("host.gradients", count, step.sum_dtype(), BufferCategory::kGradients);
  if (!step.keeps_on_host(Offload::kWeights))
    weights_ = declare("host.parameters", count, step.weight_dtype(), BufferCategory::kParameters,
                       AtStart::kKept);
  for (const BufferId norm : {buffers.gradient_norm(), buffers.expert_norm()})
    if (step.keeps_on_host(Offload::kGradients) && norm != kNone)
      norms_[norm] = declare(("host." + program.facts().buffers[norm].name).c_str(), 1,
                             Dtype::kFp32, BufferCategory::kWorkspace);
}

void StateOffload::work(std::int64_t bytes, Compute kernel) {
  std::vector<Compute> kernels;
  kernels.push_back(std::move(kernel));
  // Round `bytes` up to KiB, the unit of HostTask::kMemory.
  writer_.host_work(HostTask::kMemory, static_cast<std::uint32_t>((bytes + 1023) / 1024),
                    std::move(kernels));
}

void StateOffload::update(std::vector<UpdatedTensor> parts, const Optimize& optimize) {
  const std::vector<UpdatedTensor> on_device = parts;
  const auto copy = [&](const View& from, const View& to, std::int64_t elements, bool down) {
    const Dtype dtype = down ? step_.sum_dtype() : step_.weight_dtype();
    writer_.host_copy(down ? down_ : up_,
                      {.from = from, .to = to, .size = Bytes(elements * size_of(dtype))},
                      down ? copied_down_ : copied_up_);
  };
  std::int64_t all = 0;
  for (UpdatedTensor& part : parts) {
    const Layout there = Layout::dense(1, part.count, all);
    all += part.count;
    if (!step_.keeps_on_host(Offload::kWeights))
      part.parameters = {.buffer = weights_, .layout = there};
    if (step_.keeps_on_host(Offload::kGradients)) continue;
    copy(part.gradients, {.buffer = gradients_, .layout = there}, part.count, true);
    part.gradients = {.buffer = gradients_, .layout = there};
  }
  if (!step_.keeps_on_host(Offload::kGradients)) writer_.host_wait(down_);
  work(all * step_.update_bytes(), optimize(parts));
  if (step_.keeps_on_host(Offload::kWeights)) return;
  for (std::size_t i = 0; i < parts.size(); ++i)
    copy(parts[i].parameters, on_device[i].parameters, parts[i].count, false);
  writer_.join(copied_up_);
}

void StateOffload::norm(Compute norm) {
  writer_.host_wait(down_);
  BufferId& result = norm.operands.front().view.buffer;
  const BufferId on_device = std::exchange(result, norms_.at(result));
  const std::int64_t bytes = norm.kernel.dims[0] * size_of(step_.sum_dtype());
  work(bytes, std::move(norm));
  writer_.host_copy(up_,
                    {.from = writer_.program().whole(norms_.at(on_device)),
                     .to = writer_.program().whole(on_device),
                     .size = Bytes(size_of(Dtype::kFp32))},
                    copied_up_);
  writer_.join(copied_up_);
}

void StateOffload::add_gradients(const std::vector<Reduced>& parts,
                                 const std::vector<BufferId>& wires, EventId reduced) {
  std::int64_t count = 0;
  Compute add{.kernel = {.kind = KernelKind::kAddGradient, .dtype = step_.sum_dtype()}};
  for (const Reduced& part : parts) {
    const View arrived{.buffer = gradients_, .layout = Layout::dense(1, part.count, count)};
    add.operands.push_back({.view = arrived, .access = Access::kRead});
    add.operands.push_back({.view = part.sum, .access = Access::kWrite, .add = true});
    writer_.host_copy(down_,
                      {.from = part.gradients,
                       .to = gradients_ == kNone ? part.sum : arrived,
                       .size = Bytes(part.count * size_of(step_.reduced_dtype()))},
                      copied_down_, reduced);
    count += part.count;
  }
  for (const BufferId wire : wires) writer_.program().free(wire, down_, {});
  if (gradients_ == kNone) return;
  writer_.host_wait(down_);
  add.kernel.dims[0] = count;
  // The addition reads two values and writes one for each element.
  work(count * 3 * size_of(step_.sum_dtype()), std::move(add));
}

EventId StateOffload::fetch(BufferId parameters, BufferId to) {
  writer_.host_copy(up_,
                    {.from = writer_.program().whole(parameters),
                     .to = writer_.program().whole(to),
                     .size = writer_.program().size_of(parameters)},
                    copied_up_);
  return copied_up_;
}

}  // namespace stepcast

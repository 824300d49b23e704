#include "kernels/cuda/device/cuda_device.h"

#include <string>

#include "kernels/cuda/device/cuda_launchers.h"
#include "kernels/cuda/ops/spin.h"
#include "kernels/launch/cpu_launchers.h"
#include "kernels/runtime/ranks/core_clock.h"
#include "sim/base/error.h"
#include "sim/base/quantity_text.h"

namespace stepcast {
namespace {

/// Waiting shows what earlier work did wrong.
template <typename Wait>
void wait_for_work(Wait wait) {
  try {
    wait();
  } catch (const Error& error) {
    throw Error(error.kind(),
                std::string(error.what()) +
                    "; the error comes from an earlier op: set CUDA_LAUNCH_BLOCKING=1 to make that "
                    "op report it");
  }
}

}  // namespace

CudaDevice::CudaDevice(int number) : current_(number) {}

CudaDevice::~CudaDevice() = default;

LauncherTable CudaDevice::launchers() const { return cuda_launchers(); }

LauncherTable CudaDevice::host_launchers() const { return cpu_launchers(); }

DeviceBlock CudaDevice::allocate(Bytes size) {
  const auto bytes = static_cast<std::size_t>(size.value());
  if (const MemoryRoom room = memory_room(); bytes > room.free)
    throw Error(ErrorKind::kInfeasible, "GPU " + std::to_string(current_.number) + " has " +
                                            to_text(Bytes(static_cast<std::int64_t>(room.free))) +
                                            " of its " +
                                            to_text(Bytes(static_cast<std::int64_t>(room.total))) +
                                            " free, and the rank's tensors need " + to_text(size) +
                                            "; use a smaller model or batch, or recompute");
  auto memory = std::make_shared<DeviceMemory>(bytes);
  return {memory->data(), [memory](std::byte*) mutable { memory.reset(); }};
}

DeviceBlock CudaDevice::allocate_host(Bytes size) {
  auto memory = std::make_shared<PinnedMemory>(static_cast<std::size_t>(size.value()));
  return {memory->data(), [memory](std::byte*) mutable { memory.reset(); }};
}

void CudaDevice::write(std::span<const std::byte> from, std::byte* to) {
  copy_bytes(from.data(), to, from.size(), copies_.handle());
  wait_for_work([&] { copies_.synchronize(); });
}

void CudaDevice::read(const std::byte* from, std::span<std::byte> to) const {
  copy_bytes(from, to.data(), to.size(), copies_.handle());
  wait_for_work([&] { copies_.synchronize(); });
}

DeviceContext& CudaDevice::context_of(Stream stream) {
  std::unique_ptr<DeviceContext>& context = contexts_[static_cast<std::size_t>(stream)];
  if (!context) context = std::make_unique<DeviceContext>(handle(stream));
  return *context;
}

void CudaDevice::launch(Stream stream, const Launch& launch) {
  Launch here = launch;
  here.device = &context_of(stream);
  launchers()[static_cast<std::size_t>(launch.kernel.kind)](here);
}

void CudaDevice::transfer(Stream stream, const Launch& copy) {
  const LiveOperand &from = copy.operands[0], &to = copy.operands[1];
  // The copy engines cannot convert, but a kernel can address page-locked host memory.
  if (!from || from.dtype != to.dtype || !from.layout.contiguous() || !to.layout.contiguous())
    return launch(stream, copy);
  const std::int64_t size = size_of(from.dtype);
  copy_bytes(from.memory + from.layout.offset * size, to.memory + to.layout.offset * size,
             static_cast<std::size_t>(from.layout.elements() * size), handle(stream));
}

void CudaDevice::zero(Stream stream, std::span<std::byte> memory) {
  fill_zero(memory.data(), memory.size(), handle(stream));
}

void CudaDevice::mark(Stream stream, Mark mark) {
  if (marks_.size() <= mark) marks_.resize(mark + 1);
  if (!marks_[mark]) marks_[mark].emplace(DeviceEvent::Timing::kNo);
  marks_[mark]->record(handle(stream));
}

/// A mark of a periodic block that has not run yet is not set, and holds nothing.
void CudaDevice::hold(Stream stream, Mark mark) {
  if (mark < marks_.size() && marks_[mark]) marks_[mark]->hold(handle(stream));
}

void CudaDevice::wait(Stream stream) {
  wait_for_work([&] { of(stream).synchronize(); });
}

void CudaDevice::wait_for_all() {
  wait_for_work([&] {
    for (const DeviceStream& stream : streams_) stream.synchronize();
  });
  for (const std::unique_ptr<DeviceContext>& context : contexts_)
    if (context) context->free_outgrown_scratch();
}

void CudaDevice::occupy(Stream stream, double seconds) { cuda::spin(seconds, handle(stream)); }

void CudaDevice::begin_stamps() {
  num_stamps_ = 0;
  base_.record(handle(Stream::kCompute));
  wait_for_work([&] { base_.synchronize(); });
  base_seconds_ = wall_seconds();
}

Stamp CudaDevice::stamp(Stream stream) {
  if (num_stamps_ == stamps_.size()) stamps_.emplace_back(DeviceEvent::Timing::kYes);
  stamps_[num_stamps_].record(handle(stream));
  return num_stamps_++;
}

double CudaDevice::seconds(Stamp stamp) const {
  const DeviceEvent& event = stamps_[stamp];
  return event.reached() ? base_seconds_ + elapsed(base_, event).value() : 0;
}

}  // namespace stepcast

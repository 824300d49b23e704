// The calls of the CUDA runtime that kernels/cuda/ makes, on the strict GPU. This file compiles
// with NVIDIA's header as well as with that of tests/emulation/include/.
#include <cuda_runtime_api.h>

#include <cstdio>
#include <cstring>
#include <optional>
#include <vector>

#include "tests/emulation/gpu/host_call.h"
#include "tests/emulation/gpu/machine.h"
#include "tests/emulation/gpu/settings.h"

using namespace stepcast::emulation;

// The names of the functions, their parameters and this type are CUDA's.
// NOLINTBEGIN(readability-identifier-naming)

struct CUevent_st {
  int device = 0;
  bool has_timing = false;
  std::optional<StreamPoint> point = {};  ///< its latest record
};

namespace {

constexpr int kCudaVersion = 13000, kOldCudaVersion = 11080;
constexpr int kL2Bytes = 1 << 20;

/// Runs `body` on the machine. Every fault has the same status, and last_fault() has the rest.
template <typename Body>
cudaError_t on_machine(Body body) {
  return host_call(cudaErrorLaunchFailure, [&] {
    if constexpr (std::is_void_v<decltype(body(Machine::instance()))>) {
      body(Machine::instance());
      return cudaSuccess;
    } else {
      return body(Machine::instance());
    }
  });
}

bool is_device(int device) { return device >= 0 && device < gpu_count(); }

cudaError_t allocate(void** memory, std::size_t bytes, int owner) {
  return on_machine([&](Machine& machine) {
    *memory = machine.allocate(bytes, owner);
    return *memory != nullptr ? cudaSuccess : cudaErrorMemoryAllocation;
  });
}

/// Pageable memory is read before the call returns, and written by the time the stream has been
/// waited for [CUDA Runtime API, API synchronization behavior].
void enqueue_copy(Machine& machine, void* to, const void* from, std::size_t bytes,
                  cudaStream_t stream) {
  require(!range_of(to, bytes).overlaps(range_of(from, bytes)), "the two ends of a copy overlap");
  const bool from_pageable = machine.is_pageable(from);
  std::vector<std::byte> staged;
  if (from_pageable && !is_dry_run())
    staged.assign(static_cast<const std::byte*>(from), static_cast<const std::byte*>(from) + bytes);
  machine.enqueue(stream, "a copy", [=, staged = std::move(staged)](WorkMemory& memory) {
    if (!from_pageable && !memory.touch_by_copy(from, bytes, Access::kRead))
      throw Fault(FaultKind::kInvalidAccess, "the source has been freed");
    memory.touch_by_copy(to, bytes, Access::kWrite);
    if (!is_dry_run()) std::memcpy(to, from_pageable ? staged.data() : from, bytes);
    return true;
  });
  if (from_pageable || machine.is_pageable(to)) machine.maybe_wait_for(stream);
}

/// CUDA ignores a wait for an event without a record, but that is never what a caller means.
const StreamPoint& point_of(cudaEvent_t event) {
  if (!event->point) throw Fault(FaultKind::kInvalidCall, "an event is used before its record");
  return *event->point;
}

}  // namespace

cudaError_t cudaGetLastError() { return cudaSuccess; }

const char* cudaGetErrorString(cudaError_t status) {
  if (status == cudaErrorNoDevice) return "no CUDA-capable device is detected";
  if (status == cudaErrorMemoryAllocation) return "out of memory";
  return status == cudaErrorLaunchFailure ? last_fault_text() : "emulated";
}

const char* cudaGetErrorName(cudaError_t status) {
  return status == cudaErrorMemoryAllocation ? "cudaErrorMemoryAllocation" : "emulated";
}

// ---- devices ----

cudaError_t cudaDriverGetVersion(int* version) {
  *version = kCudaVersion;
  if (gpu_count() == kOldDriver) *version = kOldCudaVersion;
  if (gpu_count() == kNoDriver) *version = 0;
  return cudaSuccess;
}

cudaError_t cudaRuntimeGetVersion(int* version) {
  *version = kCudaVersion;
  return cudaSuccess;
}

cudaError_t cudaGetDeviceCount(int* count) {
  return on_machine([&](Machine& machine) {
    machine.use_device(Machine::current_device());  // This call initializes CUDA, too.
    *count = static_cast<int>(gpu_count());
    if (*count < 0) return cudaErrorInsufficientDriver;
    return *count > 0 ? cudaSuccess : cudaErrorNoDevice;
  });
}

cudaError_t cudaGetDevice(int* device) {
  return on_machine([&](Machine&) { *device = Machine::current_device(); });
}

cudaError_t cudaSetDevice(int device) {
  if (!is_device(device)) return cudaErrorInvalidDevice;
  return on_machine([&](Machine& machine) { machine.use_device(device); });
}

cudaError_t cudaGetDeviceProperties(cudaDeviceProp* prop, int device) {
  if (!is_device(device)) return cudaErrorInvalidDevice;
  std::snprintf(prop->name, sizeof prop->name, "%s", gpu_name().c_str());
  return cudaSuccess;
}

cudaError_t cudaDeviceGetPCIBusId(char* pciBusId, int len, int device) {
  std::snprintf(pciBusId, static_cast<std::size_t>(len), "0000:%02x:00.0",
                static_cast<unsigned>(bus_of(device)));
  return cudaSuccess;
}

cudaError_t cudaDeviceGetAttribute(int* value, cudaDeviceAttr attr, int /*device*/) {
  const auto attribute = [&]() -> std::int64_t {
    if (attr == cudaDevAttrMultiProcessorCount) return sm_count();
    if (attr == cudaDevAttrComputeCapabilityMajor) return capability() / 10;
    if (attr == cudaDevAttrComputeCapabilityMinor) return capability() % 10;
    if (attr == cudaDevAttrL2CacheSize) return kL2Bytes;
    if (attr == cudaDevAttrMaxSharedMemoryPerBlockOptin) return shared_memory_per_block();
    throw Fault(FaultKind::kNotInterpreted, "an unknown device attribute is queried");
  };
  return on_machine([&](Machine&) { *value = static_cast<int>(attribute()); });
}

cudaError_t cudaDeviceCanAccessPeer(int* canAccessPeer, int device, int peerDevice) {
  *canAccessPeer = device != peerDevice ? 1 : 0;
  return cudaSuccess;
}

cudaError_t cudaDeviceEnablePeerAccess(int peerDevice, unsigned /*flags*/) {
  return on_machine([&](Machine& machine) {
    require(machine.enable_peer_access(peerDevice), "peer access is already enabled");
  });
}

cudaError_t cudaDeviceSynchronize() {
  return on_machine([](Machine& machine) { machine.wait_for_device(); });
}

// ---- memory ----

cudaError_t cudaMalloc(void** devPtr, std::size_t size) {
  return allocate(devPtr, size, Machine::current_device());
}

cudaError_t cudaMallocHost(void** ptr, std::size_t size) { return allocate(ptr, size, kHost); }

cudaError_t cudaFree(void* devPtr) {
  return on_machine([&](Machine& machine) { machine.free(devPtr, false); });
}

cudaError_t cudaFreeHost(void* ptr) {
  return on_machine([&](Machine& machine) { machine.free(ptr, true); });
}

cudaError_t cudaMemGetInfo(std::size_t* free, std::size_t* total) {
  return on_machine([&](Machine& machine) {
    *total = static_cast<std::size_t>(memory_bytes());
    *free = *total - machine.allocated_bytes();
  });
}

cudaError_t cudaMemcpyAsync(void* dst, const void* src, std::size_t count, cudaMemcpyKind /*kind*/,
                            cudaStream_t stream) {
  return on_machine([&](Machine& machine) { enqueue_copy(machine, dst, src, count, stream); });
}

cudaError_t cudaMemcpyPeerAsync(void* dst, int /*dstDevice*/, const void* src, int /*srcDevice*/,
                                std::size_t count, cudaStream_t stream) {
  return cudaMemcpyAsync(dst, src, count, cudaMemcpyDefault, stream);
}

cudaError_t cudaMemsetAsync(void* devPtr, int value, std::size_t count, cudaStream_t stream) {
  return on_machine([&](Machine& machine) {
    machine.enqueue(stream, "a memset", [=](WorkMemory& memory) {
      memory.touch(devPtr, count, Access::kWrite);
      if (!is_dry_run()) std::memset(devPtr, value, count);
      return true;
    });
  });
}

// ---- streams and events ----

cudaError_t cudaStreamCreateWithFlags(cudaStream_t* pStream, unsigned flags) {
  return on_machine([&](Machine& machine) {
    if (flags != cudaStreamNonBlocking)
      throw Fault(FaultKind::kNotInterpreted, "a stream synchronizes with the null stream");
    *pStream = machine.create_stream();
  });
}

cudaError_t cudaStreamDestroy(cudaStream_t stream) {
  return on_machine([&](Machine& machine) { machine.destroy_stream(stream); });
}

cudaError_t cudaStreamSynchronize(cudaStream_t stream) {
  return on_machine([&](Machine& machine) { machine.wait_for(stream); });
}

cudaError_t cudaStreamWaitEvent(cudaStream_t stream, cudaEvent_t event, unsigned /*flags*/) {
  return on_machine([&](Machine& machine) { machine.hold(stream, point_of(event)); });
}

cudaError_t cudaEventCreateWithFlags(cudaEvent_t* event, unsigned flags) {
  return on_machine([&](Machine&) {
    *event = new CUevent_st{.device = Machine::current_device(),
                            .has_timing = (flags & cudaEventDisableTiming) == 0};
  });
}

cudaError_t cudaEventDestroy(cudaEvent_t event) {
  delete event;
  return cudaSuccess;
}

cudaError_t cudaEventRecord(cudaEvent_t event, cudaStream_t stream) {
  return on_machine([&](Machine& machine) {
    require(event->device == Machine::current_device(), "an event of another device is recorded");
    event->point = machine.record(stream);
  });
}

cudaError_t cudaEventSynchronize(cudaEvent_t event) {
  return on_machine([&](Machine& machine) { machine.wait_for(point_of(event)); });
}

cudaError_t cudaEventQuery(cudaEvent_t event) {
  return on_machine([&](Machine& machine) {
    return machine.seconds_at(point_of(event)) ? cudaSuccess : cudaErrorNotReady;
  });
}

cudaError_t cudaEventElapsedTime(float* ms, cudaEvent_t start, cudaEvent_t end) {
  return on_machine([&](Machine& machine) {
    require(start->has_timing && end->has_timing, "an event without timing is timed");
    const std::optional<double> from = machine.seconds_at(point_of(start));
    const std::optional<double> to = machine.seconds_at(point_of(end));
    if (!from || !to) return cudaErrorNotReady;
    *ms = static_cast<float>((*to - *from) * 1e3);
    return cudaSuccess;
  });
}

// NOLINTEND(readability-identifier-naming)

// The emulated machine, as the STEPCAST_EMULATED_* environment variables describe it. The variables
// are read at every call, so a test may change them. tests/emulation/README.md lists them.
#pragma once

#include <cstdint>
#include <cstdlib>
#include <string>

namespace stepcast::emulation {

inline std::int64_t number_in_environment(const char* variable, std::int64_t otherwise) {
  const char* const text = std::getenv(variable);
  return text != nullptr ? std::strtoll(text, nullptr, 10) : otherwise;
}

/// Returns the number of GPUs, or one of two values that describe an unusable driver.
inline std::int64_t gpu_count() { return number_in_environment("STEPCAST_EMULATED_GPUS", 1); }
inline constexpr std::int64_t kNoDriver = -1, kOldDriver = -2;

inline std::string gpu_name() {
  const char* const name = std::getenv("STEPCAST_EMULATED_NAME");
  return name != nullptr ? name : "emulated GPU";
}

/// Returns the PCI bus of a GPU. A launcher may show a process only some of a node's GPUs.
inline std::int64_t bus_of(int device) {
  return number_in_environment("STEPCAST_EMULATED_FIRST", 0) + device;
}

inline std::int64_t sm_count() { return number_in_environment("STEPCAST_EMULATED_SMS", 4); }

inline std::int64_t memory_bytes() {
  return number_in_environment("STEPCAST_EMULATED_MEMORY", std::int64_t{16} << 30);
}

/// Returns the compute capability without its dot: 90 is 9.0.
inline std::int64_t capability() {
  return number_in_environment("STEPCAST_EMULATED_CAPABILITY", 90);
}

/// Returns the bytes of shared memory that a block can opt in to [CUDA C++ Programming Guide,
/// Technical Specifications per Compute Capability].
inline std::int64_t shared_memory_per_block() {
  std::int64_t kib = 99;
  if (capability() == 80) kib = 163;
  if (capability() == 90 || capability() == 100) kib = 227;
  return number_in_environment("STEPCAST_EMULATED_SHARED_MEMORY", kib << 10);
}

/// Returns the number of hardware queues that the streams of a GPU share. The variable and its
/// default are CUDA's.
inline std::int64_t hardware_queues() {
  return number_in_environment("CUDA_DEVICE_MAX_CONNECTIONS", 8);
}

/// Returns the seed of the order in which streams take turns.
inline std::int64_t order_seed() { return number_in_environment("STEPCAST_EMULATED_ORDER", 1); }

/// CUDA allows allocations and copies of pageable memory to block the host, and does not promise
/// it. Blocking exposes deadlocks and returning at once exposes races, so the seeds alternate.
inline bool optional_waits_block() { return order_seed() % 2 == 0; }

/// In a dry run, calls are validated, but no kernel runs and no device memory is touched.
inline bool is_dry_run() { return number_in_environment("STEPCAST_EMULATED_DRY", 0) != 0; }

/// Returns the milliseconds without progress that count as a deadlock. The default allows for
/// another rank that is late on a busy machine.
inline std::int64_t patience_ms() {
  return number_in_environment("STEPCAST_EMULATED_PATIENCE_MS", 120'000);
}

/// Returns NCCL's version code: 22703 is 2.27.3.
inline std::int64_t nccl_version_code() {
  return number_in_environment("STEPCAST_EMULATED_NCCL", 22703);
}

}  // namespace stepcast::emulation

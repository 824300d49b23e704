// What kernels on a GPU work with: the stream, scratch memory, facts of the device, and handles of
// libraries. One per stream; not for two threads at a time.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "kernels/cuda/wrappers/device_buffer.h"
#include "kernels/cuda/wrappers/stream.h"

namespace stepcast {

struct DeviceFacts {
  int multiprocessors = 0;
  int major = 0, minor = 0;               ///< compute capability
  std::size_t shared_per_block = 0;       ///< limit of a block's static plus dynamic shared bytes
  std::int64_t most_blocks_in_z = 65535;  ///< of a grid, on every GPU; tests lower it
};
/// Of the current device.
DeviceFacts device_facts();

/// Of scratch memory that can meet in one launch.
enum class ScratchUse : std::uint8_t {
  kKernel,  ///< of the function that is called
  kResult,  ///< of its caller, for results that are added or rounded afterwards
  kSecondResult,
  kDiscarded,  ///< of its caller, for results that a kernel always writes and no op reads
};

class DeviceContext {
 public:
  /// On the current device. The stream outlives the context.
  explicit DeviceContext(StreamHandle stream) : stream_(stream), facts_(device_facts()) {}
  /// Chooses kernels and grids as for a device with `facts`, whose shared memory must not exceed
  /// that of the current device.
  DeviceContext(StreamHandle stream, const DeviceFacts& facts) : stream_(stream), facts_(facts) {}

  StreamHandle stream() const { return stream_; }
  const DeviceFacts& facts() const { return facts_; }

  /// At least so many bytes, aligned to 256, until the next call with this use: what is issued to
  /// the stream later may overwrite them. Grows when it must, without waiting for the device.
  std::byte* scratch(std::size_t bytes, ScratchUse use = ScratchUse::kKernel);
  float* scratch_floats(std::int64_t count, ScratchUse use = ScratchUse::kKernel) {
    return reinterpret_cast<float*>(scratch(static_cast<std::size_t>(count) * sizeof(float), use));
  }

  /// Frees the blocks that scratch() has replaced. Freeing waits for all streams of the device.
  void free_outgrown_scratch() { outgrown_.clear(); }

  /// Records which of several implementations the latest operation used. `name` is a literal.
  void set_implementation(std::string_view name) { implementation_ = name; }
  /// Returns that name once; it is empty if no operation has made a choice since the last call.
  std::string_view take_implementation() { return std::exchange(implementation_, {}); }

  /// What a library keeps for this stream, made at first use: `Library` is constructed with the
  /// context. One per type (Products of kernels/cuda/ops/gemm.h, Convolutions of convolution.h).
  template <typename Library>
  Library& library() {
    static constexpr char kKey = 0;
    std::shared_ptr<void>& found = library_of(&kKey);
    if (!found) found = std::make_shared<Library>(*this);
    return *static_cast<Library*>(found.get());
  }

 private:
  std::shared_ptr<void>& library_of(const void* key);

  StreamHandle stream_;
  DeviceFacts facts_;
  std::string_view implementation_;
  std::array<DeviceMemory, 4> scratch_;  ///< by ScratchUse
  std::vector<DeviceMemory> outgrown_;
  std::vector<std::pair<const void*, std::shared_ptr<void>>> libraries_;
};

}  // namespace stepcast

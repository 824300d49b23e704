// Runs a kernel on copies of host tensors in device memory.
#pragma once

#include <string>
#include <type_traits>
#include <vector>

#include "kernels/cuda/ops/device_context.h"
#include "sim/base/error.h"
#include "tests/support/tensors.h"

namespace stepcast {

/// The context of a test: its own stream, which is waited for by values().
struct TestDevice {
  explicit TestDevice(const DeviceFacts& facts = device_facts())
      : context(stream.handle(), facts) {}
  DeviceStream stream;
  DeviceContext context;
};

/// Returns the device's facts with the 99 KiB of shared memory per block of compute capability 8.6,
/// 8.9 and 12.0, which is the least of any supported GPU.
inline DeviceFacts with_least_shared_memory() {
  DeviceFacts facts = device_facts();
  facts.shared_per_block = std::size_t{99} * 1024;
  return facts;
}

/// Expects `run` to throw Error(kUnsupported) with a message that names the number `value`.
template <typename Run>
void expect_unsupported(std::int64_t value, Run run) {
  try {
    run();
    ADD_FAILURE() << "no error for " << value;
  } catch (const Error& error) {
    EXPECT_EQ(error.kind(), ErrorKind::kUnsupported) << error.what();
    EXPECT_NE(std::string(error.what()).find(std::to_string(value)), std::string::npos)
        << error.what();
  }
}

template <typename T>
inline constexpr double kEpsilonOf = std::is_same_v<T, Bf16>   ? reference::kBf16Epsilon
                                     : std::is_same_v<T, Fp16> ? reference::kFp16Epsilon
                                                               : reference::kFp32Epsilon;

/// fp32 values as they are stored in T, and back as fp32.
template <typename T>
DeviceArray<T> on_device(const std::vector<float>& values) {
  return DeviceArray<T>(rounded<T>(values));
}
template <typename T>
std::vector<float> from_device(const DeviceArray<T>& array) {
  return widened(array.values());
}
/// What the device sees of values that are stored in T: the input of the reference.
template <typename T>
std::vector<float> as_stored(const std::vector<float>& values) {
  return widened(rounded<T>(values));
}

/// A device copy of `values` that starts `offset` elements after a multiple of 16 bytes. With an
/// offset of 1, kernels must use their variant without vector loads.
template <typename T>
class OffsetArray {
 public:
  OffsetArray(std::vector<float> values, std::size_t offset) : offset_(offset) {
    values.insert(values.begin(), offset, kGuard);
    values.push_back(kGuard);
    array_ = on_device<T>(values);
  }

  T* data() const { return array_.data() + offset_; }

  /// Returns the elements, and expects their neighbors to be unchanged.
  std::vector<float> values() const {
    const std::vector<float> all = from_device(array_);
    for (std::size_t i = 0; i < offset_; ++i) EXPECT_EQ(all[i], kGuard);
    EXPECT_EQ(all.back(), kGuard);
    return {all.begin() + static_cast<std::ptrdiff_t>(offset_), all.end() - 1};
  }

 private:
  static constexpr float kGuard = -96;
  std::size_t offset_;
  DeviceArray<T> array_;
};

/// The offsets of an OffsetArray that select a kernel's vectorized and its scalar variant.
inline constexpr std::size_t kOffsets[] = {0, 1};

template <typename T>
std::vector<float> from_device(const OffsetArray<T>& array) {
  return array.values();
}

/// Results computed in fp32 within `tolerance`, then rounded to T: half a unit of the last place of
/// the element more, and of the smallest subnormal number where it underflows.
template <template <typename> class Array, typename T>
void expect_stored(const Array<T>& result, const std::vector<float>& want,
                   reference::Tolerance tolerance) {
  const std::vector<float> got = from_device(result);
  if constexpr (std::is_same_v<T, float>) return expect_close(got, want, tolerance);
  ASSERT_EQ(got.size(), want.size());
  const double largest = reference::largest_magnitude(std::span<const float>(want));
  const double smallest = std::is_same_v<T, Fp16> ? 0x1p-25 : 0;
  for (std::size_t i = 0; i < got.size(); ++i) {
    const double exact = want[i];
    const double allowed =
        tolerance.allowed(exact, largest) + 1.01 * kEpsilonOf<T> * std::abs(exact) + smallest;
    ASSERT_LE(std::abs(got[i] - exact), allowed)
        << "element " << i << ": " << got[i] << ", reference " << exact;
  }
}

}  // namespace stepcast

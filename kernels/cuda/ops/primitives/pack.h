// Vectorized loads and stores between global memory and fp32 registers, 16 bytes at a time where
// alignment allows.
#pragma once

#include <cstring>

#include "kernels/cuda/ops/primitives/launch.h"
#include "kernels/shapes/element.h"

namespace stepcast::cuda {

__device__ __forceinline__ float to_float(float x) { return x; }
__device__ __forceinline__ float to_float(Bf16 x) {
  return __int_as_float(static_cast<int>(x.bits) << 16);
}

#ifdef STEPCAST_EMULATED
inline float to_float(Fp16 x) { return widened(x); }
template <typename T>
T from_float(float x) {
  T result;
  store(result, x);
  return result;
}
template <typename T>
std::uint32_t pair_of(float low, float high) {
  const T elements[2] = {from_float<T>(low), from_float<T>(high)};
  std::uint32_t word = 0;
  std::memcpy(&word, elements, sizeof(word));
  return word;
}
template <typename T>
void split_pair(std::uint32_t word, float& low, float& high) {
  T elements[2];
  std::memcpy(elements, &word, sizeof(word));
  low = widened(elements[0]), high = widened(elements[1]);
}
template <int N>
void read_line(const void* from, std::uint32_t* words) {
  std::memcpy(words, from, N * sizeof(*words));
}
template <int N>
void write_line(void* to, const std::uint32_t* words) {
  std::memcpy(to, words, N * sizeof(*words));
}
#else
__device__ __forceinline__ float to_float(Fp16 x) {
  float result;
  asm("cvt.f32.f16 %0, %1;" : "=f"(result) : "h"(x.bits));
  return result;
}
/// Converts a float to T (float, Bf16 or Fp16), rounding to nearest with ties to even.
template <typename T>
__device__ __forceinline__ T from_float(float x) {
  if constexpr (sizeof(T) == sizeof(float)) {
    return x;
  } else {
    T result;
    if constexpr (std::is_same_v<T, Bf16>)
      asm("cvt.rn.bf16.f32 %0, %1;" : "=h"(result.bits) : "f"(x));
    else
      asm("cvt.rn.f16.f32 %0, %1;" : "=h"(result.bits) : "f"(x));
    return result;
  }
}
/// Rounds two floats to the 16-bit type T and packs them into 32 bits; `low` is the element at the
/// lower address.
template <typename T>
__device__ __forceinline__ std::uint32_t pair_of(float low, float high) {
  std::uint32_t word;
  if constexpr (std::is_same_v<T, Bf16>)
    asm("cvt.rn.bf16x2.f32 %0, %1, %2;" : "=r"(word) : "f"(high), "f"(low));
  else
    asm("cvt.rn.f16x2.f32 %0, %1, %2;" : "=r"(word) : "f"(high), "f"(low));
  return word;
}
/// Converts the two 16-bit values of type T packed in `word` to floats, with one instruction each.
/// The inverse of pair_of().
template <typename T>
__device__ __forceinline__ void split_pair(std::uint32_t word, float& low, float& high) {
  if constexpr (std::is_same_v<T, Bf16>) {
    low = __int_as_float(static_cast<int>(word << 16));
    high = __int_as_float(static_cast<int>(word & 0xffff0000U));
  } else {
    asm("{.reg .f16 l, h; mov.b32 {l, h}, %2; cvt.f32.f16 %0, l; cvt.f32.f16 %1, h;}"
        : "=f"(low), "=f"(high)
        : "r"(word));
  }
}

// Loads 4, 8 or 16 bytes of global memory in one transaction. Without inline PTX, the compiler
// splits some of these loads.
template <int N>
__device__ __forceinline__ void read_line(const void* from, std::uint32_t* words) {
  static_assert(N == 1 || N == 2 || N == 4);
  const std::size_t address = __cvta_generic_to_global(from);
  if constexpr (N == 4)
    asm volatile("ld.global.v4.b32 {%0, %1, %2, %3}, [%4];"
                 : "=r"(words[0]), "=r"(words[1]), "=r"(words[2]), "=r"(words[3])
                 : "l"(address)
                 : "memory");
  else if constexpr (N == 2)
    asm volatile("ld.global.v2.b32 {%0, %1}, [%2];"
                 : "=r"(words[0]), "=r"(words[1])
                 : "l"(address)
                 : "memory");
  else
    asm volatile("ld.global.b32 %0, [%1];" : "=r"(words[0]) : "l"(address) : "memory");
}
template <int N>
__device__ __forceinline__ void write_line(void* to, const std::uint32_t* words) {
  static_assert(N == 1 || N == 2 || N == 4);
  const std::size_t address = __cvta_generic_to_global(to);
  if constexpr (N == 4)
    asm volatile("st.global.v4.b32 [%0], {%1, %2, %3, %4};" ::"l"(address), "r"(words[0]),
                 "r"(words[1]), "r"(words[2]), "r"(words[3])
                 : "memory");
  else if constexpr (N == 2)
    asm volatile("st.global.v2.b32 [%0], {%1, %2};" ::"l"(address), "r"(words[0]), "r"(words[1])
                 : "memory");
  else
    asm volatile("st.global.b32 [%0], %1;" ::"l"(address), "r"(words[0]) : "memory");
}
#endif

/// N consecutive elements of type T, held in registers in their memory format for vectorized loads
/// and stores. Up to 16 bytes move in one memory transaction, 32 in two.
template <typename T, int N>
struct Pack {
  static constexpr int kWords = N * sizeof(T) / 4, kLine = kWords < 4 ? kWords : 4;
  std::uint32_t words[kWords];

  __device__ __forceinline__ void read(const T* from) {
#pragma unroll
    for (int i = 0; i < kWords; i += kLine)
      read_line<kLine>(from + i * 4 / static_cast<int>(sizeof(T)), words + i);
  }
  __device__ __forceinline__ void write(T* to) const {
#pragma unroll
    for (int i = 0; i < kWords; i += kLine)
      write_line<kLine>(to + i * 4 / static_cast<int>(sizeof(T)), words + i);
  }
  __device__ __forceinline__ void get(float (&values)[N]) const {
#pragma unroll
    for (int i = 0; i < kWords; ++i)
      if constexpr (sizeof(T) == 2)
        split_pair<T>(words[i], values[2 * i], values[2 * i + 1]);
      else
        values[i] = __int_as_float(static_cast<int>(words[i]));
  }
  __device__ __forceinline__ void set(const float (&values)[N]) {
#pragma unroll
    for (int i = 0; i < kWords; ++i)
      if constexpr (sizeof(T) == 2)
        words[i] = pair_of<T>(values[2 * i], values[2 * i + 1]);
      else
        words[i] = static_cast<std::uint32_t>(__float_as_int(values[i]));
  }
};

template <typename T>
struct Pack<T, 1> {
  T element;
  __device__ __forceinline__ void read(const T* from) { element = *from; }
  __device__ __forceinline__ void write(T* to) const { *to = element; }
  __device__ __forceinline__ void get(float (&values)[1]) const { values[0] = to_float(element); }
  __device__ __forceinline__ void set(const float (&values)[1]) {
    element = from_float<T>(values[0]);
  }
};

template <int N, typename T>
__device__ __forceinline__ void load(const T* from, float (&values)[N]) {
  Pack<T, N> pack;
  pack.read(from);
  pack.get(values);
}

template <int N, typename T>
__device__ __forceinline__ void save(T* to, const float (&values)[N]) {
  Pack<T, N> pack;
  pack.set(values);
  pack.write(to);
}

/// The vector width for a kernel with element types T: the number of elements of the narrowest type
/// that fit in 16 bytes.
template <typename... T>
inline constexpr int kWidest = ((sizeof(T) == 2) || ...) ? 8 : 4;

inline bool aligned(const void* pointer) {
  return reinterpret_cast<std::uintptr_t>(pointer) % 16 == 0;
}

}  // namespace stepcast::cuda

#include "kernels/runtime/ranks/element.h"

#include <algorithm>
#include <functional>
#include <type_traits>

#include "kernels/shapes/element.h"
#include "sim/base/error.h"

namespace stepcast {
namespace {

template <typename T>
void combine_as(ReduceOp reduce, const std::byte* a_bytes, const std::byte* b_bytes,
                std::byte* out_bytes, std::size_t count) {
  const auto* a = reinterpret_cast<const T*>(a_bytes);
  const auto* b = reinterpret_cast<const T*>(b_bytes);
  auto* out = reinterpret_cast<T*>(out_bytes);
  const auto apply = [&](auto operation) {
    for (std::size_t i = 0; i < count; ++i) {
      if constexpr (std::is_arithmetic_v<T>)
        out[i] = operation(a[i], b[i]);
      else  // Bf16 and Fp16 are combined in fp32, and each result is rounded.
        store(out[i], operation(widened(a[i]), widened(b[i])));
    }
  };
  if (reduce == ReduceOp::kSum) return apply(std::plus{});
  apply([](auto x, auto y) { return std::max(x, y); });
}

}  // namespace

Element element_of(Dtype dtype) {
  switch (dtype) {
    case Dtype::kFp32:
    case Dtype::kTf32:
      return Element::kFp32;
    case Dtype::kFp16:
      return Element::kFp16;
    case Dtype::kBf16:
      return Element::kBf16;
    case Dtype::kFp8:
    case Dtype::kFp4:
      return Element::kByte;
  }
  STEPCAST_CHECK(false, "a dtype without elements");
}

void combine(Element element, ReduceOp reduce, const std::byte* a, const std::byte* b,
             std::byte* out, std::size_t count) {
  switch (element) {
    case Element::kFp64:
      return combine_as<double>(reduce, a, b, out, count);
    case Element::kFp32:
      return combine_as<float>(reduce, a, b, out, count);
    case Element::kFp16:
      return combine_as<Fp16>(reduce, a, b, out, count);
    case Element::kBf16:
      return combine_as<Bf16>(reduce, a, b, out, count);
    case Element::kInt64:
      return combine_as<std::int64_t>(reduce, a, b, out, count);
    case Element::kInt32:
      return combine_as<std::int32_t>(reduce, a, b, out, count);
    case Element::kByte:
      break;
  }
  throw Error(ErrorKind::kUnsupported,
              "fp8 can be sent between ranks but not reduced: reduce fp32, bf16 or fp16");
}

}  // namespace stepcast

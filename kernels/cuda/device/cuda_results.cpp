#include <type_traits>

#include "kernels/cuda/device/device_results.h"

namespace stepcast {
namespace {

cuda::MatrixBatch batch_of(const Layout& layout) {
  return {.outer = layout.outer.count,
          .inner = layout.inner.count,
          .outer_stride = layout.outer.stride,
          .inner_stride = layout.inner.stride,
          .repeat = layout.repeat};
}

}  // namespace

AddedOnDevice::AddedOnDevice(const LiveOperand& result, DeviceContext& context, ScratchUse use)
    : result_(result), context_(context) {
  if (!result) return;
  if (size_of(result.dtype) == sizeof(float)) {
    to_ = elements<float>(result);
    clear_on_device_unless_added_to(result, context);
    return;
  }
  const std::int64_t count = result.layout.elements();
  STEPCAST_CHECK(result.layout.contiguous(), "a 16-bit sum has gaps");
  to_ = context.scratch_floats(count, use);
  fill_zero(to_, static_cast<std::size_t>(count) * sizeof(float), context.stream());
}

void AddedOnDevice::finish() const {
  if (!result_ || size_of(result_.dtype) == sizeof(float)) return;
  const std::int64_t count = result_.layout.elements();
  with_element_type(result_.dtype, [&]<typename T>() {
    cuda::copy({.rows = 1, .cols = count, .from_stride = count, .to_stride = count},
               static_cast<const float*>(to_), elements<T>(result_), result_.add, context_);
  });
}

void clear_on_device_unless_added_to(const LiveOperand& result, DeviceContext& context) {
  if (result.add) return;
  const Layout& layout = result.layout;
  with_element_type(result.dtype, [&]<typename T>() {
    cuda::clear(layout.rows, layout.columns, layout.row_stride, elements<T>(result), context,
                batch_of(layout));
  });
}

void keep_all_on_device(const LiveOperand& mask, DeviceContext& context) {
  if (mask) cuda::fill_bytes(mask.layout.elements(), 1, mask.bytes(), context);
}

void copy_or_add_on_device(const LiveOperand& x, const LiveOperand& y, DeviceContext& context) {
  const CopyShape block{.rows = x.layout.rows,
                        .cols = x.layout.columns,
                        .from_stride = x.layout.row_stride,
                        .to_stride = y.layout.row_stride};
  with_element_type(x.dtype, [&]<typename From>() {
    with_element_type(y.dtype, [&]<typename To>() {
      if constexpr (std::is_same_v<From, To> || sizeof(From) != sizeof(To))
        cuda::copy(block, static_cast<const From*>(elements<From>(x)), elements<To>(y), y.add,
                   context, batch_of(x.layout), batch_of(y.layout));
      else
        STEPCAST_CHECK(false, "bf16 and fp16 are mixed");
    });
  });
}

}  // namespace stepcast

// Reproduces how PyTorch's TensorIterator chooses an elementwise kernel
// (aten/src/ATen/native/cuda/CUDALoops.cuh).
#include <algorithm>

#include "sim/base/plain_text.h"
#include "sim/capture/cuda/launches.h"

namespace stepcast {
namespace {

/// Returns whether `tensor` is a Python number, which is passed to a kernel by value. A one-element
/// tensor on the GPU does not qualify: it is broadcast like any other tensor.
bool is_host_scalar(const RecordedTensor& tensor) {
  return tensor.elements() <= 1 && (tensor.allocation == kNone || tensor.bytes == 8);
}

bool is_broadcast(const RecordedTensor& tensor, const RecordedTensor& result) {
  const double least_size = tensor.is_floating ? real(size_of(tensor.dtype)) : 1;
  return tensor.elements() < result.elements() || tensor.bytes < least_size * tensor.elements();
}

/// Returns whether `tensor` has no gaps in memory. A tensor with irregular strides counts as dense
/// if it covers its whole allocation.
bool is_dense(const RecordedTensor& tensor, const RankRecord& rank) {
  return tensor.layout != TensorLayout::kStrided ||
         (tensor.allocation != kNone &&
          tensor.bytes >= real(rank.memory.allocations[tensor.allocation].size.value()));
}

bool have_one_dtype(const RecordedTensor& a, const RecordedTensor& b) {
  return a.dtype == b.dtype && a.is_floating == b.is_floating;
}

/// Returns whether the kernel must cast `input` to the dtype of `result`. Except in a copy, only
/// differing floating-point dtypes need a cast, because kernels natively take boolean masks and
/// return boolean comparison results.
bool casts(const RecordedTensor& input, const RecordedTensor& result, bool is_copy) {
  if (!is_copy) return input.is_floating && result.is_floating && input.dtype != result.dtype;
  return !have_one_dtype(input, result) ||
         (input.bytes != result.bytes && !is_broadcast(input, result));
}

}  // namespace

CudaKernel elementwise_kernel(const Launches& launches, std::size_t skipped) {
  const RecordedTensor& result = launches.result();
  const bool is_copy = is_listed(launches.name(), "aten.copy_ aten._to_copy");
  bool is_strided = !is_dense(result, launches.rank), has_cast = false;
  for (std::size_t index = skipped; index < launches.op.inputs.size(); ++index) {
    const RecordedTensor& input = launches.op.inputs[index];
    if (is_host_scalar(input)) continue;
    // A copy from fp32 to 16 bits does not count as a cast, because PyTorch has a dedicated kernel
    // for it without dynamic casting.
    const bool narrows = is_copy && input.is_floating && size_of(result.dtype) == 2 &&
                         input.bytes == 2 * result.bytes;
    has_cast |= !narrows && casts(input, result, is_copy);
    const bool is_repeated = is_broadcast(input, result);
    if (!is_repeated && input.layout != result.layout &&
        std::max(input.layout, result.layout) != TensorLayout::kStrided)
      return CudaKernel::kTransposing;
    is_strided |= is_repeated || input.layout != result.layout || !is_dense(input, launches.rank);
  }
  if (is_strided) return has_cast ? CudaKernel::kStridedCast : CudaKernel::kStrided;
  return has_cast ? CudaKernel::kUnrolled : CudaKernel::kVectorized;
}

}  // namespace stepcast

// Stubs of the cuDNN attention classes for builds without cuDNN. In such builds, live mode falls
// back to stepcast's own attention kernels, and the profiler reports cuDNN attention as not timed.
#include "kernels/cuda/ops/libraries/cudnn_version.h"
#include "kernels/cuda/ops/libraries/framework_attention.h"
#include "kernels/cuda/ops/libraries/library_attention.h"
#include "kernels/shapes/element.h"
#include "sim/base/error.h"

namespace stepcast::cuda {

std::optional<std::string> cudnn_version() { return std::nullopt; }

struct LibraryAttention::State {};
LibraryAttention::LibraryAttention(DeviceContext& /*context*/) {}
LibraryAttention::~LibraryAttention() = default;

template <typename T>
bool LibraryAttention::forward(const AttentionShape& /*shape*/,
                               const AttentionOperands<T>& /*operands*/) {
  return false;
}

template bool LibraryAttention::forward(const AttentionShape&, const AttentionOperands<Bf16>&);
template bool LibraryAttention::forward(const AttentionShape&, const AttentionOperands<Fp16>&);

struct FrameworkAttention::State {};
FrameworkAttention::FrameworkAttention(DeviceContext& /*context*/) {}
FrameworkAttention::~FrameworkAttention() = default;

void FrameworkAttention::run(const FrameworkAttentionCall& /*call*/) {
  throw Error(ErrorKind::kUnsupported, std::string(kCudnnIsAbsent));
}

}  // namespace stepcast::cuda

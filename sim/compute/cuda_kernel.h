// The classes of CUDA kernels that PyTorch, cuBLAS and cuDNN launch, other than the standard GEMM,
// attention and convolution kernels in kernels.h. sim/capture/cuda chooses the classes for each
// operator, and sim/cost predicts their times.
#pragma once

#include <cstdint>
#include <iterator>
#include <string_view>

namespace stepcast {

enum class CudaKernel : std::uint8_t {
  kUnknown,
  kVectorized,      ///< elementwise, on dense tensors of one layout and dtype
  kTranscendental,  ///< like kVectorized, with a costly function such as GELU
  kUnrolled,        ///< elementwise, on dense tensors with a cast
  kStrided,         ///< elementwise, with an offset computed for each element
  kStridedCast,     ///< like kStrided, with a cast
  kTransposing,     ///< elementwise, on tensors whose innermost dimensions differ
  kForeach,         ///< elementwise, on lists of tensors
  kDropout,
  kCat,
  kStridedCat,
  kReduction,
  kGather,
  kScatter,
  kWarpSoftmax,      ///< A warp keeps a row in registers.
  kBlockSoftmax,     ///< A thread block keeps a row in shared memory.
  kRereadSoftmax,    ///< A thread block reads a row again for each pass.
  kSoftmaxBackward,  ///< softmax backward, for rows that are too long for one warp
  kLayerNorm,
  kLayerNormBackward,
  kChannelNorm,       ///< batch and group norms, with a thread block for each channel or group
  kChannelsLastNorm,  ///< cuDNN's batch norm for channels last
  kPooling,
  kPoolingBackward,
  kCompiledPointwise,
  kCompiledReduction,  ///< a reduction of torch.compile, or a Triton or extension kernel
  kThinGemm,
  kUnalignedGemm,  ///< a GEMM whose rows are aligned to only 4 or 8 bytes
  kOddGemm,        ///< a GEMM whose rows have an odd number of 16-bit elements
  kEfficientAttention,
  /// Attention with a mask: the forward pass of SDPA's memory-efficient kernel, and both passes of
  /// cuDNN's kernel.
  kMaskedAttention,
  kEfficientAttentionBackward,
  kImplicitGemm,        ///< a convolution on tensor cores
  kTf32Wgrad,           ///< a convolution's TF32 weight gradient, which transposes its operands
  kNarrowImplicitGemm,  ///< a convolution with under 64 channels per group, in any pass
  kDirectConvolution,   ///< a convolution of few channels, without tensor cores
  kDepthwiseConvolution,
  kLayoutConversion,  ///< cuDNN's copy to or from channels last
  kPinnedCopy,        ///< a copy between pinned host memory and the device
  kPageableCopy,
};

/// The names of the kernel classes that have a fitted time model, in the order of CudaKernel from
/// kVectorized to kLayoutConversion.
inline constexpr std::string_view kCudaKernelNames[] = {"vectorized",
                                                        "transcendental",
                                                        "unrolled",
                                                        "strided",
                                                        "strided_cast",
                                                        "transposing",
                                                        "foreach",
                                                        "dropout",
                                                        "cat",
                                                        "strided_cat",
                                                        "reduction",
                                                        "gather",
                                                        "scatter",
                                                        "warp_softmax",
                                                        "block_softmax",
                                                        "reread_softmax",
                                                        "softmax_backward",
                                                        "layer_norm",
                                                        "layer_norm_backward",
                                                        "channel_norm",
                                                        "channels_last_norm",
                                                        "pooling",
                                                        "pooling_backward",
                                                        "compiled_pointwise",
                                                        "compiled_reduction",
                                                        "thin_gemm",
                                                        "unaligned_gemm",
                                                        "odd_gemm",
                                                        "efficient_attention",
                                                        "masked_attention",
                                                        "efficient_attention_backward",
                                                        "implicit_gemm",
                                                        "tf32_wgrad",
                                                        "narrow_implicit_gemm",
                                                        "direct_convolution",
                                                        "depthwise_convolution",
                                                        "layout_conversion"};

/// Returns the position of `kernel` in kCudaKernelNames.
constexpr std::size_t model_index(CudaKernel kernel) {
  return static_cast<std::size_t>(kernel) - 1;
}
static_assert(model_index(CudaKernel::kPinnedCopy) == std::size(kCudaKernelNames));

constexpr bool is_host_copy(CudaKernel kernel) { return kernel >= CudaKernel::kPinnedCopy; }

}  // namespace stepcast

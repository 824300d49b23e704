#include "sim/capture/sdpa_backend.h"

#include "sim/topology/generation.h"

namespace stepcast {

std::int64_t capability_of(const RankHeader& header) {
  if (header.compute_capability > 0) return header.compute_capability;
  return default_cuda_features(header.generation, header.gpu).compute_capability;
}

// The cuDNN in PyPI's build of PyTorch 2.10, the oldest supported release, is too old for that.
bool prefers_cudnn(const RankHeader& header, std::int64_t capability) {
  return capability >= 90 && capability < 110 && !header.torch.starts_with("2.10.");
}

std::string attention_operator(const RankHeader& header, std::int64_t capability,
                               const RecordedTensor& query, std::int64_t value_dim, bool has_mask) {
  if (capability == 0) return "aten._scaled_dot_product_flash_attention_for_cpu";
  const bool has_choice =
      capability >= 80 && (query.dtype == Dtype::kBf16 || query.dtype == Dtype::kFp16);
  const std::int64_t head_dim = query.shape.back();
  const bool fits_cudnn =
      head_dim % 8 == 0 && value_dim % 8 == 0 &&
      ((head_dim <= 128 && value_dim <= 128) || (head_dim == 192 && value_dim == 128));
  if (has_choice && fits_cudnn && prefers_cudnn(header, capability))
    return "aten._scaled_dot_product_cudnn_attention";
  return has_choice && !has_mask && head_dim == value_dim && head_dim <= 256
             ? "aten._scaled_dot_product_flash_attention"
             : "aten._scaled_dot_product_efficient_attention";
}

}  // namespace stepcast

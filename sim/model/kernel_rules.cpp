#include "sim/model/kernel_rules.h"

#include <algorithm>

namespace stepcast {
namespace {

using enum KernelSite;
using enum KernelForm;
using Query = const KernelQuery&;

constexpr std::int64_t kWidestFlashHead = 256;

/// Returns whether the layer has causal attention that the software may fuse through `api`.
bool attends_with(Query q, AttentionApi api) {
  return q.layer.used_mixer() == Mixer::kAttention && q.model.causal &&
         !q.model.has_sparse_attention() &&
         (q.traits.flash_attention || q.traits.efficient_attention) && q.attention() == api;
}

/// Context parallelism replaces SDPA's kernel, and without `flash_attention` the stack names it.
bool sdpa_chooses(Query q) {
  return attends_with(q, AttentionApi::kSdpa) && q.cp == 1 && q.traits.flash_attention;
}

bool block_masks_keys(Query q) {
  return std::ranges::any_of(q.layer.blocks,
                             [&](const auto& name) { return q.model.block(name)->masks_keys; });
}

bool has_mask(Query q) {
  const std::int64_t span = std::max(q.layer.window, q.layer.chunk);
  return block_masks_keys(q) || q.has_documents || q.has_padding || (span > 0 && span <= q.seq_len);
}

/// Context parallelism drops masks, so it needs a sparse kernel, such as Axolotl's.
bool masks_sparse_keys(Query q) {
  return q.model.has_sparse_attention() && q.cp == 1 && q.traits.flash_attention &&
         q.traits.attn_implementation != AttentionApi::kNative;
}

bool has_delta_rule(Query q) {
  return is_recurrent(q.layer.mixer) && q.layer.mixer != Mixer::kMamba2;
}

constexpr KernelRule kRules[] = {
    {kAttention, kCannotStart,
     [](Query q) {
       return attends_with(q, AttentionApi::kFlash) && q.model.head_dim > kWidestFlashHead;
     },
     "FlashAttention takes heads of at most 256 features", "use SDPA or FlexAttention",
     "Dao-AILab/flash-attention issue 2427"},
    {kAttention, kCannotStart,
     [](Query q) {
       return q.traits.attn_implementation == AttentionApi::kFlash && q.model.causal &&
              (q.layer.chunk > 0 || block_masks_keys(q) ||
               (q.model.has_sparse_attention() && q.cp == 1));
     },
     "Transformers has no FlashAttention for chunked or sparse attention", "use SDPA",
     "Transformers 5.17, modeling_llama4.py and modeling_deepseek_v32.py"},
    {kAttention,
     kCannotStart,
     [](Query q) {
       return q.traits.attn_implementation == AttentionApi::kFlash &&
              attends_with(q, AttentionApi::kFlash) &&
              !q.model.attention_sinks;  // That kernel comes from the Hub.
     },
     "FlashAttention is selected, but flash-attn is not installed",
     "install it, or use SDPA",
     "Transformers 5.17, modeling_utils.py",
     {{Package::kFlashAttn}}},
    {kAttention, kUnfused,
     [](Query q) {
       return attends_with(q, AttentionApi::kSdpa) && q.cp == 1 &&
              q.model.position_embedding == PositionEmbedding::kAlibi;
     },
     "eager attention, since SDPA has no ALiBi", "Transformers has no other kernel for it",
     "Transformers 5.17, modeling_bloom.py"},
    {kAttention, kUnfused,
     [](Query q) { return masks_sparse_keys(q) && q.model.grouped_output.is_used(); },
     "eager attention over all keys, since Transformers has no other kernel for DeepSeek-V4",
     "Megatron-LM has a sparse kernel", "Transformers 5.20, modeling_deepseek_v4.py"},
    {kAttention, kMasked, masks_sparse_keys,
     "SDPA with a mask in place of sparse attention, and an indexer that stores all scores",
     "Megatron-LM has a sparse kernel", "Transformers 5.20, modeling_deepseek_v32.py"},
    {kAttention, kMasked, [](Query q) { return sdpa_chooses(q) && has_mask(q); },
     "SDPA with a mask, which skips no score", "FlashAttention and FlexAttention skip them",
     "Transformers 5.17, masking_utils.py"},
    {kAttention,
     kUnfused,
     [](Query q) {
       return sdpa_chooses(q) && q.model.head_dim > kWidestFlashHead &&
              q.model.num_kv_heads < q.model.num_heads;
     },
     "SDPA's math kernel for grouped heads wider than 256, which stores all scores",
     "upgrade Transformers",
     "huggingface/transformers pull request 46960",
     {{Package::kTransformers, {}, {5, 13}}}},
    {kAttention, kEfficient,
     [](Query q) {
       const LatentAttention& latent = q.model.latent_attention;
       return sdpa_chooses(q) && (q.model.head_dim > kWidestFlashHead ||
                                  (latent.is_used() && latent.value_head_dim != q.model.head_dim));
     },
     "SDPA's memory-efficient kernel, since its flash kernel does not take these heads",
     "FlexAttention takes them", "PyTorch 2.10, sdp_utils.cpp"},
    {kScan,
     kUnfused,
     has_delta_rule,
     "the delta rule in plain PyTorch",
     "install flash-linear-attention",
     "huggingface/transformers issue 48718",
     {{Package::kFla}}},
    {kScan,
     kUnfused,
     [](Query q) { return q.layer.mixer == Mixer::kMamba2; },
     "Mamba's scan in plain PyTorch",
     "install mamba-ssm",
     "Transformers 5.17, modeling_nemotron_h.py",
     {{Package::kMambaSsm}}},
    {kConvolution,
     kUnfused,
     [](Query q) { return is_recurrent(q.layer.mixer); },
     "the causal convolution in plain PyTorch",
     "install causal-conv1d",
     "huggingface/transformers pull request 48692",
     {{Package::kCausalConv}}},
    {kPatches,
     kUnfused,
     [](Query q) { return q.has_frames; },
     "PyTorch 2.9 runs the Conv3d of the patch embedding without cuDNN, one patch at a time",
     "use another release of PyTorch",
     "pytorch/pytorch issue 174051",
     {{Package::kTorch, {2, 9}, {2, 10}}}},
    {kStreams, kUnfused,
     [](Query q) {
       return q.traits.attn_implementation != AttentionApi::kNative &&
              q.model.residual_streams > 1 && q.model.stream_weights;
     },
     "hyper-connections in plain PyTorch, which saves the streams in fp32",
     "Transformers has no fused kernel for them", "Transformers 5.17, modeling_deepseek_v4.py"},
    {kExperts, kUnfused,
     [](Query q) {
       return q.traits.attn_implementation != AttentionApi::kNative && q.model.experts.are_used() &&
              q.model.experts.scales_inputs;
     },
     "Transformers runs all experts of Llama 4 on every token",
     "Megatron-LM and torchtitan route them", "Transformers 5.17, modeling_llama4.py"},
    {kExperts,
     kMasked,
     [](Query q) {
       return q.model.experts.are_used() && q.traits.expert_kernel == ExpertKernel::kGroupedMm;
     },
     "Transformers 5.17 masks the experts' rows around each grouped GEMM",
     "upgrade Transformers",
     "huggingface/transformers pull request 48201",
     {{Package::kTransformers, {5, 17}, {5, 18}}}},
};

}  // namespace

AttentionApi KernelQuery::attention() const {
  if (traits.attn_implementation == AttentionApi::kSdpa && model.attention_sinks)
    return AttentionApi::kFlex;
  const bool prefers_flash =
      (has_documents && !traits.dense_document_mask) ||
      // Ulysses drops the mask, from which SDPA would learn of the window.
      (cp > 1 && !traits.fsdp2 && layer.window > 0 && layer.window < seq_len);
  const auto lacks_flash_kernel = [&](const LayerRun& run) {
    return run.head_dim > kWidestFlashHead || run.chunk > 0;
  };
  if (traits.attn_implementation != AttentionApi::kSdpa || !prefers_flash ||
      model.position_embedding == PositionEmbedding::kAlibi || model.head_dim > kWidestFlashHead ||
      lacks_flash_kernel(layer) || std::ranges::any_of(model.layer_runs, lacks_flash_kernel))
    return traits.attn_implementation;
  return AttentionApi::kFlash;
}

std::span<const KernelRule> kernel_rules() { return kRules; }

const KernelRule* kernel_rule(KernelSite site, const KernelQuery& query) {
  for (const KernelRule& rule : kRules) {
    const auto is_covered = [&](const auto& one) { return rule.covers(one.first, one.second); };
    if (rule.site == site &&
        (!rule.releases || std::ranges::any_of(query.traits.packages, is_covered)) &&
        rule.suits(query))
      return &rule;
  }
  return nullptr;
}

bool sdpa_avoids_cudnn(const Traits& traits) {
  return traits.attn_implementation == AttentionApi::kSdpa &&
         traits.packages.contains(Package::kTorch) && !sdpa_prefers_cudnn(traits);
}

bool sdpa_prefers_cudnn(const Traits& traits) {
  const auto torch = traits.packages.find(Package::kTorch);
  return torch != traits.packages.end() && torch->second >= Version{2, 11};
}

}  // namespace stepcast

#include "sim/compute/mixer_work.h"

#include <algorithm>
#include <initializer_list>

#include "sim/base/error.h"

namespace stepcast {
namespace {

double product_of(std::initializer_list<std::int64_t> factors) {
  double product = 1;
  for (const std::int64_t factor : factors) product *= static_cast<double>(factor);
  return product;
}

/// The FLOPs and memory traffic of a kernel. `elements` counts the values moved in the kernel's
/// dtype, and `words` counts the 4-byte scores or indices.
struct MixerWork {
  double flops = 0, elements = 0, words = 0;
};

/// Returns the work of `kernel`, given the FLOPs and the input and output element counts of its
/// forward pass. A backward kernel has twice the FLOPs; it reads the inputs and the output
/// gradient, and writes the input gradients.
MixerWork in_pass(const Kernel& kernel, double flops, double inputs, double outputs) {
  const double times = info(kernel.kind).pass == KernelPass::kForward ? 1 : 2;
  return {.flops = times * flops, .elements = times * inputs + outputs};
}

MixerWork causal_conv_work(const Kernel& kernel) {
  const CausalConvDims d = causal_conv_dims(kernel);
  const double elements = product_of({d.batch, d.seq, d.channels});
  return in_pass(kernel, elements * product_of({2, d.window}),
                 elements + product_of({d.channels, d.window}), elements);
}

MixerWork scan_work(const Kernel& kernel, bool delta_rule) {
  const ScanDims d = scan_dims(kernel);
  const double tokens = product_of({d.batch, d.seq});
  const double keys = product_of({d.key_heads, d.key_dim});
  const double values = product_of({d.value_heads, d.value_dim});
  const double states = product_of({d.value_heads, d.key_dim, d.value_dim});
  // Count the FLOPs per token. The delta rule has three GEMMs with the state and five within a
  // chunk. Of these five, three scale with key_dim (K K^T, Q K^T and the transformed keys), and two
  // with value_dim (the transformed values and the output) [Yang et al. 2024, Gated Delta
  // Networks]. Mamba-2 has two GEMMs with the state and two within a chunk: C B^T for each group,
  // and the output [Dao and Gu 2024, Transformers are SSMs].
  const double flops = delta_rule ? 6 * states + product_of({2, kDeltaRuleChunk, d.value_heads,
                                                             3 * d.key_dim + 2 * d.value_dim})
                                  : 4 * states + 2 * kMambaChunk * (keys + values);
  const double gates = product_of({d.value_heads, d.decays + (delta_rule ? 1 : 0)});
  return in_pass(kernel, tokens * flops, tokens * (2 * keys + values + gates), tokens * values);
}

MixerWork sparse_work(const Kernel& kernel) {
  using enum KernelKind;
  const SparseDims d = sparse_dims(kernel);
  const double rows = product_of({d.batch, d.queries, d.heads});
  const double inputs = rows * product_of({d.head_dim}) + product_of({d.batch, d.keys, d.head_dim});
  const double outputs = rows * product_of({d.value_dim}), chosen = d.chosen_pairs();
  const auto gemms = [&](double pairs, std::int64_t depth) {
    return pairs * product_of({2, d.heads, depth});
  };
  switch (kernel.kind) {
    case kIndexScoresForward:
      return {gemms(d.causal_pairs(), d.head_dim), inputs + rows, d.causal_pairs()};
    case kIndexScoresBackward:  // three GEMMs: the recomputed scores, dq and dk
      return {gemms(chosen, 3 * d.head_dim), 2 * (inputs + rows), 2 * chosen};
    case kChooseKeys:
      return {0, 0, d.causal_pairs() + chosen};
    case kSparseAttentionForward:
      return {gemms(chosen, d.head_dim + d.value_dim), inputs + outputs, chosen + rows};
    case kSparseAttentionBackward:  // The five GEMMs of FlashAttention.
      return {gemms(chosen, 3 * d.head_dim + 2 * d.value_dim), 2 * (inputs + outputs),
              chosen + rows};
    default:
      throw InternalError("not a kernel of a token mixer");
  }
}

MixerWork mixer_work(const Kernel& kernel) {
  switch (kernel.kind) {
    case KernelKind::kCausalConvForward:
    case KernelKind::kCausalConvBackward:
      return causal_conv_work(kernel);
    case KernelKind::kDeltaRuleForward:
    case KernelKind::kDeltaRuleBackward:
      return scan_work(kernel, true);
    case KernelKind::kMambaScanForward:
    case KernelKind::kMambaScanBackward:
      return scan_work(kernel, false);
    default:
      return sparse_work(kernel);
  }
}

}  // namespace

double SparseDims::causal_pairs() const {
  const auto seeing = static_cast<double>(std::min(queries, keys));
  return static_cast<double>(batch) * seeing * (static_cast<double>(keys) - seeing / 2);
}

double SparseDims::chosen_pairs() const {
  return product_of({batch, queries, std::min(chosen, keys)});
}

Flops mixer_flops(const Kernel& kernel) { return Flops(mixer_work(kernel).flops); }

Bytes mixer_bytes(const Kernel& kernel) {
  const MixerWork work = mixer_work(kernel);
  const double bytes = work.elements * static_cast<double>(size_of(kernel.dtype)) + 4 * work.words;
  STEPCAST_CHECK(bytes < 0x1p63, "a kernel's size exceeds 64 bits");
  return Bytes(static_cast<std::int64_t>(bytes));
}

}  // namespace stepcast

#include "sim/plan/job_kernels.h"

#include <algorithm>

#include "sim/model/vision_tower.h"
#include "sim/plan/microbatches.h"
#include "sim/plan/sequence_lengths.h"

namespace stepcast {

bool masks_padding(const Plan& plan, const Training& training) {
  if (!has_lengths(training) || training.lengths->masks_documents()) return false;
  const SequenceLengths& lengths = *training.lengths;
  // Transformers drops a mask without zeros. A list is not searched, since this runs for each plan.
  const bool is_constant = lengths.listed.empty() ? lengths.sd == 0 : lengths.listed.size() == 1;
  const double length =
      lengths.listed.empty() ? lengths.mean : static_cast<double>(lengths.listed[0]);
  if (is_constant)
    return lengths.batching == Batching::kPaddedToMax &&
           length < static_cast<double>(training.seq_len - lengths.image_tokens);
  return lengths.batching == Batching::kPaddedToMax ||
         (lengths.batching == Batching::kPadded && plan.micro_batch_size > 1);
}

KernelQuery kernel_query(const LayerType& layer, const Plan& plan, const Training& training,
                         const Traits& traits) {
  return {.model = layer.model,
          .layer = layer.kind,
          .traits = traits,
          .seq_len = training.seq_len,
          .cp = plan.cp,
          .has_documents = has_lengths(training) && training.lengths->masks_documents(),
          .has_padding = masks_padding(plan, training)};
}

std::vector<const KernelRule*> job_kernel_rules(const Model& model,
                                                std::span<const LayerType> layers, const Plan& plan,
                                                const Training& training, const Traits& traits) {
  using enum KernelSite;
  std::vector<const KernelRule*> rules;
  if (traits.attn_implementation == AttentionApi::kNative && traits.packages.empty()) return rules;
  for (const LayerType& layer : layers) {
    KernelQuery query = kernel_query(layer, plan, training, traits);
    query.has_frames = tower_has_frames(model);
    for (const KernelSite site : {kAttention, kScan, kConvolution, kPatches, kExperts, kStreams})
      if (const KernelRule* const rule = kernel_rule(site, query);
          rule != nullptr && std::ranges::count(rules, rule) == 0)
        rules.push_back(rule);
    for (const std::string& name : layer.kind.blocks)
      for (const BlockStep& step : layer.model.block(name)->steps) {
        if (step.kind <= BlockStep::Kind::kAttention) continue;
        const LayerType scan{
            layer.model,
            {{.mixer = step.kind >= BlockStep::Kind::kMamba2 ? Mixer::kMamba2 : Mixer::kKda}}};
        if (const KernelRule* const rule =
                kernel_rule(kScan, kernel_query(scan, plan, training, traits));
            rule != nullptr && !std::ranges::contains(rules, rule))
          rules.push_back(rule);
      }
  }
  return rules;
}

}  // namespace stepcast

#include "sim/lowering/parameter_group.h"

namespace stepcast {

ParameterGroup ParameterGroup::of(const Weight& weight, const Step& step) {
  const bool trained = !weight.frozen;
  ParameterGroup group{.home = weight.home,
                       .optimizer = trained ? &step.optimizer : nullptr,
                       .quantized = weight.quantized,
                       .storage = step.weight_dtype(),
                       .read = step.shape.storage(),
                       .has_master = trained && step.has_master_copy(),
                       .computed = step.gradient_dtype(),
                       .reduced = step.reduced_dtype(),
                       .summed = step.sum_dtype(),
                       .data = {"data", step.sharers()},
                       .copies = step.copies(),
                       .secondary = {"secondary"},
                       .tensor = {"tensor", step.plan.tp},
                       .experts = {"experts"},
                       .shards_gradients = trained && step.splits_gradients(),
                       .shards_parameters = step.splits_parameters()};
  if (step.keeps_root_gathered()) group.of_mtp_layer = weight.of_mtp_layer;
  if (!trained && !step.widens_frozen_weights()) group.storage = group.read;
  if (weight.quantized) group.storage = group.read = Dtype::kFp8;
  if (group.is_dense()) {
    if (step.has_second_copy()) group.secondary.size = step.plan.replicas.secondary_group;
  } else {
    group.data = {"experts.data", step.experts.sharers};
    group.copies = step.experts.copies;
    group.tensor = {"experts.tensor", step.experts.tensor_ranks};
    group.experts.size = step.experts.ranks;
  }
  group.shards_optimizer = step.plan.zero_stage >= 1 && group.data.size > 1;
  // The parameters must be padded to split into equal slices if the optimizer is sharded, and also
  // in multi-site training (DiLoCo, local SGD), where each rank of a site exchanges one slice with
  // the other sites.
  group.pads = group.shards_optimizer || step.plan.sites > 1;
  // DeepSpeed's stages 1 and 2 send each slice only to its owner if it is in a contiguous bucket,
  // and they do not all-reduce that bucket (average_tensor in stage_1_and_2.py).
  const bool all_reduces =
      step.runs_under_deepspeed() && step.plan.zero_stage < 3 &&
      (step.traits.multi_rank_bucket_allreduce || !step.traits.contiguous_gradients);
  if (group.shards_optimizer && !all_reduces &&
      step.plan.replicas.grad_reduction == GradReduction::kReduceScatter)
    group.reduction = CollectiveKind::kReduceScatter;
  return group;
}

bool ParameterGroup::updates_by_tensor() const {
  return trained() && (optimizer->update == KernelKind::kLambDirection ||
                       optimizer->update == KernelKind::kMomentum ||
                       optimizer->update == KernelKind::kFactorDirection);
}

}  // namespace stepcast

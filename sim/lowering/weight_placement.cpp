#include "sim/lowering/weight_placement.h"

#include <algorithm>

namespace stepcast {
namespace {

enum class Treatment : std::uint8_t { kPartial, kWhole, kSplit };

/// Without tensor parallelism all are treated alike.
Treatment treatment_of(const Weight& weight, const Step& step) {
  if (weight.shape.split != SplitAxis::kWhole) return Treatment::kSplit;
  if (weight.partial_gradient) return Treatment::kPartial;
  return step.plan.tp == 1 || weight.home == WeightHome::kExperts ? Treatment::kSplit
                                                                  : Treatment::kWhole;
}

/// Returns the elements by which FSDP2 pads the first dimension of a weight to a multiple of the
/// ranks. With expert parallelism, frameworks shard experts along a longer dimension instead. FSDP1
/// flattens the weights of a layer, and pads only their sum.
std::int64_t first_dimension_padding(const Weight& weight, const ParameterGroup& group,
                                     const Traits& traits) {
  if (traits.fsdp_keeps_layer_inputs) return 0;
  const WeightShape& shape = weight.shape;
  // Experts that are modules have separate weights, whose first dimension is their rows.
  const bool by_expert = shape.matrices > 1 && group.is_dense() && !traits.expert_modules;
  const std::int64_t first = by_expert        ? shape.matrices
                             : shape.rows > 1 ? shape.matrices * shape.rows
                                              : shape.elements();
  return (group.shard_of(first) * group.data.size - first) * (shape.elements() / first);
}

WeightPlacement place_group(const OperatorGraph& graph, const ParameterGroup& group,
                            const Step& step) {
  WeightPlacement placement;
  placement.group = group;
  placement.offsets.assign(graph.weights.size(), 0);
  for (const Treatment treatment : {Treatment::kPartial, Treatment::kWhole, Treatment::kSplit}) {
    WeightRun run;
    const auto begin = [&] {
      run = {.offset = placement.size,
             .whole = treatment != Treatment::kSplit,
             .partial = treatment == Treatment::kPartial};
    };
    const auto end = [&] {
      if (run.count == 0) return;
      const std::int64_t weights = run.count;
      if (group.pads) run.count = group.shard_of(weights + run.padding) * group.data.size;
      run.padding = run.count - weights;
      placement.size += run.count;
      placement.runs.push_back(run);
    };
    begin();
    for (WeightId id = 0; id < graph.weights.size(); ++id) {
      const Weight& weight = graph.weights[id];
      if (!group.holds(weight) || treatment_of(weight, step) != treatment) continue;
      if (group.updates_by_tensor()) {
        end();
        begin();
      }
      placement.offsets[id] = run.offset + run.count;
      run.count += weight.shape.elements();
      if (step.uses_fsdp2()) run.padding += first_dimension_padding(weight, group, step.traits);
      if (!weight.scaled) continue;
      placement.scaled += weight.shape.elements();
      placement.scaled_size +=
          scaled_size(format_of(step.shape.recipe), weight.shape.matrices * weight.shape.rows,
                      weight.shape.columns, true);
    }
    end();
  }
  return placement;
}

}  // namespace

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

std::vector<WeightPlacement> place_weights(const OperatorGraph& graph, const Step& step) {
  std::vector<WeightPlacement> placements;
  for (const WeightHome home :
       {WeightHome::kGraph, WeightHome::kExperts, WeightHome::kWordEmbedding})
    for (const Weight& weight : graph.weights) {
      const auto holds = [&](const WeightPlacement& known) { return known.group.holds(weight); };
      if (weight.home == home && std::ranges::none_of(placements, holds))
        placements.push_back(place_group(graph, ParameterGroup::of(weight, step), step));
    }
  return placements;
}

Bytes gathered_size(const WeightPlacement& placement, const Step& step) {
  const std::int64_t element = size_of(placement.group.read);
  if (!step.gathers_scaled_weights()) return Bytes(placement.size * element);
  return Bytes((placement.size - placement.scaled) * element) + placement.scaled_size;
}

}  // namespace stepcast

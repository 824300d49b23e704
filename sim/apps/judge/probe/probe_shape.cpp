#include "sim/apps/judge/probe/probe_shape.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <numeric>
#include <vector>

#include "sim/base/json_writer.h"
#include "sim/model/layer_runs.h"
#include "sim/model/model.h"
#include "sim/plan/microbatches.h"

namespace stepcast {
namespace {

/// The scaled vocabulary size is rounded to a multiple of this value, so that tensor parallelism
/// can shard it. The minimum is twice this value, which the frameworks' test tokenizers require.
constexpr std::int64_t kVocabularyBlock = 1024;

std::int64_t scaled_count(std::int64_t count, double share) {
  return std::llround(static_cast<double>(count) * share);
}

void scale_experts(Experts& experts, double share) {
  const std::int64_t all = experts.count;
  experts.count = std::max<std::int64_t>(scaled_count(all, share), 1);
  // Keep at least twice as many experts as the router selects per token, but no more than the
  // original model has.
  while (experts.count < std::min(2 * experts.per_token, all))
    experts.count = std::min(2 * experts.count, all);
  const bool keeps_groups =
      experts.count % experts.groups == 0 &&
      experts.count / experts.groups * experts.groups_per_token > experts.per_token;
  if (experts.count < all && !keeps_groups) experts.groups = experts.groups_per_token = 1;
}

/// Returns the smallest N such that the first N layers of `model` include every kind of layer. The
/// dense layers at the start of an MoE model are not treated as a separate kind.
std::int64_t layers_of_all_kinds(const Model& model) {
  const std::vector<LayerRun> layers = single_layers(model);
  std::vector<LayerRun> kinds;
  std::int64_t count = model.experts.every;
  for (std::size_t i = 0; i < layers.size(); ++i) {
    if (std::ranges::find(kinds, layers[i]) != kinds.end()) continue;
    kinds.push_back(layers[i]);
    count = std::max(count, static_cast<std::int64_t>(i) + 1);
  }
  return std::min(count, model.num_layers);
}

/// Returns `model` reduced to its first `layers` layers. The vocabulary and the number of leading
/// dense layers shrink in proportion, and multi-token prediction is removed. The number of experts
/// is multiplied by `expert_share`, so that a smaller expert-parallel group keeps the same number
/// of experts per rank.
///
/// Layer shapes are unchanged, and each component keeps its fraction of the step time, so that the
/// simulation error of the small model carries over to the full model.
Model scale_model(Model model, std::int64_t layers, double expert_share) {
  const double share = static_cast<double>(layers) / static_cast<double>(model.num_layers);
  const std::int64_t blocks = scaled_count(model.vocab_size, share / kVocabularyBlock);
  model.vocab_size =
      std::min(model.vocab_size, std::max<std::int64_t>(blocks, 2) * kVocabularyBlock);
  model.name = "a scale model";
  model.num_layers = layers;
  model.more_predictions = 0;
  std::int64_t listed = 0;
  for (const LayerRun& run : model.layer_runs) listed += run.count;
  if (listed > layers) {
    const std::vector<LayerRun> kept = single_layers(model);
    model.layer_runs.clear();
    for (const LayerRun& layer : kept) append_layer(model.layer_runs, layer);
  }
  if (model.experts.are_used()) {
    model.experts.dense_layers =
        std::min(scaled_count(model.experts.dense_layers, share), layers - 1);
    scale_experts(model.experts, expert_share);
  }
  return model;
}

/// Limits on a probe's size. More layers or microbatches would only repeat the same work.
constexpr std::int64_t kMaxProbeLayers = 8, kMaxProbeMicrobatches = 8;
constexpr std::int64_t kShortestProbeSequence = 64;

std::int64_t largest_divisor(std::int64_t number, std::int64_t at_most) {
  std::int64_t divisor = std::min(number, at_most);
  while (number % divisor != 0) --divisor;
  return divisor;
}

/// Returns the granularity of the probe's layer count: `shape.layers` must be a multiple of the
/// result.
std::int64_t layer_multiple(const ProbeShape& shape, const Scenario& target) {
  const Plan& plan = target.plan;
  const bool is_periodic =
      plan.recompute == Recompute::kEvery || plan.recompute == Recompute::kUniform;
  const std::int64_t chunks = shape.pp * shape.virtual_stages;
  return std::lcm(layers_of_all_kinds(target.model),
                  chunks * (is_periodic ? plan.recompute_detail.layers : 1));
}

/// Returns whether the probe must replace variable-length samples with a fixed length. A probe's
/// log is summarized by its median step time, which matches the predicted mean only if all steps do
/// the same work.
bool needs_equal_lengths(const Training& training) {
  return has_lengths(training) && training.lengths->varies_tokens();
}

/// Returns the shape of a probe of `target` with `stages` pipeline stages on at most `gpus` GPUs.
/// tp and cp are reduced as needed to leave room for `replicas` data-parallel replicas.
ProbeShape probe_layout(const Scenario& target, std::int64_t gpus, std::int64_t stages,
                        std::int64_t replicas = 1) {
  const Plan& plan = target.plan;
  ProbeShape shape{.pp = stages, .micro_batch_size = plan.micro_batch_size};
  const std::int64_t per_stage = gpus / stages;
  shape.tp = largest_divisor(plan.tp, per_stage / replicas);
  shape.cp = largest_divisor(plan.cp, per_stage / replicas / shape.tp);
  while (plan.cp_heads % shape.cp != 0 && shape.cp % plan.cp_heads != 0)
    shape.cp = largest_divisor(plan.cp, shape.cp - 1);
  shape.dp = std::min(plan.dp, per_stage / (shape.tp * shape.cp));
  const std::int64_t ranks = shape.tp * shape.cp * shape.dp;
  const std::int64_t etp = plan.experts.tensor_ranks > 0 ? plan.experts.tensor_ranks : plan.tp;
  shape.etp = std::gcd(etp, ranks);
  shape.ep = std::gcd(plan.experts.ranks, ranks / shape.etp);
  shape.virtual_stages = stages > 1 ? std::min<std::int64_t>(plan.virtual_stages, 2) : 1;
  const std::int64_t multiple = layer_multiple(shape, target);
  const std::int64_t most = std::min(target.model.num_layers / 3, kMaxProbeLayers);
  shape.layers = std::max(most / multiple * multiple, multiple);
  shape.seq_len = target.training.seq_len / plan.cp * shape.cp;
  const std::int64_t microbatches = std::min(
      target.training.global_batch_size / (plan.dp * plan.micro_batch_size), kMaxProbeMicrobatches);
  shape.microbatches = (microbatches + stages - 1) / stages * stages;
  return shape;
}

/// Returns plan.recompute for the probe, the scaled-down version of the `target` job. If the target
/// recomputes only some layers ("first N"), N is scaled to cover the same fraction of the probe's
/// layers.
std::string scaled_recompute(const ProbeShape& shape, const Scenario& target) {
  const Plan& plan = target.plan;
  if (plan.recompute != Recompute::kBlock)
    return recompute_text(plan.recompute, plan.recompute_detail);
  const std::int64_t per_chunk = shape.layers / (shape.pp * shape.virtual_stages);
  const std::int64_t recomputed = plan.recompute_detail.layers * plan.pp * plan.virtual_stages;
  const std::int64_t all = target.model.num_layers;
  const std::int64_t layers = (recomputed * per_chunk + all / 2) / all;
  if (layers == 0) return "none";
  return layers >= per_chunk ? "full" : "first " + std::to_string(layers);
}

class OverrideList {
 public:
  void set(const std::string& path, const std::string& value) {
    all_.push_back(path + "=" + value);
  }
  void set(const std::string& path, std::int64_t value) { set(path, std::to_string(value)); }
  void remove(const std::string& prefix, std::initializer_list<const char*> keys) {
    for (const char* key : keys) set(prefix + key, "null");
  }
  const std::vector<std::string>& all() const { return all_; }

 private:
  std::vector<std::string> all_;
};

void override_pipeline(const ProbeShape& shape, OverrideList& changes) {
  changes.set("plan.pp", shape.pp);
  changes.remove("plan.", {"pipeline_layout", "first_stage_layers", "last_stage_layers",
                           "embedding_as_layer", "loss_as_layer", "microbatch_group_size"});
  if (shape.pp == 1) {
    changes.remove("plan.", {"schedule", "virtual_stages", "stage_balance"});
    return;
  }
  changes.set("plan.virtual_stages", shape.virtual_stages);
  changes.set("plan.stage_balance", "uniform");
}

void override_groups(const ProbeShape& shape, const Scenario& target, OverrideList& changes) {
  const Plan& plan = target.plan;
  changes.set("plan.tp", shape.tp);
  if (shape.tp == 1) changes.remove("plan.", {"sequence_parallel", "tp_overlap"});
  changes.set("plan.dp", shape.dp);
  if (plan.cp > 1) changes.set("plan.cp", shape.cp);
  if (shape.cp <= plan.cp_heads) {
    // Only the inner level of a two-level exchange remains, which is Ulysses.
    changes.set("plan.cp_exchange", shape.cp > 1 ? "ulysses" : "null");
    changes.remove("plan.", {"cp_heads"});
  }
  const std::int64_t sharding_ranks = shape.dp * shape.cp;
  const auto fits = [&](std::int64_t group) {
    return group > 0 && group < sharding_ranks && sharding_ranks % group == 0;
  };
  if (!fits(plan.replicas.shard_group))
    changes.remove("plan.", {"shard_group", "all_reduce_last_microbatch"});
  if (!fits(plan.replicas.secondary_group)) changes.remove("plan.", {"secondary_group"});
  if (!target.model.experts.are_used()) return;
  changes.set("plan.ep", shape.ep);
  changes.set("plan.etp", shape.etp);
  if (shape.ep == 1) changes.remove("plan.", {"dispatcher", "ep_overlap", "shared_expert_overlap"});
}

void override_batch(const ProbeShape& shape, const Scenario& target, OverrideList& changes) {
  const Training& training = target.training;
  changes.set("plan.micro_batch_size", shape.micro_batch_size);
  changes.set("training.global_batch_size", shape.dp * shape.micro_batch_size * shape.microbatches);
  changes.set("training.seq_len", shape.seq_len);
  if (!needs_equal_lengths(training)) return;
  const double padded = microbatch_mix(target.model, target.plan, training).mean_seq_len;
  const std::int64_t length = std::llround(padded * static_cast<double>(shape.seq_len) /
                                           static_cast<double>(training.seq_len));
  changes.set("training.lengths", "[" + std::to_string(std::max<std::int64_t>(length, 1)) + "]");
}

}  // namespace

std::vector<ProbeShape> probe_layouts(const Scenario& target, std::int64_t gpus) {
  std::vector<ProbeShape> shapes = {probe_layout(target, gpus, 1)};
  if (target.plan.dp > 1 && shapes.front().dp == 1 && gpus > 1)
    shapes.push_back(probe_layout(target, gpus, 1, 2));
  if (target.plan.pp > 1 && gpus > 1) shapes.push_back(probe_layout(target, gpus, 2));
  return shapes;
}

ProbeShape with_fewer_layers(ProbeShape shape, const Scenario& target) {
  const std::int64_t multiple = layer_multiple(shape, target);
  shape.layers = std::max(shape.layers / 2 / multiple * multiple, multiple);
  return shape;
}

std::vector<ProbeShape> probe_variations(const ProbeShape& shape, const Scenario& target) {
  std::vector<ProbeShape> shapes = {shape, with_fewer_layers(shape, target)};
  const auto vary = [&](std::int64_t ProbeShape::*size, std::int64_t value) {
    shapes.emplace_back(shape).*size = value;
  };
  // Vary the number of microbatches to isolate gradient communication and the optimizer, which
  // dominate a step with few microbatches.
  vary(&ProbeShape::microbatches, shape.microbatches > shape.pp ? shape.pp : 2 * shape.pp);
  vary(&ProbeShape::micro_batch_size, 2 * shape.micro_batch_size);
  if (shape.micro_batch_size > 1) vary(&ProbeShape::micro_batch_size, shape.micro_batch_size / 2);
  if (shape.seq_len >= 2 * kShortestProbeSequence) vary(&ProbeShape::seq_len, shape.seq_len / 2);
  // A probe with less context parallelism than the target has shorter sequences, so attention takes
  // a smaller fraction of its step. Add a variant with longer sequences to compensate.
  if (shape.seq_len < target.training.seq_len)
    vary(&ProbeShape::seq_len, std::min(4 * shape.seq_len, target.training.seq_len));
  return shapes;
}

std::vector<std::string> probe_changes(const ProbeShape& shape, const Scenario& target) {
  OverrideList changes;
  changes.remove(
      "", {"description", "num_gpus", "placement", "data_loader", "run", "measured", "published"});
  changes.set("name", "probe of " + target.name);
  const double expert_share =
      static_cast<double>(shape.ep) / static_cast<double>(target.plan.experts.ranks);
  JsonWriter model;
  write_model(model, scale_model(target.model, shape.layers, expert_share));
  changes.set("model", model.text());
  changes.remove("training.", {"full_precision_layers"});
  override_pipeline(shape, changes);
  override_groups(shape, target, changes);
  override_batch(shape, target, changes);
  changes.set("plan.recompute", scaled_recompute(shape, target));
  return changes.all();
}

}  // namespace stepcast

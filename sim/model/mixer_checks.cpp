// Validates a model's settings for recurrent layers (Gated DeltaNet, KDA, Mamba-2) and for gated,
// sparse and compressed attention.
#include <algorithm>
#include <string>

#include "sim/model/model_fields.h"

namespace stepcast {
namespace {

void check_mixer(Fields& fields, const Model& model, Mixer mixer) {
  const std::string has = "has the mixer \"" + std::string(name_of(mixer)) + "\", which ";
  const DeltaRule& rule = model.delta_rule;
  const Mamba2& mamba = model.mamba;
  if (!model.causal) fields.reject("layers", has + "is causal; set causal to true");
  if (mixer == Mixer::kMamba2) {
    if (!mamba.is_used())
      fields.reject("layers", has + "needs its sizes; give mamba_num_heads");
    else if (mamba.heads % mamba.groups != 0)
      fields.reject("mamba_num_heads",
                    "= " + std::to_string(mamba.heads) + " must be a multiple of the " +
                        std::to_string(mamba.groups) + " groups; change one of them");
  } else if (!rule.is_used()) {
    fields.reject("layers", has + "needs its sizes; give linear_num_key_heads");
  } else if (rule.value_heads % rule.key_heads != 0) {
    fields.reject("linear_num_value_heads", "= " + std::to_string(rule.value_heads) +
                                                " must be a multiple of linear_num_key_heads = " +
                                                std::to_string(rule.key_heads));
  } else if (mixer == Mixer::kKda && rule.value_heads != rule.key_heads) {
    fields.reject("layers",
                  has + "has a value head for each key head; give both the same number of heads");
  }
}

void check_compressed_attention(Fields& fields, const Model& model) {
  const std::string given = "= " + std::to_string(model.grouped_output.groups);
  if (model.num_heads % model.grouped_output.groups != 0)
    fields.reject("o_groups",
                  given + " must divide num_heads = " + std::to_string(model.num_heads));
  const LatentAttention& latent = model.latent_attention;
  if (latent.is_used() || latent.query_rank == 0 || latent.rotary_head_dim > model.head_dim ||
      model.num_kv_heads != 1 || !model.causal)
    fields.reject("o_groups",
                  given +
                      " selects compressed attention, which needs causal, q_lora_rank, "
                      "num_kv_heads = 1 and a qk_rope_head_dim of at most head_dim, and has no "
                      "kv_lora_rank");
  const auto has_other_heads = [&](const LayerRun& run) {
    return run.num_kv_heads != 1 || run.num_heads % model.grouped_output.groups != 0;
  };
  if (std::ranges::any_of(model.layer_runs, has_other_heads))
    fields.reject(
        "o_groups",
        given + " needs num_kv_heads = 1, and must divide num_heads, in each entry of \"layers\"");
  if (model.qk_norm != QkNorm::kNone || model.attention_output_gate)
    fields.reject_as_unsupported(
        "o_groups",
        given + " is not supported with qk_norm or attention_output_gate; remove those");
  const auto lacks_window = [](const LayerRun& run) { return run.window == 0; };
  if (model.layer_runs.empty() || std::ranges::any_of(model.layer_runs, lacks_window))
    fields.reject("o_groups", given + " needs \"layers\", each with a sliding_window");
}

}  // namespace

void check_mixers(Fields& fields, const Model& model) {
  const auto has = [&](Mixer mixer) {
    return std::ranges::count(model.layer_runs, mixer, &LayerRun::mixer) > 0;
  };
  for (const Mixer mixer : {Mixer::kGatedDeltaNet, Mixer::kKda, Mixer::kMamba2})
    if (has(mixer)) check_mixer(fields, model, mixer);
  const auto reject_unused = [&](const char* key, const std::string& mixers) {
    fields.reject(key, "has no effect, since no entry of \"layers\" has the mixer " + mixers +
                           "; add one, or remove the field");
  };
  if (model.delta_rule.is_used() && !has(Mixer::kGatedDeltaNet) && !has(Mixer::kKda))
    reject_unused("linear_num_key_heads", "\"gated_deltanet\" or \"kda\"");
  if (model.mamba.is_used() && !has(Mixer::kMamba2)) reject_unused("mamba_num_heads", "\"mamba2\"");
  if (model.delta_rule.full_rank_gate && !has(Mixer::kKda))
    reject_unused("linear_full_rank_gate", "\"kda\"");
  if (model.attention_output_gate && model.latent_attention.is_used() &&
      (model.latent_attention.query_rank == 0 || model.indexer.is_used()))
    fields.reject_as_unsupported("attention_output_gate",
                                 "= true is not modeled for latent attention that is sparse or "
                                 "has no q_lora_rank; remove it");
  if (model.residual_streams > 1 && (model.parallel_block || model.parallel_residual))
    fields.reject_as_unsupported(
        "hc_mult", "is not modeled with parallel_block or parallel_residual; remove it");
  if (model.grouped_output.is_used()) return check_compressed_attention(fields, model);
  if (model.indexer.is_used() &&
      (model.latent_attention.query_rank == 0 || !model.causal || model.attention_sinks))
    fields.reject("index_n_heads", "= " + std::to_string(model.indexer.heads) +
                                       " requires causal latent attention with a query latent and "
                                       "without sinks; give kv_lora_rank and q_lora_rank");
}

}  // namespace stepcast

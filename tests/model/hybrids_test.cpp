// Models with recurrent mixers, gated or sparse attention, and latent experts.
#include <gtest/gtest.h>

#include <set>

#include "sim/model/parts.h"

namespace stepcast {
namespace {

Model hybrid_from(const JsonDocument& document) {
  Problems problems;
  Model model = read_model(document.root(), problems);
  problems.raise_if_any();
  return model;
}
Model shipped_hybrid(const std::string& name) {
  return hybrid_from(
      read_json_file(std::string(STEPCAST_SOURCE_DIR) + "/models/" + name + ".json"));
}
std::int64_t hybrid_parameters(const std::string& config) {
  return count_parameters(hybrid_from(parse_json(config, "config.json"))).total;
}
std::string hybrid_error(const std::string& config) {
  try {
    hybrid_parameters(config);
  } catch (const Error& error) {
    return error.what();
  }
  return "accepted";
}

// These are the totals of the checkpoints, without vision towers and multi-token prediction.
TEST(Hybrids, HaveTheParametersOfTheirCheckpoints) {
  for (const auto& [name, count] : std::initializer_list<std::pair<const char*, std::int64_t>>{
           {"qwen3-next-80b-a3b", 79'674'391'296},
           {"qwen3.5-27b", 26'895'998'464},
           {"qwen3.5-35b-a3b", 34'660'610'688},
           {"qwen3.5-397b-a17b", 396'346'350'336},
           {"kimi-linear-48b-a3b", 49'122'681'728},
           {"nemotron-3-nano-30b-a3b", 31'577'940'288},
           {"nemotron-3-super-120b-a12b", 120'668'707'840},
           {"deepseek-v3.2", 671'877'944'064},
           {"glm-5", 743'911'218'432},
           {"glm-5.2", 743'377'019'904},
           {"lfm2.5-1.2b", 1'170'340'608},
           {"lfm2.5-8b-a1b", 8'467'856'832},
           {"jamba-v0.1", 51'570'323'328},
           {"minimax-m2.5", 228'689'764'864},
           {"muse-glimmer-30b", 27'854'780'928},
           {"deepseek-v4-flash", 284'332'230'231},
           {"deepseek-v4-pro", 1'572'997'179'491}})
    EXPECT_EQ(count_parameters(shipped_hybrid(name)).total, count) << name;
  EXPECT_NEAR(static_cast<double>(count_parameters(shipped_hybrid("nemotron-h-56b")).total), 56e9,
              0.5e9);
  EXPECT_NEAR(
      static_cast<double>(count_parameters(shipped_hybrid("nemotron-3-ultra-550b-a55b")).total),
      550e9, 1e9);
}

// The counts are those of Transformers 5.17 on meta tensors, with the routers' bias buffers.
TEST(Hybrids, HaveTheParametersOfTransformers) {
  EXPECT_EQ(hybrid_parameters(R"({"model_type": "qwen3_next", "num_hidden_layers": 6,
      "hidden_size": 2048, "vocab_size": 151936, "intermediate_size": 5632, "num_attention_heads": 16,
      "num_key_value_heads": 2, "num_experts": 512, "num_experts_per_tok": 10,
      "moe_intermediate_size": 512, "mlp_only_layers": [1], "decoder_sparse_step": 2,
      "full_attention_interval": 3, "linear_value_head_dim": 64, "tie_word_embeddings": true})"),
            3'818'257'920);
  EXPECT_EQ(hybrid_parameters(R"({"model_type": "nemotron_h", "hybrid_override_pattern": "ME*-M-E",
      "hidden_size": 4096, "vocab_size": 131072, "intermediate_size": 21504, "n_groups": 4,
      "num_attention_heads": 32, "num_key_value_heads": 8, "n_routed_experts": 8,
      "num_experts_per_tok": 2, "moe_intermediate_size": 7688, "moe_latent_size": 512,
      "moe_shared_expert_intermediate_size": 7688, "time_step_limit": [0.0, Infinity]})"),
            1'939'286'800);
  const std::string latent =
      R"("kv_lora_rank": 512, "qk_rope_head_dim": 64, "num_experts_per_tok": 8, )";
  EXPECT_EQ(hybrid_parameters("{" + latent + R"("model_type": "glm_moe_dsa", "num_hidden_layers": 5,
      "hidden_size": 6144, "vocab_size": 154880, "intermediate_size": 12288, "q_lora_rank": 2048,
      "num_attention_heads": 64, "qk_nope_head_dim": 192, "v_head_dim": 256,
      "n_routed_experts": 256, "moe_intermediate_size": 2048})"),
            22'860'677'376);
  EXPECT_EQ(
      hybrid_parameters("{" + latent + R"("model_type": "kimi_linear", "num_hidden_layers": 27,
      "hidden_size": 2304, "vocab_size": 163840, "intermediate_size": 9216, "q_lora_rank": null,
      "num_attention_heads": 32, "qk_nope_head_dim": 128, "v_head_dim": 128, "num_experts": 256,
      "moe_intermediate_size": 1024, "linear_attn_config": {"num_heads": 32, "kda_layers": [5, 9, 13,
      17, 21, 25], "full_attn_layers": [4, 8, 12, 16, 20, 24, 27]}})"),
      49'122'681'728);  // the checkpoint's, which has these layers
}

// The counts are those of Transformers 5.17. GLM's five routers have 256 biases each besides.
TEST(Hybrids, ReadCompressedAttentionAndSharedIndexers) {
  const std::string v4 = R"({"model_type": "deepseek_v4", "num_hidden_layers": 8,
      "hidden_size": 4096, "vocab_size": 129280, "num_attention_heads": 64, "n_routed_experts": 256,
      "num_experts_per_tok": 6, "moe_intermediate_size": 2048, "compress_ratios": )";
  EXPECT_EQ(hybrid_parameters(v4 + "[0, 0, 4, 128, 4, 128, 4, 128]}"), 53'740'670'261);
  EXPECT_NE(hybrid_error(v4 + "[0, 0, 4, 128, 4, 128, 4, 16]}").find("known ratios"),
            std::string::npos);
  EXPECT_EQ(hybrid_parameters(R"({"model_type": "glm_moe_dsa", "num_hidden_layers": 8,
      "kv_lora_rank": 512, "qk_rope_head_dim": 64, "num_experts_per_tok": 8, "hidden_size": 6144,
      "vocab_size": 154880, "intermediate_size": 12288, "q_lora_rank": 2048,
      "num_attention_heads": 64, "qk_nope_head_dim": 192, "v_head_dim": 256,
      "n_routed_experts": 256, "moe_intermediate_size": 2048, "indexer_types": ["full", "full",
      "full", "shared", "shared", "shared", "full", "shared"]})"),
            52'455'402'496 + 5 * 256);
}

TEST(Hybrids, RejectMixersWithoutValidSizes) {
  const std::string sizes = R"({"name": "m", "num_layers": 2, "hidden_size": 64, "num_heads": 4,
      "vocab_size": 64, "position_embedding": "none", )";
  const auto says = [&](const char* fields, const char* part) {
    const std::string error = hybrid_error(sizes + fields);
    EXPECT_NE(error.find(part), std::string::npos) << error;
  };
  says(R"("layers": [{"mixer": "mamba2"}]})", "give mamba_num_heads");
  says(R"("layers": [{"mixer": "mamba2"}], "mamba_num_heads": 12})", "multiple of the 8 groups");
  says(R"("layers": [{"mixer": "kda"}], "linear_num_key_heads": 2, "linear_num_value_heads": 4})",
       "a value head for each key head");
  says(R"("layers": [{"mixer": "none", "mlp": false}]})", "makes the layer empty");
  says(R"("mamba_num_heads": 8})", "has no effect");
  says(R"("index_n_heads": 4})", "requires causal latent attention");
}

TEST(Hybrids, BuildOneGraphForEachKindOfLayer) {
  EXPECT_EQ(layer_kinds(shipped_hybrid("nemotron-3-super-120b-a12b")).size(), 3u);
}

/// The FLOPs and the saved elements of a mixer with its norm, per token.
struct MixerCost {
  double flops = 0;
  std::int64_t saved = 0;
};
MixerCost cost_of_first_mixer(const std::string& name, std::int64_t tokens = 4096) {
  const Model model = shipped_hybrid(name);
  LayerKind kind = layer_kinds(model).front();
  kind.mlp = false;
  const OperatorGraph graph = layer_graph(model, {.seq_len = tokens}, kind);
  MixerCost cost;
  std::set<TensorId> saved;
  for (const Operator& op : graph.operators) {
    saved.insert(op.saved.begin(), op.saved.end());
    for (const KernelCall& call : op.forward)
      if (info(call.kernel.kind).family != KernelFamily::kMemoryBound)
        cost.flops += flops_of(call.kernel).value() / static_cast<double>(tokens);
  }
  for (const Operator& op : graph.operators)
    if (op.always_again) saved.erase(op.outputs.front());
  for (const TensorId tensor : saved) cost.saved += graph.tensors[tensor].elements / tokens;
  return cost;
}

// h = 2048, K = 2048 and V = 4096 in 32 heads. Saved are the norm's input and result, the
// projection, q and k repeated to 32 heads, v, 64 numbers a head, and the results of scan and norm.
TEST(Hybrids, DeltaNetHasTheWorkOfItsChunkedAlgorithm) {
  const MixerCost cost = cost_of_first_mixer("qwen3-next-80b-a3b");
  const std::int64_t projected = 2 * 2048 + 2 * 4096 + 2 * 32;
  EXPECT_EQ(cost.flops, 2 * 2048 * (projected + 4096) + 2 * 4 * 8192 + 32 * 180'224);
  EXPECT_EQ(cost.saved, 2 * 2048 + projected + 3 * 4096 + 64 * 32 + 2 * 4096);
}

// h = 2688, I = 4096 in 64 heads, and 8 groups of 128 states.
TEST(Hybrids, MambaSavesOnlyItsProjectionAndItsScan) {
  const MixerCost cost = cost_of_first_mixer("nemotron-3-nano-30b-a3b");
  const std::int64_t projected = 2 * 4096 + 2 * 1024 + 64;
  EXPECT_EQ(cost.flops, 2 * 2688 * (projected + 4096) + 2 * 4 * (4096 + 2048) + 2 * 128 * 1024 +
                            4096 * (2 * 128 + 4 * 128));
  EXPECT_EQ(cost.saved, 2 * 2688 + projected + 4096);
}

// Beyond 2,048 tokens only the indexer grows: 2 * 64 * 128 FLOPs for each of s / 2 keys.
TEST(Hybrids, SparseAttentionGrowsOnlyInItsIndexer) {
  EXPECT_NEAR(
      cost_of_first_mixer("deepseek-v3.2", 8192).flops - cost_of_first_mixer("deepseek-v3.2").flops,
      2 * 64 * 128 * 2048, 1);
}

std::string small_decoder_with(const std::string& fields) {
  return R"({"name": "m", "num_layers": 1, "hidden_size": 128, "num_heads": 4, "vocab_size": 256,
      "position_embedding": "rotary", "linear_bias": false, )" +
         fields + "}";
}
std::string small_parts_with(const std::string& embedding, const std::string& layers) {
  return R"({"name": "m", "parts": {"words": {)" + embedding + R"("kind": "embedding",
      "vocab_size": 256, "hidden_size": 128}, "layers": {)" +
         layers + R"("kind": "transformer",
      "from": "words", "num_layers": 1, "hidden_size": 128, "num_heads": 4},
      "head": {"kind": "lm_head", "from": "layers"}}})";
}

TEST(LayerOptions, AreRejectedWhereNoOperatorImplementsThem) {
  const std::string relative = R"("position_embedding": "relative", )";
  const std::string clusters = R"("clusters": [{"words": 128}, {"words": 128, "share": 0.1}], )";
  const std::string compressed = R"("o_groups": 2, "o_lora_rank": 32, "q_lora_rank": 32,
      "qk_rope_head_dim": 8, "num_kv_heads": 1, "layers": [{"sliding_window": 8)";
  for (const auto& [config, text] : std::initializer_list<std::pair<std::string, const char*>>{
           {small_parts_with(clusters, relative), "accepted"},
           {small_parts_with("", relative + R"("num_kv_heads": 1,)"), "grouped-query"},
           {small_parts_with("", relative + R"("key_bias": false,)"), "unbiased keys"},
           {small_parts_with("", relative + R"("layers": [{"keys_as_values": true}],)"),
            "with keys_as_values"},
           {small_parts_with(clusters + R"("max_positions": 8,)", ""), "with max_positions"},
           {small_parts_with(clusters + R"("narrower": 256,)", ""), "width 0"},
           {small_decoder_with(compressed + "}]"), "accepted"},
           {small_decoder_with(compressed + R"(, "num_heads": 3}])"), "each entry"},
           {small_decoder_with(compressed + R"(}], "qk_norm": "per_head")"), "with qk_norm"}})
    EXPECT_NE(hybrid_error(config).find(text), std::string::npos) << hybrid_error(config);
}

// The MLP loses its layer norm: 128 weights and 128 biases.
TEST(LayerOptions, ARecurrentMixerSharesItsNormInAParallelBlock) {
  const std::string mixer = R"("linear_num_key_heads": 2, "layers": [{"mixer": "gated_deltanet"}])";
  EXPECT_EQ(hybrid_parameters(small_decoder_with(mixer + R"(, "parallel_block": true)")),
            hybrid_parameters(small_decoder_with(mixer)) - 256);
}

TEST(LayerOptions, GetAWarningIfTheLayerHasNoSuchSize) {
  const std::string moe = R"("num_experts": 4, "num_experts_per_tok": 2, )";
  for (const auto& [config, count] : std::initializer_list<std::pair<std::string, unsigned>>{
           {small_decoder_with(moe + R"("layers": [{"ffn_hidden_size": 64}])"), 1},
           {small_parts_with("", moe + R"("layers": [{"ffn_hidden_size": 64}],)"), 1},
           {small_decoder_with(moe + R"("layers": [{"ffn_hidden_size": 64, "experts": false}])"),
            0},
           {small_decoder_with(R"("mamba_num_heads": 8,
               "layers": [{"mixer": "mamba2", "head_dim": 16}])"),
            1}})
    EXPECT_EQ(hybrid_from(parse_json(config, "m.json")).warnings.size(), count) << config;
}

TEST(LayerOptions, AddEachBiasOnce) {
  const std::string mtp = R"("mtp_num_layers": 2)";
  EXPECT_EQ(hybrid_parameters(small_decoder_with(mtp + R"(, "logits_bias": true)")),
            hybrid_parameters(small_decoder_with(mtp)) + 256);
  // The query latent and the key have 32 elements each, and the output 128.
  const std::string compressed = R"("o_groups": 2, "o_lora_rank": 32, "q_lora_rank": 32,
      "qk_rope_head_dim": 8, "num_kv_heads": 1, "layers": [{"sliding_window": 8}])";
  const std::string biases = R"(, "qkv_bias": true, "attention_output_bias": true)";
  EXPECT_EQ(hybrid_parameters(small_decoder_with(compressed + biases)),
            hybrid_parameters(small_decoder_with(compressed)) + 32 + 32 + 128);
  const std::string apart = R"("linear_bias": false, "qkv_bias": true, "key_bias": false,)";
  EXPECT_EQ(hybrid_parameters(small_parts_with("", apart + R"("attention_output_bias": true,)")),
            hybrid_parameters(small_parts_with("", apart)) + 128);
}

/// Returns the bytes of the tensor `name` in the graphs of a model, or 0 if there is none.
std::int64_t bytes_of_named(const std::string& config, const LocalShape& shape, const char* name) {
  const Model model = hybrid_from(parse_json(config, "config.json"));
  for (const PartGraph& kind : parts_of(model).kinds)
    for (const auto& tensor : kind(shape).tensors)
      if (tensor.name.ends_with(name)) return tensor.size().value();
  return 0;
}

TEST(LayerOptions, SetTheSizesOfTensors) {
  LocalShape shape;
  shape.seq_len = 16;
  shape.padded_vocab = 256;
  shape.dtype = Dtype::kBf16;
  // With 100 cached tokens, distances run from -15 to 115.
  const std::string relative =
      R"("position_embedding": "relative", "causal": false, "memory": 100,)";
  EXPECT_EQ(bytes_of_named(small_parts_with("", relative), shape, "distance_codes"), 131 * 128 * 2);
  // The projection has four query heads and one key head of 32 elements.
  shape.tp = 2;
  shape.traits.packed_qkv = true;
  const std::string shared = R"("num_kv_heads": 1, "layers": [{"keys_as_values": true}])";
  EXPECT_EQ(bytes_of_named(small_decoder_with(shared), shape, "gather.whole"), 16 * 5 * 32 * 2);
  shape.dtype = Dtype::kFp8;
  shape.gate_apart = shape.fp8_activation_input = true;
  EXPECT_EQ(bytes_of_named(small_decoder_with(R"("activation": "swiglu")"), shape, "gate.fp8"),
            16 * 512 / 2);
}

TEST(LayerOptions, KeepThePoolerIn16Bits) {
  const Model model =
      hybrid_from(parse_json(small_decoder_with(R"("causal": false, "pooler": true)"), "m.json"));
  LocalShape shape;
  shape.padded_vocab = 256;
  shape.dtype = Dtype::kFp8;
  for (const Operator& op : parts_of(model).kinds.back()(shape).operators)
    for (const KernelCall& call : op.forward) EXPECT_NE(call.kernel.dtype, Dtype::kFp8) << op.name;
}

TEST(LayerOptions, PadAWindowThatIsLongerThanTheAudio) {
  const std::string config = R"({"name": "m", "parts": {
      "audio": {"kind": "audio", "sound": [4, 4], "layers": [{"channels": 8, "window": 15}]},
      "layers": {"kind": "transformer", "from": "audio", "num_layers": 1, "hidden_size": 8,
                 "num_heads": 1},
      "head": {"kind": "classifier", "from": "layers", "classes": 4}}})";
  const Model model = hybrid_from(parse_json(config, "m.json"));
  const OperatorGraph graph = parts_of(model).kinds.front()(LocalShape{});
  for (const OperandRef& operand : graph.operators.front().forward.front().operands)
    EXPECT_TRUE(operand.layout.rows >= 0 && operand.layout.rows <= 4) << operand.layout.rows;
}

}  // namespace
}  // namespace stepcast

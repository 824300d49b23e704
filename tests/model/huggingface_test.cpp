#include "sim/model/huggingface/huggingface.h"

#include <gtest/gtest.h>

#include <cstdlib>

#include "sim/base/json_writer.h"
#include "sim/model/huggingface/quantization.h"
#include "sim/model/layer_runs.h"
#include "sim/model/vision_tower.h"

namespace stepcast {
namespace {

// These tests are of the reader alone. tests/tools/transformers_describer_test.py has the
// describer.
[[maybe_unused]] const int kWithoutDescriber =
    ::setenv("STEPCAST_PYTHON", "false", 1) + ::setenv("XDG_CACHE_HOME", "/dev/null", 1);

Model read(const std::string& config, const std::string& file = "config.json") {
  Problems problems;
  Model model = read_model(parse_json(config, file).root(), problems);
  problems.raise_if_any();
  return model;
}

std::int64_t parameters(const std::string& config) { return count_parameters(read(config)).total; }

TEST(HuggingFaceConfig, ThePeriodOfMoeLayersCountsFromTheFirstLayer) {
  for (const int start : {1, 2, 3, 4}) {
    const Model model = read(R"({"model_type": "ernie4_5_moe", "num_hidden_layers": 9,
        "hidden_size": 2560, "moe_layer_interval": 3, "moe_layer_start_index": )" +
                             std::to_string(start) + "}");
    for (int layer = 0; layer < 9; ++layer)
      EXPECT_EQ(has_experts(model.experts, layer), layer >= start && (layer + 1) % 3 == 0);
  }
}

// Counts are those of the checkpoints, to the last digit: every bias, norm and table is right.
TEST(HuggingFaceConfig, EveryFamilyHasTheParametersOfItsCheckpoints) {
  EXPECT_EQ(parameters(R"({"model_type": "llama", "num_hidden_layers": 16, "hidden_size": 2048,
      "num_attention_heads": 32, "num_key_value_heads": 8, "intermediate_size": 8192, "head_dim": 64,
      "vocab_size": 128256, "tie_word_embeddings": true, "hidden_act": "silu"})"),
            1235814400);
  EXPECT_EQ(parameters(R"({"model_type": "mistral", "num_hidden_layers": 32, "hidden_size": 4096,
      "num_attention_heads": 32, "num_key_value_heads": 8, "intermediate_size": 14336,
      "vocab_size": 32768, "hidden_act": "silu", "sliding_window": null})"),
            7248023552);
  EXPECT_EQ(parameters(R"({"model_type": "qwen2", "num_hidden_layers": 28, "hidden_size": 3584,
      "num_attention_heads": 28, "num_key_value_heads": 4, "intermediate_size": 18944,
      "vocab_size": 152064, "tie_word_embeddings": false, "hidden_act": "silu"})"),
            7615616512);
  EXPECT_EQ(parameters(R"({"model_type": "phi3", "num_hidden_layers": 32, "hidden_size": 3072,
      "num_attention_heads": 32, "num_key_value_heads": 32, "intermediate_size": 8192,
      "vocab_size": 32064, "hidden_act": "silu"})"),
            3821079552);
  EXPECT_EQ(parameters(R"({"model_type": "gemma", "num_hidden_layers": 18, "hidden_size": 2048,
      "num_attention_heads": 8, "num_key_value_heads": 1, "intermediate_size": 16384,
      "head_dim": 256, "vocab_size": 256000, "hidden_act": "gelu"})"),
            2506172416);
  EXPECT_EQ(parameters(R"({"model_type": "gpt2", "n_layer": 12, "n_embd": 768, "n_head": 12,
      "n_inner": null, "n_positions": 1024, "vocab_size": 50257,
      "activation_function": "gelu_new"})"),
            124439808);
  EXPECT_EQ(parameters(R"({"model_type": "gpt_neox", "num_hidden_layers": 12, "hidden_size": 768,
      "num_attention_heads": 12, "intermediate_size": 3072, "vocab_size": 50304,
      "hidden_act": "gelu", "tie_word_embeddings": false})"),
            162322944);
  EXPECT_EQ(parameters(R"({"model_type": "opt", "num_hidden_layers": 12, "hidden_size": 768,
      "num_attention_heads": 12, "ffn_dim": 3072, "max_position_embeddings": 2048,
      "vocab_size": 50272, "activation_function": "relu"})"),
            125239296);
  EXPECT_EQ(parameters(R"({"model_type": "bloom", "n_layer": 24, "hidden_size": 1024, "n_head": 16,
      "vocab_size": 250880})"),
            559214592);
  EXPECT_EQ(parameters(R"({"model_type": "bert", "architectures": ["BertForMaskedLM"],
      "num_hidden_layers": 12, "hidden_size": 768, "num_attention_heads": 12,
      "intermediate_size": 3072, "max_position_embeddings": 512, "type_vocab_size": 2,
      "vocab_size": 30522, "hidden_act": "gelu"})"),
            109514298);
  EXPECT_EQ(parameters(R"({"model_type": "qwen3", "num_hidden_layers": 28, "hidden_size": 1024,
      "num_attention_heads": 16, "num_key_value_heads": 8, "intermediate_size": 3072,
      "head_dim": 128, "vocab_size": 151936, "tie_word_embeddings": true, "hidden_act": "silu"})"),
            596049920);
  EXPECT_EQ(parameters(R"({"model_type": "olmo2", "num_hidden_layers": 32, "hidden_size": 4096,
      "num_attention_heads": 32, "num_key_value_heads": 32, "intermediate_size": 11008,
      "vocab_size": 100352, "tie_word_embeddings": false, "hidden_act": "silu"})"),
            7298617344);
  EXPECT_EQ(parameters(R"({"model_type": "gemma2", "num_hidden_layers": 42, "hidden_size": 3584,
      "num_attention_heads": 16, "num_key_value_heads": 8, "intermediate_size": 14336,
      "head_dim": 256, "vocab_size": 256000, "sliding_window": 4096,
      "hidden_activation": "gelu_pytorch_tanh"})"),
            9241705984);
  EXPECT_EQ(
      parameters(R"({"model_type": "gemma3_text", "num_hidden_layers": 26, "hidden_size": 1152,
      "num_attention_heads": 4, "num_key_value_heads": 1, "intermediate_size": 6912,
      "head_dim": 256, "vocab_size": 262144, "sliding_window": 512, "sliding_window_pattern": 6,
      "hidden_activation": "gelu_pytorch_tanh"})"),
      999885952);
}

TEST(HuggingFaceConfig, FamiliesWithExpertsHaveTheParametersOfTheirCheckpoints) {
  EXPECT_EQ(parameters(R"({"model_type": "mixtral", "num_hidden_layers": 32, "hidden_size": 4096,
      "num_attention_heads": 32, "num_key_value_heads": 8, "intermediate_size": 14336,
      "vocab_size": 32000, "num_local_experts": 8, "num_experts_per_tok": 2,
      "sliding_window": null})"),
            46702792704);
  EXPECT_EQ(parameters(R"({"model_type": "qwen2_moe", "num_hidden_layers": 24, "hidden_size": 2048,
      "num_attention_heads": 16, "num_key_value_heads": 16, "intermediate_size": 5632,
      "vocab_size": 151936, "num_experts": 60, "num_experts_per_tok": 4,
      "moe_intermediate_size": 1408, "shared_expert_intermediate_size": 5632})"),
            14315784192);
  EXPECT_EQ(parameters(R"({"model_type": "qwen3_moe", "num_hidden_layers": 48, "hidden_size": 2048,
      "num_attention_heads": 32, "num_key_value_heads": 4, "intermediate_size": 6144,
      "head_dim": 128, "vocab_size": 151936, "num_experts": 128, "num_experts_per_tok": 8,
      "moe_intermediate_size": 768, "decoder_sparse_step": 1, "mlp_only_layers": []})"),
            30532122624);
  EXPECT_EQ(parameters(R"({"model_type": "olmoe", "num_hidden_layers": 16, "hidden_size": 2048,
      "num_attention_heads": 16, "num_key_value_heads": 16, "intermediate_size": 1024,
      "vocab_size": 50304, "num_experts": 64, "num_experts_per_tok": 8})"),
            6919161856);
  EXPECT_EQ(parameters(R"({"model_type": "gpt_oss", "num_hidden_layers": 24, "hidden_size": 2880,
      "num_attention_heads": 64, "num_key_value_heads": 8, "intermediate_size": 2880,
      "head_dim": 64, "vocab_size": 201088, "num_local_experts": 32, "num_experts_per_tok": 4,
      "attention_bias": true, "sliding_window": 128})"),
            20914757184);
  EXPECT_EQ(parameters(R"({"model_type": "deepseek_v2", "num_hidden_layers": 27,
      "hidden_size": 2048, "num_attention_heads": 16, "num_key_value_heads": 16,
      "intermediate_size": 10944, "vocab_size": 102400, "n_routed_experts": 64,
      "n_shared_experts": 2, "num_experts_per_tok": 6, "moe_intermediate_size": 1408,
      "first_k_dense_replace": 1, "moe_layer_freq": 1, "q_lora_rank": null, "kv_lora_rank": 512,
      "qk_nope_head_dim": 128, "qk_rope_head_dim": 64, "v_head_dim": 128, "n_group": 1,
      "topk_group": 1})"),
            15706484224);
  EXPECT_EQ(parameters(R"({"model_type": "deepseek_v3", "num_hidden_layers": 61,
      "hidden_size": 7168, "num_attention_heads": 128, "num_key_value_heads": 128,
      "intermediate_size": 18432, "vocab_size": 129280, "n_routed_experts": 256,
      "n_shared_experts": 1, "num_experts_per_tok": 8, "moe_intermediate_size": 2048,
      "first_k_dense_replace": 3, "moe_layer_freq": 1, "q_lora_rank": 1536, "kv_lora_rank": 512,
      "qk_nope_head_dim": 128, "qk_rope_head_dim": 64, "v_head_dim": 128, "n_group": 8,
      "topk_group": 4, "num_nextn_predict_layers": 1})"),
            671026419200);
  // The count excludes the vision tower.
  EXPECT_EQ(parameters(R"({"model_type": "llama4", "text_config": {"model_type": "llama4_text",
      "num_hidden_layers": 48, "hidden_size": 5120, "num_attention_heads": 40,
      "num_key_value_heads": 8, "head_dim": 128, "intermediate_size": 8192,
      "intermediate_size_mlp": 16384, "vocab_size": 202048, "num_local_experts": 128,
      "num_experts_per_tok": 1, "interleave_moe_layer_step": 2, "attention_chunk_size": 8192}})"),
            401583781376 - 871932416);
}

constexpr const char* kSmall = R"({"model_type": "llama", "num_hidden_layers": 2,
    "hidden_size": 64, "num_attention_heads": 4, "intermediate_size": 128, "vocab_size": 256)";

TEST(HuggingFaceConfig, IsNamedAfterTheWeightsOrTheFile) {
  const std::string unnamed = std::string(kSmall) + "}";
  const std::string named = std::string(kSmall) + R"(, "_name_or_path": "someone/Small-Llama"})";
  EXPECT_EQ(read(named).name, "Small-Llama");
  EXPECT_EQ(read(unnamed, "models/small.config.json").name, "small");
  EXPECT_EQ(read(unnamed, "small-llama/config.json").name, "llama");
}

TEST(HuggingFaceConfig, IsWrittenAsAModelFileThatSaysTheSame) {
  const Model model = read(std::string(kSmall) + "}");
  JsonWriter json;
  write_model(json, model);
  const Model again = read(json.text());
  EXPECT_EQ(count_parameters(again).total, count_parameters(model).total);
  EXPECT_EQ(again.activation, Activation::kSwiglu);
  EXPECT_EQ(again.position_embedding, PositionEmbedding::kRotary);
}

TEST(HuggingFaceConfig, SaysWhichLayersSeeAllTokens) {
  const std::string gemma = R"({"model_type": "gemma3", "text_config": {"model_type": "gemma3_text",
      "num_hidden_layers": 6, "hidden_size": 64, "num_attention_heads": 4, "intermediate_size": 128,
      "vocab_size": 256, "sliding_window": 512, "hidden_activation": "gelu_pytorch_tanh")";
  const std::vector<LayerRun> runs = read(gemma + "}}").layer_runs;
  ASSERT_EQ(runs.size(), 2u);
  EXPECT_EQ(runs[0].count, 5);
  EXPECT_EQ(runs[0].window, 512);
  EXPECT_EQ(runs[1].window, 0);
}

std::string refusal(const std::string& config, ErrorKind kind) {
  try {
    read(config);
  } catch (const Error& error) {
    EXPECT_EQ(error.kind(), kind) << error.what();
    return error.what();
  }
  ADD_FAILURE() << config << " was read";
  return "";
}

TEST(HuggingFaceConfig, WhatIsNotModelledIsSaidByItsKey) {
  const std::string hybrid = std::string(kSmall) + R"(, "layer_types": ["attention", "conv"]})";
  EXPECT_NE(refusal(hybrid, ErrorKind::kUnsupported).find("layer_types has \"conv\""),
            std::string::npos);
  EXPECT_NE(refusal(R"({"model_type": "whisper"})", ErrorKind::kUnsupported)
                .find("model_type = \"whisper\" needs the describer"),
            std::string::npos);
  EXPECT_NE(refusal(R"({"model_type": "llama", "hidden_size": 64})", ErrorKind::kInput)
                .find("num_hidden_layers: missing"),
            std::string::npos);
}

// The table has the counts of Transformers 5.17 on meta tensors, plus the experts' routing biases.
TEST(HuggingFaceConfig, HasTheParametersOfTransformers) {
  const JsonValue table =
      read_json_file(std::string(STEPCAST_SOURCE_DIR) + "/tests/model/huggingface_counts.json")
          .root();
  ASSERT_FALSE(table.elements().empty());
  for (const JsonValue& row : table.elements()) {
    Problems problems;
    const Model model = with_vision_tower(read_model(*row.member("config"), problems), problems);
    problems.raise_if_any();
    EXPECT_EQ(count_parameters(model).total, row.member("parameters")->as_integer())
        << row.path() << " of " << *row.member("source")->as_string();
  }
}

std::string small(const std::string& type, const std::string& more = "") {
  return R"({"model_type": ")" + type + R"(", "num_hidden_layers": 4, "hidden_size": 64,
      "num_attention_heads": 4, "intermediate_size": 128, "vocab_size": 256)" +
         more + "}";
}

TEST(HuggingFaceConfig, ReadsTheSlidingWindowsThatApply) {
  const auto windows = [](const std::string& config) {
    std::vector<std::int64_t> all;
    for (const LayerRun& run : read(config).layer_runs)
      all.insert(all.end(), static_cast<std::size_t>(run.count), run.window);
    return all;
  };
  using Windows = std::vector<std::int64_t>;
  EXPECT_EQ(windows(small("mistral")), Windows{4096});
  EXPECT_EQ(windows(small("mistral", R"(, "sliding_window": null)")), Windows{});
  EXPECT_EQ(windows(small("qwen2", R"(, "sliding_window": 64, "max_window_layers": 0)")),
            Windows{});
  EXPECT_EQ(windows(small("qwen2", R"(, "sliding_window": 64, "max_window_layers": 3,
      "use_sliding_window": true)")),
            (Windows{0, 0, 0, 64}));
  EXPECT_EQ(windows(small("ministral", R"(, "layer_types": ["full_attention", "sliding_attention",
      "full_attention", "sliding_attention"])")),
            (Windows{0, 4096}));
}

TEST(HuggingFaceConfig, LeavesAnUnknownFamilyToTheDescriber) {
  for (const char* const type : {"novel", "qwen3_novel"})
    EXPECT_TRUE(refusal(small(type), ErrorKind::kUnsupported).contains("needs the describer"))
        << type;
}

TEST(HuggingFaceConfig, WarnsOfATowerThatIsLeftOut) {
  const Model model = read(R"({"model_type": "novel_vl", "vision_config": {}, "llm_config": )" +
                           small("qwen2") + "}");
  EXPECT_FALSE(model.vision);
  ASSERT_EQ(model.warnings.size(), 1u);
  EXPECT_EQ(model.warnings[0].path, "vision_config");
}

TEST(HuggingFaceConfig, NamesASizeThatHasNoEffect) {
  EXPECT_TRUE(read(small("llama", R"(, "num_layers": 4)")).warnings.empty());
  EXPECT_TRUE(read(small("nemotron_h", R"(, "hybrid_override_pattern": "M-*-")")).warnings.empty());
  EXPECT_EQ(read(small("llama", R"(, "num_layers": 1)")).warnings.size(), 1u);
  EXPECT_EQ(
      read(R"({"model_type": "llava", "num_layers": 1, "text_config": )" + small("llama") + "}")
          .warnings.at(0)
          .path,
      "num_layers");
}

Model with_one_image(const std::string& type, const std::string& tower,
                     const std::string& more = "", std::int64_t pixels = 0) {
  Problems problems;
  const Model text = read(R"({"model_type": ")" + type + R"(", "vision_config": {)" + tower +
                          R"(}, "text_config": )" + small("llama") + more + "}");
  Model whole = with_images(text, {.count = 1, .pixels = pixels}, problems);
  problems.raise_if_any();
  return whole;
}

TEST(HuggingFaceConfig, AnImageHasTheTokensOfItsProcessor) {
  const std::string tower = R"("hidden_size": 64, "intermediate_size": 64, "num_hidden_layers": 2,
      "num_attention_heads": 2, "patch_size": 16, "image_size": 384)";  // 24 x 24 patches
  const auto tokens = [&](const char* type, const char* more, std::int64_t pixels = 0) {
    return image_size_of(with_one_image(type, tower, more, pixels)).tokens;
  };
  EXPECT_EQ(tokens("llava", ""), 576);
  EXPECT_EQ(tokens("llava", R"(, "vision_feature_select_strategy": "full")"), 577);
  EXPECT_EQ(tokens("internvl", R"(, "downsample_ratio": 0.25)"), 36);
  EXPECT_EQ(tokens("gemma4", "", std::int64_t{70} * 48 * 48), 70);
}

TEST(HuggingFaceConfig, InternVlHasAttentionBiasesOnlyOnRequest) {
  const auto count = [](const std::string& more) {
    const std::string tower = R"("hidden_size": 64, "intermediate_size": 64, "image_size": 64,
        "num_hidden_layers": 2, "num_attention_heads": 2, "patch_size": 16)";
    return count_parameters(with_one_image("internvl", tower + more)).total;
  };
  EXPECT_EQ(count(R"(, "attention_bias": true)") - count(""), 2 * 3 * 64);
}

TEST(HuggingFaceConfig, FullAttentionCostsTheSameInAnyLayerOfATower) {
  const auto flops = [](const std::string& layers) {
    return forward_flops_per_sequence(
               with_one_image(
                   "qwen2_5_vl",
                   R"("hidden_size": 64, "depth": 8, "fullatt_block_indexes": )" + layers),
               1024)
        .value();
  };
  EXPECT_DOUBLE_EQ(flops("[0, 1]"), flops("[3, 7]"));
  EXPECT_LT(flops("[]"), flops("[7]"));
}

std::string four_layers(const std::string& type, const std::string& more = "") {
  return R"({"num_hidden_layers": 4, "hidden_size": 2048, "num_attention_heads": 64,
      "vocab_size": 1000, "model_type": ")" +
         type + "\"" + more + "}";
}

// The expected values are those of the configuration classes of Transformers 5.17.
TEST(HuggingFaceConfig, OmittedSizesHaveTheDefaultsOfTheirOwnClass) {
  EXPECT_EQ(read(four_layers("olmo2")).ffn_hidden_size, 11008);
  EXPECT_EQ(read(four_layers("gemma")).num_kv_heads, 16);
  EXPECT_EQ(read(four_layers("qwen2_5_vl_text")).num_kv_heads, 8);
  EXPECT_EQ(read(four_layers("minicpm3")).latent_attention.value_head_dim, 2048 / 64);
  const Model hybrid =
      read(four_layers("qwen3_next", R"(, "num_experts_per_tok": 2, "moe_intermediate_size": 8)"));
  EXPECT_EQ(hybrid.num_kv_heads, 2);
  EXPECT_EQ(hybrid.experts.count, 512);
}

TEST(HuggingFaceConfig, MasksFollowTheRulesOfTheirFamily) {
  const std::string two = R"(, "use_sliding_window": true, "max_window_layers": 2)";
  EXPECT_EQ(single_layers(read(four_layers("qwen2_moe", two)))[0].window, 4096);
  EXPECT_EQ(single_layers(read(four_layers("qwen2_moe", two)))[2].window, 0);
  EXPECT_EQ(single_layers(read(four_layers("dots1", two)))[2].window, 4096);
  EXPECT_EQ(single_layers(read(four_layers("mellum")))[0].window, 0);
  EXPECT_TRUE(read(four_layers("bert", R"(, "n_positions": 8, "is_decoder": true)")).causal);
}

TEST(HuggingFaceConfig, ExpertsAreCheckedAndPlacedAsListed) {
  EXPECT_THROW(read(four_layers("mixtral", R"(, "num_experts_per_tok": 9)")), Error);
  EXPECT_FALSE(
      read(four_layers("deepseek_v3", R"(, "first_k_dense_replace": 4)")).experts.are_used());
  const std::string greedy = R"(, "num_experts_per_tok": 6, "n_group": 8, "topk_method": "greedy")";
  EXPECT_EQ(read(four_layers("deepseek_v2", greedy)).experts.groups, 1);
  EXPECT_EQ(read(four_layers("llama4_text", R"(, "num_local_experts": 0)")).ffn_hidden_size, 16384);
  // A router, 16 routed experts and a shared one replace a dense MLP as wide as two experts.
  EXPECT_EQ(parameters(four_layers("llama4_text", R"(, "moe_layers": [1])")) -
                parameters(four_layers("llama4_text", R"(, "moe_layers": [])")),
            16 * 2048 + 15 * 3 * 2048 * 8192);
}

TEST(HuggingFaceConfig, WarnsOfAnIgnoredLayerCount) {
  EXPECT_EQ(
      read(four_layers("nemotron_h", R"(, "hybrid_override_pattern": "M-*")")).warnings.size(), 1U);
}

TEST(HuggingFaceConfig, TheNameOfAClassShowsWhetherItHasLogits) {
  const auto config = [](const std::string& name, const std::string& keys = "") {
    return four_layers("llama", R"(, "architectures": [")" + name + "\"]" + keys);
  };
  for (const char* name : {"LlamaForCausalLM", "GPT2LMHeadCustomModel", "LlavaLlamaModel"})
    EXPECT_EQ(read(config(name)).num_labels, 0) << name;
  EXPECT_EQ(read(config("LlamaModel")).num_labels, 1);
  EXPECT_EQ(read(config("LlamaModel")).warnings.size(), 1U);
  EXPECT_EQ(read(config("LlamaModel", R"(, "auto_map": {"AutoModel": "a.B"})")).num_labels, 1);
  for (const char* name : {"LlamaBidirectionalModel", "LlamaForRetrieval"})
    EXPECT_EQ(read(config(name)).warnings.size(), 1U) << name;
  for (const char* name : {"InternVLChatModel", "ChatGLMModel", "LlamaForCausalLMEagle3"})
    EXPECT_TRUE(read(config(name)).warnings.empty()) << name;
  for (const char* name : {"LlamaForSequenceClassification", "InternLM2ForRewardModel",
                           "LlamaForRewardModelWithGating", "LlamaForScore"})
    EXPECT_EQ(read(config(name)).num_labels, 2) << name;
  // A reward model has one row of 2,048 weights in place of the output matrix.
  const std::string reward =
      config("LlamaForSequenceClassification", R"(, "id2label": {"0": "a"})");
  EXPECT_TRUE(read(reward).warnings.empty());
  EXPECT_EQ(parameters(config("LlamaForCausalLM")) - parameters(reward),
            (read(reward).vocab_size - 1) * 2048);
}

TEST(HuggingFaceConfig, DeepSeekVl2HasPlainAttentionWithoutMla) {
  const Model model = read(
      four_layers("deepseek_v2", R"(, "use_mla": false, "kv_lora_rank": null, "qk_rope_head_dim": 0,
      "num_experts_per_tok": 2)"));
  EXPECT_FALSE(model.latent_attention.is_used());
  for (const Problem& warning : model.warnings)
    EXPECT_FALSE(warning.message.contains("qk_rope_head_dim")) << warning.message;
}

TEST(HuggingFaceConfig, WarnsOfBiasesThatTheCheckpointLacks) {
  EXPECT_EQ(read(four_layers("gpt_oss", R"(, "attention_bias": false)")).warnings.at(0).path,
            "attention_bias");
  EXPECT_EQ(read(four_layers("ernie4_5_moe", R"(, "use_bias": true)")).warnings.at(0).path,
            "use_bias");
}

// modeling_ernie4_5_moe.py adds biases to q, k, v, o and the logits, but not to routed experts.
TEST(HuggingFaceConfig, ErniesRoutedExpertsHaveNoBiases) {
  const std::string routed = R"(, "moe_layer_start_index": 0, "moe_num_shared_experts": 0)";
  EXPECT_EQ(parameters(four_layers("ernie4_5_moe", routed + R"(, "use_bias": true)")) -
                parameters(four_layers("ernie4_5_moe", routed)),
            4 * (2 * 2048 + 2 * 4 * 32) + 1000);
}

TEST(HuggingFaceConfig, KnowsWhichNormsCastAfterTheirWeight) {
  for (const char* type : {"olmo2", "olmo3", "flex_olmo", "gpt_oss"})
    EXPECT_TRUE(read(four_layers(type)).fp32_norm) << type;
  EXPECT_FALSE(read(four_layers("olmoe")).fp32_norm);
}

TEST(HuggingFaceConfig, ErrorsOfExpertGroupsNameTheKeyOfTheConfig) {
  Problems problems;
  read_model(parse_json(four_layers("deepseek_v3", R"(, "n_group": 7)"), "a").root(), problems);
  EXPECT_EQ(problems.all().at(0).path, "n_group");
}

// Transformers 5.17 passes the text model's flag up in LLaVA, but not in Qwen3-VL, whose saved
// configs have the text model's default, true.
TEST(HuggingFaceConfig, TheWrapperDecidesWhetherEmbeddingsAreTied) {
  const auto is_tied = [](const std::string& type) {
    return read(R"({"tie_word_embeddings": false, "text_config": {"tie_word_embeddings": true},
        "model_type": ")" +
                type + "\"}")
        .tied_embeddings;
  };
  EXPECT_FALSE(is_tied("qwen3_vl_moe"));
  EXPECT_FALSE(is_tied("gemma3"));
  EXPECT_TRUE(is_tied("llava"));
  EXPECT_FALSE(read(R"({"model_type": "llama4", "tie_word_embeddings": true, "text_config": {}})")
                   .tied_embeddings);
}

// Ministral 8B has a window of max_position_embeddings, and is used with longer sequences.
TEST(HuggingFaceConfig, ListedLayersKeepAWindowThatCoversTheContext) {
  const std::string sizes = R"(, "sliding_window": 64, "max_position_embeddings": 64)";
  const std::string types = R"(, "layer_types": ["full_attention", "sliding_attention",
      "full_attention", "sliding_attention"])";
  EXPECT_EQ(read(small("ministral", sizes + types)).layer_runs.at(1).window, 64);
  EXPECT_TRUE(read(small("mistral", sizes)).layer_runs.empty());
}

TEST(HuggingFaceConfig, TakesTheMtpLayersThatItsWarningAsksFor) {
  const Model model =
      read(four_layers("deepseek_v3", R"(, "num_nextn_predict_layers": 1, "mtp_num_layers": 1)"));
  EXPECT_EQ(model.more_predictions, 1);
  EXPECT_TRUE(model.warnings.empty());
}

TEST(HuggingFaceConfig, WarnsOfAFlagThatAnotherSpellingOverrides) {
  EXPECT_EQ(read(small("llama", R"(, "attention_bias": false, "qkv_bias": true)")).warnings.size(),
            1U);
}

// Transformers 5.17 saves only the sizes that differ from the model's. The counts are its own.
TEST(HuggingFaceConfig, Gemma4sLayersHaveTheModelsSizesUnlessOverridden) {
  const auto count = [](const std::string& overrides) {
    return parameters(R"({"model_type": "gemma4_text", "num_hidden_layers": 2, "hidden_size": 2304,
        "hidden_size_per_layer_input": 0, "per_layer_config": )" +
                      overrides + "}");
  };
  EXPECT_EQ(count("{}"), 759715072);
  EXPECT_EQ(count(R"({"1": {"num_key_value_heads": 2}}, "attention_k_eq_v": true)"), 756176128);
}

TEST(HuggingFaceConfig, LeavesABertDecoderToTheDescriber) {
  const std::string decoder =
      R"(, "max_position_embeddings": 8, "is_decoder": true, "architectures": ["BertLMHeadModel"])";
  EXPECT_TRUE(refusal(small("bert", decoder), ErrorKind::kUnsupported).contains("names a decoder"));
}

TEST(HuggingFaceConfig, WarnsOfLayersThatACheckpointLeavesUnquantized) {
  const auto warnings = [](const std::string& settings) {
    return read(small("llama", R"(, "quantization_config": {)" + settings + "}")).warnings.size();
  };
  const std::string bnb = R"("load_in_4bit": true, "llm_int8_skip_modules": )";
  EXPECT_EQ(warnings(bnb + R"(["lm_head", "model.layers.1.mlp"])"), 1U);
  EXPECT_EQ(warnings(bnb + R"(["lm_head"])"), 0U);
  EXPECT_EQ(warnings(bnb + "null"), 0U);
  EXPECT_EQ(warnings(R"("quant_method": "awq", "bits": 4, "modules_to_not_convert": ["visual"])"),
            1U);
  EXPECT_EQ(warnings(R"("quant_method": "fp8", "modules_to_not_convert": ["visual"])"), 0U);
}

TEST(HuggingFaceConfig, FindsTheQuantizationOfANestedTextModel) {
  const auto document = parse_json(R"({"quantization_config": null,
      "llm_config": {"quantization_config": {"quant_method": "awq", "bits": 4}}})",
                                   "config.json");
  EXPECT_EQ(quantized_checkpoint(document.root()).value().base_weights, "gptq_int4");
}

}  // namespace
}  // namespace stepcast

#include "sim/model/huggingface/families.h"

#include <algorithm>
#include <utility>

#include "sim/base/plain_text.h"

namespace stepcast {
// The enclosing namespace has a name so that, in a unity build, this using-declaration does not
// expose the enumerators to other source files.
namespace families {

using enum Family::Trait;

// The default values come from Transformers 5.17. kSpellings in config.cpp maps short names such as
// "ffn" to the config.json keys.
constexpr Family kFamilies[] = {
    {"llama", 0, "ffn=11008"},
    {"mistral ministral", kWindow, "kv_heads=8 ffn=14336 sliding_window=4096"},
    {"ministral3", kWindow, "layers=34 kv_heads=8 head_dim=128 ffn=14336 vocab=131072"},
    {"mixtral", kExperts | kWindow, "kv_heads=8 ffn=14336 experts=8 top_k=2"},
    {"mistral4", kLatentAttention | kExperts,
     "layers=36 ffn=12288 vocab=131072 experts=128 top_k=4 expert_ffn=2048 shared_experts=1 "
     "kv_lora_rank=256 q_lora_rank=1024 qk_nope_head_dim=64 qk_rope_head_dim=64 v_head_dim=128"},
    {"qwen2 mimo", kQkvBias | kNoOutputBias | kWindow,
     "kv_heads=32 ffn=22016 vocab=151936 use_sliding_window=0 sliding_window=4096 "
     "max_window_layers=28"},
    {"qwen2_vl_text qwen2_5_vl_text", kQkvBias | kNoOutputBias | kWindow,
     "layers=80 hidden=8192 heads=64 kv_heads=8 ffn=29568 vocab=152064 use_sliding_window=0 "
     "sliding_window=4096 max_window_layers=80"},
    {"qwen3 qwen3_vl_text", kNormsPerHead | kWindow,
     "kv_heads=32 head_dim=128 ffn=22016 vocab=151936 use_sliding_window=0 sliding_window=4096 "
     "max_window_layers=28"},
    {"qwen2_moe", kQkvBias | kNoOutputBias | kExperts | kSharedGate | kWindow,
     "layers=24 hidden=2048 heads=16 kv_heads=16 ffn=5632 vocab=151936 experts=60 top_k=4 "
     "expert_ffn=1408 shared_ffn=5632 use_sliding_window=0 sliding_window=4096 "
     "sliding_window_pattern=2 max_window_layers=28"},
    {"qwen3_moe", kNormsPerHead | kExperts | kWindow,
     "layers=24 hidden=2048 kv_heads=4 ffn=6144 vocab=151936 experts=128 top_k=8 expert_ffn=768 "
     "use_sliding_window=0 sliding_window=4096"},
    {"qwen3_vl_moe_text", kNormsPerHead | kExperts,
     "layers=24 hidden=2048 heads=16 kv_heads=16 ffn=5632 vocab=151936 experts=60 top_k=4 "
     "expert_ffn=1408"},
    {"phi", kLayerNorm | kUngatedMlp | kGelu | kAllBiases | kParallelBlock,
     "layers=24 hidden=2048 ffn=8192 vocab=51200 lm_head_bias=1"},
    {"phi3 phi3_v", kWindow, "hidden=3072 ffn=8192 vocab=32064"},
    {"phimoe", kLayerNorm | kExperts | kWindow,
     "kv_heads=8 ffn=6400 vocab=32064 experts=16 top_k=2"},
    {"gemma", kTied | kGelu | kFp32Norm,
     "layers=28 hidden=3072 heads=16 kv_heads=16 head_dim=256 ffn=24576 vocab=256000"},
    {"gemma2", kTied | kGelu | kFp32Norm | kPostNorms | kWindow,
     "layers=26 hidden=2304 heads=8 kv_heads=4 head_dim=256 ffn=9216 vocab=256000 "
     "sliding_window=4096 sliding_window_pattern=2 final_logit_softcapping=30"},
    {"vaultgemma", kTied | kGelu | kFp32Norm | kWindow,
     "layers=26 hidden=2304 heads=8 kv_heads=4 head_dim=256 ffn=9216 vocab=256000 "
     "sliding_window=4096 sliding_window_pattern=2 final_logit_softcapping=30"},
    {"gemma3_text", kTied | kGelu | kFp32Norm | kPostNorms | kNormsPerHead | kWindow,
     "layers=26 hidden=2304 heads=8 kv_heads=4 head_dim=256 ffn=9216 vocab=262208 "
     "sliding_window=4096 sliding_window_pattern=6"},
    {"gemma4_text", kTied | kGelu | kFp32Norm | kPostNorms | kNormsPerHead | kWindow | kExperts,
     "layers=30 hidden=2304 heads=8 kv_heads=4 head_dim=256 ffn=9216 vocab=262144 "
     "sliding_window=512 sliding_window_pattern=6 global_head_dim=512 "
     "hidden_size_per_layer_input=256"},
    {"olmo2", kFp32Norm | kNormsOfAllHeads, "ffn=11008 vocab=50304"},
    {"olmo3", kFp32Norm | kNormsOfAllHeads | kWindow,
     "ffn=11008 vocab=50304 sliding_window=4096 sliding_window_pattern=4"},
    {"olmoe", kNormsOfAllHeads | kExperts,
     "layers=16 hidden=2048 heads=16 ffn=2048 vocab=50304 experts=64 top_k=8"},
    {"flex_olmo", kFp32Norm | kNormsOfAllHeads | kExperts,
     "ffn=11008 vocab=100352 experts=7 top_k=5"},
    {"gpt_oss", kFp32Norm | kAllBiases | kSinks | kExperts | kWindow,
     "layers=36 hidden=2880 heads=64 kv_heads=8 head_dim=64 ffn=2880 vocab=201088 experts=128 "
     "top_k=4 sliding_window=128 sliding_window_pattern=2"},
    {"deepseek", kExperts},
    {"deepseek_v2", kLatentAttention | kExperts,
     "ffn=11008 vocab=102400 experts=64 expert_ffn=1407 shared_experts=2 kv_lora_rank=512 "
     "q_lora_rank=1536 qk_nope_head_dim=128 qk_rope_head_dim=64 v_head_dim=128"},
    {"deepseek_v3 kimi_k2", kLatentAttention | kExperts | kSigmoidRouter | kExpertBias,
     "layers=61 hidden=7168 heads=128 ffn=18432 vocab=129280 experts=256 top_k=8 expert_ffn=2048 "
     "shared_experts=1 dense_layers=3 n_group=8 topk_group=4 kv_lora_rank=512 q_lora_rank=1536 "
     "qk_nope_head_dim=128 qk_rope_head_dim=64 v_head_dim=128"},
    {"minicpm3", kTied | kLatentAttention,
     "layers=62 hidden=2560 heads=40 ffn=6400 vocab=73448 kv_lora_rank=256 q_lora_rank=768 "
     "qk_nope_head_dim=64 qk_rope_head_dim=32"},
    {"youtu", kTied | kLatentAttention,
     "hidden=2048 heads=16 ffn=6144 vocab=128256 kv_lora_rank=512 q_lora_rank=1536 "
     "qk_nope_head_dim=128 qk_rope_head_dim=64 v_head_dim=128"},
    {"llama4_text", kExperts | kSigmoidRouter,
     "layers=48 hidden=5120 heads=40 kv_heads=8 head_dim=128 ffn=8192 vocab=202048 experts=16 "
     "top_k=1 shared_experts=1 intermediate_size_mlp=16384 attention_chunk_size=8192 "
     "no_rope_layer_interval=4"},
    {"glm chatglm", kQkvBias | kNoOutputBias,
     "layers=40 kv_heads=2 head_dim=128 ffn=13696 vocab=151552"},
    {"glm4", kQkvBias | kNoOutputBias | kPostNorms,
     "layers=40 kv_heads=2 head_dim=128 ffn=13696 vocab=151552"},
    {"glm4v_text", kQkvBias | kNoOutputBias | kPostNorms,
     "layers=40 kv_heads=2 ffn=13696 vocab=151552"},
    {"glm4v_moe_text", kQkvBias | kNoOutputBias | kExperts | kSigmoidRouter | kExpertBias,
     "layers=46 heads=96 kv_heads=8 ffn=10944 vocab=151424 experts=128 top_k=8 expert_ffn=1408 "
     "shared_experts=1 dense_layers=1"},
    {"glm4_moe", kNoOutputBias | kNormsPerHead | kExperts | kSigmoidRouter | kExpertBias,
     "layers=46 heads=96 kv_heads=8 ffn=10944 vocab=151552 experts=128 top_k=8 expert_ffn=1408 "
     "shared_experts=1 dense_layers=1 use_qk_norm=0"},
    {"glm4_moe_lite", kLatentAttention | kExperts | kSigmoidRouter | kExpertBias,
     "layers=47 hidden=2048 heads=20 ffn=10240 vocab=154880 experts=64 top_k=4 expert_ffn=1536 "
     "shared_experts=1 kv_lora_rank=512 q_lora_rank=768 qk_nope_head_dim=192 qk_rope_head_dim=64 "
     "v_head_dim=256 dense_layers=1"},
    {"minimax_m2", kNormsOfAllHeads | kExperts | kSigmoidRouter | kExpertBias,
     "layers=62 hidden=3072 heads=48 kv_heads=8 head_dim=128 ffn=1536 vocab=200064 experts=256 "
     "top_k=8"},
    {"granite", 0, "ffn=11008"},
    {"granitemoe granitemoeshared", kExperts, "ffn=11008 experts=8 top_k=2"},
    {"granitemoehybrid", kExperts, "ffn=11008 experts=8 top_k=2 shared_ffn=1024"},
    {"smollm3", kTied | kWindow,
     "layers=36 hidden=2048 heads=16 kv_heads=4 ffn=11008 vocab=128256 use_sliding_window=0 "
     "no_rope_layer_interval=4 sliding_window_pattern=4"},
    {"cohere", kTied | kLayerNorm | kFp32Norm | kNoNormBias | kParallelBlock | kNormsOfAllHeads,
     "layers=40 hidden=8192 heads=64 ffn=22528 vocab=256000 use_qk_norm=0"},
    {"cohere2",
     kTied | kLayerNorm | kFp32Norm | kNoNormBias | kParallelBlock | kWindow | kNoRopeIfFull,
     "layers=40 hidden=8192 heads=64 ffn=22528 vocab=256000 sliding_window=4096 "
     "sliding_window_pattern=4"},
    {"ernie4_5", kTied,
     "layers=18 hidden=1024 heads=16 kv_heads=2 head_dim=128 ffn=3072 vocab=103424"},
    {"ernie4_5_moe", kTied | kExperts | kExpertBias,
     "layers=28 hidden=2560 heads=20 kv_heads=4 ffn=12288 vocab=103424 experts=64 top_k=6 "
     "expert_ffn=1536 shared_experts=2 dense_layers=1"},
    {"seed_oss", kQkvBias | kNoOutputBias,
     "layers=64 heads=80 kv_heads=8 head_dim=128 ffn=27648 vocab=155136"},
    {"exaone internlm2 internlm3 nemotron-nas"},
    {"exaone4", kNormsPerHead | kWindow | kNoRopeIfFull,
     "kv_heads=32 ffn=16384 vocab=102400 sliding_window=4096 sliding_window_pattern=4"},
    {"exaone_moe",
     kNormsPerHead | kWindow | kNoRopeIfFull | kExperts | kSigmoidRouter | kExpertBias,
     "kv_heads=32 ffn=16384 vocab=102400 experts=64 top_k=8 expert_ffn=1024 shared_experts=1 "
     "dense_layers=1 sliding_window=4096 sliding_window_pattern=4"},
    {"hunyuan_v1_dense", kNormsPerHead, "ffn=11008 vocab=290943"},
    {"hunyuan_v1_moe", kNormsPerHead | kExperts,
     "ffn=11008 vocab=290943 experts=1 top_k=1 shared_experts=1"},
    {"hy_v3", kNormsPerHead | kExperts | kSigmoidRouter | kExpertBias,
     "layers=80 heads=64 kv_heads=8 head_dim=128 ffn=13312 vocab=120832 experts=192 top_k=8 "
     "expert_ffn=1536 shared_experts=1 dense_layers=1"},
    {"dots1", kNormsPerHead | kExperts | kSigmoidRouter | kExpertBias | kWindow,
     "layers=62 hidden=4608 kv_heads=32 ffn=10944 vocab=152064 expert_ffn=1408 "
     "sliding_window=4096 max_window_layers=62"},
    {"solar_open", kNoOutputBias | kExperts | kSigmoidRouter | kExpertBias,
     "layers=48 heads=64 kv_heads=8 head_dim=128 vocab=196608 experts=128 top_k=8 expert_ffn=1280 "
     "shared_experts=1"},
    {"mellum", kNormsPerHead | kExperts | kWindow,
     "layers=28 hidden=2304 kv_heads=4 head_dim=128 ffn=7168 vocab=98304 experts=64 top_k=8 "
     "expert_ffn=896 sliding_window=1024 sliding_window_pattern=1"},
    {"minicpm", kTied},
    {"helium", kFp32Norm | kNoOutputBias,
     "layers=24 hidden=2560 heads=20 kv_heads=20 head_dim=128 ffn=7040 vocab=48000"},
    {"cwm", kWindow,
     "layers=64 hidden=6144 heads=48 kv_heads=8 head_dim=128 ffn=21504 vocab=128256 "
     "sliding_window=8192"},
    {"stablelm", kLayerNorm | kNoOutputBias, "hidden=2560 kv_heads=32 ffn=6912 vocab=50304"},
    {"starcoder2", kTied | kLayerNorm | kUngatedMlp | kGelu | kAllBiases | kWindow,
     "layers=30 hidden=3072 heads=24 kv_heads=2 ffn=12288 vocab=49152"},
    {"nemotron", kLayerNorm | kUngatedMlp, "hidden=6144 heads=48 ffn=24576 vocab=256000"},
    {"arcee", kUngatedMlp, "hidden=2560 ffn=18432"},
    {"jais2", kLayerNorm | kUngatedMlp | kAllBiases, "hidden=3328 heads=26 ffn=26624 vocab=150272"},
    {"apertus", kUngatedMlp | kNormsPerHead, "ffn=14336 vocab=131072"},
    {"gpt2 gpt_bigcode", kTied | kLayerNorm | kUngatedMlp | kGelu | kAllBiases | kLearnedPositions},
    {"opt bert", kTied | kLayerNorm | kUngatedMlp | kGelu | kAllBiases | kLearnedPositions,
     "ffn=3072"},
    {"gpt_neox", kLayerNorm | kUngatedMlp | kGelu | kAllBiases, "ffn=24576"},
    {"bloom", kTied | kLayerNorm | kUngatedMlp | kGelu | kAllBiases | kAlibi},
};

}  // namespace families

using families::kFamilies;

const Family* family_named(std::string_view model_type) {
  const auto found = std::ranges::find_if(
      kFamilies, [&](const Family& family) { return is_listed(model_type, family.model_types); });
  return found == std::end(kFamilies) ? nullptr : found;
}

std::string_view modules_of_family(std::string_view model_type) {
  constexpr std::pair<std::string_view, std::string_view> kModules[] = {
      {"phi", "dense fc1 fc2"},
      {"phi3 phi3_v", "qkv_proj gate_up_proj"},
      {"glm glm4 glm4v_text", "gate_up_proj"},
      {"gpt_neox bloom chatglm", "query_key_value dense dense_h_to_4h dense_4h_to_h"},
      {"gpt2 gpt_bigcode", "c_attn c_proj c_fc"},
      {"starcoder2", "o_proj c_fc c_proj"},
      {"opt", "out_proj fc1 fc2"},
      {"bert", "query key value"},
      {"hunyuan_v1_moe", "wg"},
      {"internlm2", "wqkv wo w1 w3 w2"},
      {"granitemoeshared granitemoehybrid", "input_linear output_linear"},
      {"qwen3_next", "in_proj_qkvz in_proj_ba"}};
  for (const auto& [types, modules] : kModules)
    if (is_listed(model_type, types)) return modules;
  return "";
}

}  // namespace stepcast

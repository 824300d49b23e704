// Combinations of features that once ended in an internal error or a wrong result. predict()
// verifies the programs, so that a prediction shows them to be sound.
#include <gtest/gtest.h>

#include <algorithm>
#include <ostream>
#include <string>

#include "sim/apps/choose/search/bounds/plan_bounds.h"
#include "sim/memory/memory.h"
#include "sim/stepcast.h"
#include "tests/support/parameter_names.h"

namespace stepcast {
namespace {

/// The members that a scenario has besides those of a small Llama on H100s.
struct Mix {
  std::string name, model, plan;
  std::string training = {}, traits = {};
};
void PrintTo(const Mix& mix, std::ostream* out) { *out << mix.name; }

Scenario scenario_of(const Mix& mix) {
  const auto more = [](const std::string& members) {
    return members.empty() ? "" : ", " + members;
  };
  const std::string model =
      mix.model.starts_with(R"("parts")") ? mix.model
                                          : R"("num_layers": 4, "hidden_size": 64, "num_heads": 4,
          "vocab_size": 256, "activation": "swiglu", "norm": "rms_norm", "linear_bias": false,
          "position_embedding": "rotary")" + more(mix.model);
  const bool reads_text =
      model.find("image") == std::string::npos && model.find("audio") == std::string::npos;
  const std::string seq_len = reads_text ? R"(, "seq_len": 32)" : "";
  return parse_scenario(
      R"({"topology": "dgx-h100", "model": {"name": "small", )" + model + R"(}, "plan": {)" +
          mix.plan + R"(}, "training": {"global_batch_size": 32)" + seq_len + more(mix.training) +
          R"(}, "stack": {"like": "megatron-core", "traits": {)" + mix.traits + "}}}",
      Library{STEPCAST_SOURCE_DIR});
}

const std::string kExperts = R"("num_experts": 16, "num_experts_per_tok": 2)";
const std::string kSharedExperts = kExperts + R"(, "moe_shared_expert_intermediate_size": 32)";
const std::string kLatent =
    R"("kv_lora_rank": 8, "qk_nope_head_dim": 8, "qk_rope_head_dim": 8, "v_head_dim": 8)";
const std::string kByNode =
    R"("dp": 16, "ep": 16, "dispatcher": "by_node", "shared_expert_overlap": true)";
const std::string kSequenceParallel = R"("tp": 2, "sequence_parallel": true)";
const std::string kResidentGathers = R"("gather_buffers_resident": true)";

const Mix kMixes[] = {
    {"gated shared experts", kSharedExperts + R"(, "moe_shared_expert_gate": true)", ""},
    {"shared experts overlap dispatch by node", kSharedExperts, kByNode},
    {"shared experts overlap all-gather", kSharedExperts,
     R"("dp": 2, "ep": 2, "dispatcher": "all_gather", "shared_expert_overlap": true)"},
    {"norms recomputed under DualPipeV", kSharedExperts,
     R"("pp": 2, "dp": 2, "ep": 2, "schedule": "dualpipe_v", "virtual_stages": 2,
        "ep_overlap": true, "recompute": "layernorm")"},
    {"secondary group under ZB-H2", R"("tied_embeddings": false)",
     R"("dp": 4, "pp": 2, "schedule": "zb_h2", "zero_stage": 3, "secondary_group": 2)"},
    {"hyper-connections above frozen layers", R"("hc_mult": 2)", "",
     R"("frozen": {"embedding": true, "layers": 2})"},
    {"token types under ZeRO-2", R"("token_types": 2)", R"("dp": 2, "zero_stage": 2)"},
    {"frozen tied head under ZeRO-2",
     R"("parts": {"text": {"kind": "embedding", "vocab_size": 256, "hidden_size": 32},
        "trunk": {"kind": "transformer", "from": "text", "num_layers": 2, "hidden_size": 32,
                  "num_heads": 4},
        "words": {"kind": "lm_head", "from": "trunk", "frozen": true}})",
     R"("dp": 2, "pp": 2, "zero_stage": 2)"},
    {"embedding alone with a split backward pass", "",
     R"("pp": 2, "pipeline_layout": "E|t*4L", "schedule": "zb_h1")"},
    {"embedding alone with resident gather buffers", "",
     kSequenceParallel + R"(, "pp": 2, "pipeline_layout": "E|t*4L")", "", kResidentGathers},
    {"latent attention with resident gather buffers", kLatent, kSequenceParallel, "",
     kResidentGathers},
    {"convolutions recomputed in groups with a split backward pass",
     R"("parts": {"stages": {"kind": "convolutions", "image": [3, 8, 8], "layers": [
          {"kind": "convolution", "channels": 4, "window": 3},
          {"kind": "inverted_bottleneck", "channels": 4, "window": 3, "count": 3}]},
        "classes": {"kind": "classifier", "from": "stages", "classes": 4}})",
     R"("schedule": "zb_h1", "recompute": "uniform 3")"},
    {"audio windows that do not overlap",
     R"("parts": {"sound": {"kind": "audio", "sound": [8, 50],
                            "layers": [{"channels": 16}, {"channels": 32, "window": 1}]},
        "encoder": {"kind": "transformer", "from": "sound", "num_layers": 2, "hidden_size": 32,
                    "num_heads": 4, "causal": false},
        "classes": {"kind": "classifier", "from": "encoder", "classes": 4}})",
     ""},
    {"latent attention with more heads in some layers",
     kLatent + R"(, "layers": [{}, {"num_heads": 8}])", ""},
    {"embedding alone with a split backward pass and scattered messages", "",
     R"("tp": 2, "pp": 2, "pipeline_layout": "E|t*4L", "schedule": "zb_h1")", "",
     R"("scatter_gather_p2p": true)"},
    {"frozen image tokens joined with trained text",
     R"("parts": {
        "pixels": {"kind": "patches", "image": [3, 8, 8], "patch": 4, "hidden_size": 16,
                   "frozen": true},
        "projector": {"kind": "dense", "from": "pixels", "widths": [32], "frozen": true},
        "text": {"kind": "embedding", "vocab_size": 256, "hidden_size": 32, "tokens": 8},
        "trunk": {"kind": "transformer", "from": ["projector", "text"], "num_layers": 2,
                  "hidden_size": 32, "num_heads": 4},
        "words": {"kind": "lm_head", "from": "trunk", "tied_embeddings": false}})",
     ""},
    {"embedding alone with a split backward pass and sequence parallelism",
     R"("embedding_norm": true)",
     kSequenceParallel + R"(, "pp": 2, "pipeline_layout": "E|t*4L", "schedule": "zb_h1")"},
    {"a DualPipe stage with only the second copy of experts", kExperts,
     R"("dp": 2, "ep": 2, "pp": 2, "schedule": "dualpipe", "first_stage_layers": 0)"},
    {"a listed schedule with experts", kExperts,
     R"("pp": 2, "micro_batch_size": 16, "schedule": "absent.csv",
        "schedule_rows": ["0F0,0F1,0B0,0B1", "1F0,1B0,1F1,1B1"])"},
    {"fake-quantized experts", kExperts, "", R"("fake_quantization": {"weights": "int4"})"},
    {"1-bit Adam with a tied embedding on two stages", "",
     R"("dp": 2, "pp": 2, "gradient_compression": {"method": "one_bit_adam", "from_step": 3})"},
};

class FoundMix : public testing::TestWithParam<Mix> {};

TEST_P(FoundMix, IsPredicted) {
  EXPECT_GT(predict(scenario_of(GetParam())).report.step_time, Seconds(0));
}

INSTANTIATE_TEST_SUITE_P(Mixes, FoundMix, testing::ValuesIn(kMixes), PrintedName());

Bytes peak_memory(const Mix& mix) {
  return walk_memory(build_programs(scenario_of(mix)).programs.front()).total;
}

TEST(FoundMixes, RecomputationTakesNoMoreMemoryWherePassesInterleave) {
  // The logits, which are large against a layer, must not be alive with a recomputed layer.
  const std::string plan = R"("dp": 2, "ep": 2, "ep_overlap": true)";
  const std::string traits = R"("vocab_divisor": 16384)";
  EXPECT_LE(peak_memory({"", kExperts, plan + R"(, "recompute": "first 1")", "", traits}),
            peak_memory({"", kExperts, plan, "", traits}));
}

TEST(FoundMixes, DispatchBuffersOfARecomputedLayerAreFreedAtOnce) {
  const Program program =
      build_programs(scenario_of({"", kSharedExperts, kByNode + R"(, "recompute": "full")"}))
          .programs.front();
  // One exchange is under way at a time, between nodes and within them.
  int alive = 0, most = 0;
  for (const Block& block : program.blocks)
    for (const Op& op : block.ops) {
      const auto is_received = [&](BufferId id) {
        return program.buffers[id].name.ends_with(".received");
      };
      if (const auto* alloc = std::get_if<Alloc>(&op.what)) alive += is_received(alloc->buffer);
      if (const auto* free = std::get_if<Free>(&op.what)) alive -= is_received(free->buffer);
      most = std::max(most, alive);
    }
  EXPECT_EQ(most, 2);
}

TEST(FoundMixes, GradientsThatAreShardedByTensorReachTheHostAfterTheirCast) {
  const Scenario scenario =
      scenario_of({"", "", R"("dp": 4, "zero_stage": 1, "post_validation": true,
                              "offload": "optimizer")",
                   "", R"("zero_by_tensor": true, "fp32_gradients": false)"});
  // build_programs() rejects a copy that races with a kernel, so the order of issue decides.
  const Program program = build_programs(scenario).programs.front();
  const auto is_gradient = [&](const View& view) {
    return view.buffer != kNone &&
           program.buffers[view.buffer].category == BufferCategory::kGradients;
  };
  Bytes copied{};
  for (const Call& call : program.calls)
    for (const Op& op : program.blocks[call.block].ops) {
      if (const auto* copy = std::get_if<HostCopy>(&op.what); copy && is_gradient(copy->from))
        copied += copy->size;
      if (const auto* compute = std::get_if<Compute>(&op.what); compute && copied > Bytes(0)) {
        for (const Operand& operand : compute->operands)
          EXPECT_FALSE(is_gradient(operand.view) && operand.access != Access::kRead);
      }
    }
  // Each of the 4 ranks copies its shard of the 2-byte gradients.
  EXPECT_EQ(copied, Bytes(2 * count_parameters(scenario.model).total / 4));
}

// A layer's gradients are copied to the host after the next layer's kernels. With a frozen
// embedding, the copies of two layers follow the last kernel, and the bound charged both to every
// layer. With quantized weights, it undercounts dequantization, which hid all but 0.002 % of that.
TEST(FoundMixes, TheHostBoundCountsOffloadedAdapterGradientsOnce) {
  const std::string unfinished = R"({"topology": "dgx-h100",
      "stack": {"like": "megatron-deepspeed",
                "traits": {"flash_attention": false, "stand_in_gradients": true}},
      "model": {"name": "small", "num_layers": 4, "hidden_size": 128, "num_heads": 4,
          "ffn_hidden_size": 352, "vocab_size": 256, "activation": "swiglu", "norm": "rms_norm",
          "position_embedding": "rotary", "tied_embeddings": false, "linear_bias": false,
          "attention_output_bias": true, "q_lora_rank": 48, "kv_lora_rank": 32,
          "qk_nope_head_dim": 32, "qk_rope_head_dim": 16, "v_head_dim": 32, "num_experts": 4,
          "num_experts_per_tok": 2, "moe_router_score_function": "sigmoid"},
      "plan": {"dp": 4, "micro_batch_size": 4, "zero_stage": 3, "secondary_group": 2,
               "offload": "weights"},
      "training": {"global_batch_size": 16, "seq_len": 32, "optimizer": "lamb", "precision": "fp16",
                   "adapters": {"rank": 4, "targets": "all_linear"})";
  for (const char* const base_weights : {R"(, "base_weights": "gptq_int4")", ""}) {
    const Scenario scenario =
        parse_scenario(unfinished + base_weights + "}}", Library{STEPCAST_SOURCE_DIR});
    PlanBounds bounds(scenario);
    const PlanBound bound = bounds.sharpened(scenario.plan, bounds.of(scenario.plan));
    EXPECT_EQ(bound.line, BoundLine::kHost);
    EXPECT_LE(bound.step_time / predict(scenario).report.step_time, 1) << base_weights;
  }
}

// Groups of microbatches make messages overlap, whether the stack or the plan asks for them.
TEST(FoundMixes, ThePipelineBoundOverlapsTheMessagesOfMicrobatchGroups) {
  Scenario scenario = scenario_of(
      {"", "",
       R"("pp": 2, "virtual_stages": 2, "schedule": "interleaved", "microbatch_group_size": 8)", "",
       R"("interleaves_groups": false, "interleaved_p2p_overlap": false, "p2p_host_wait": true)"});
  scenario.network_profile.intra_efficiency /= 100000;
  PlanBounds bounds(scenario);
  const PlanBound bound = bounds.sharpened(scenario.plan, bounds.of(scenario.plan));
  EXPECT_LE(bound.step_time / predict(scenario).report.step_time, 1);
}

TEST(FoundMixes, LayersWithLatentAttentionCannotGroupTheirKeys) {
  EXPECT_THROW(scenario_of({"", kLatent + R"(, "layers": [{"num_kv_heads": 2}])", ""}), Error);
}

TEST(FoundMixes, ATeacherWithoutExecutableKernelsMakesAStepTimingOnly) {
  const Scenario scenario = parse_scenario(R"({"topology": "dgx-h100", "stack": "megatron-core",
      "model": {"name": "student", "num_layers": 2, "hidden_size": 64, "num_heads": 4,
          "vocab_size": 256, "position_embedding": "rotary"},
      "teacher": {"model": {"name": "teacher", "num_layers": 2, "hidden_size": 64, "num_heads": 4,
          "vocab_size": 256, "position_embedding": "rotary", "kv_lora_rank": 16, "q_lora_rank": 16,
          "qk_nope_head_dim": 8, "qk_rope_head_dim": 8, "v_head_dim": 8, "index_n_heads": 2}},
      "plan": {"dp": 1}, "training": {"global_batch_size": 1, "seq_len": 32}})",
                                           Library{STEPCAST_SOURCE_DIR});
  EXPECT_TRUE(build_programs(scenario).programs.front().timing_only.starts_with("in the teacher"));
}

TEST(FoundMixes, OneBitAdamCannotOffloadItsMoments) {
  EXPECT_THROW(scenario_of({"", "", R"("dp": 2, "offload": "optimizer",
      "gradient_compression": {"method": "one_bit_adam", "from_step": 2})"}),
               Error);
}

TEST(FoundMixes, EmbeddingsOfTwoWidthsCannotShareTheirTable) {
  EXPECT_THROW(scenario_of({"", R"("parts": {
      "source": {"kind": "embedding", "vocab_size": 256, "hidden_size": 16},
      "target": {"kind": "embedding", "vocab_size": 256, "hidden_size": 32},
      "decoder": {"kind": "transformer", "from": ["target", "source"], "cross_attention": true,
                  "num_layers": 2, "hidden_size": 32, "num_heads": 4},
      "words": {"kind": "lm_head", "from": "decoder", "tied_embeddings": false}})",
                            ""}),
               Error);
}

}  // namespace
}  // namespace stepcast

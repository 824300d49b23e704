// Every flag of a Megatron-LM script or log is converted, harmless, left out, rejected or unknown.
#include "sim/apps/interop/importers/megatron/megatron_flags.h"

#include <gtest/gtest.h>

#include "sim/model/parts.h"
#include "sim/plan/stage_plan.h"
#include "tests/frameworks/imported_megatron.h"

namespace stepcast {
namespace {

/// Returns the table of a log, with `more` rows.
std::string logged_table(const std::string& more, const std::string& prefix = "") {
  std::string log = prefix + "------------ arguments ------------\n";
  for (const char* row :
       {"hidden_size ..... 256", "num_attention_heads ..... 8", "num_layers ..... 8",
        "seq_length ..... 128", "vocab_size ..... 1024", "world_size ..... 8"})
    log += prefix + "  " + row + "\n";
  return log + more + prefix + "-------- end of arguments --------\n";
}

TEST(MegatronFlags, UnknownFlagsStopTheImportUntilTheyAreAccepted) {
  const std::string script = kSmallGpt + "--lr 1e-4 --wandb-project a --new-idea --depth 0";
  EXPECT_EQ(import_error(script),
            "6 run.sh: unknown settings that may change the run: --new-idea (line 2), --depth "
            "(line 2); to import the run without them, add --accept new-idea,depth");
  EXPECT_NE(import_error(script, {"new_idea"}).find("run: --depth (line 2);"), std::string::npos);
  EXPECT_EQ(import_error(script, {"--new-idea", "depth"}), "");
  EXPECT_EQ(scenario_of_run(read_megatron_run(script, "run.sh"), {"all"}).ignored_settings,
            "--new-idea, --depth");
}

TEST(MegatronFlags, OtherModelsAndMethodsAreRejectedEvenIfAccepted) {
  // The last two flags share a prefix with families of flags that are safely ignored.
  for (const std::string flag :
       {"--hybrid-layer-pattern M*M-", "--perform-rl-step", "--num-experts-switch 4", "--eval-only",
        "--spec models.gemma3_spec layer", "--load-in-4bit", "--inference", "--prompt-file p"})
    EXPECT_TRUE(import_error(kSmallGpt + flag, {"all"})
                    .starts_with("6 run.sh:2: " + flag.substr(0, flag.find(' '))))
        << flag;
  EXPECT_EQ(import_error("python tools/run_text_generation_server.py --num-layers 2"),
            "6 run.sh:1: program = run_text_generation_server.py: importing a run that does not "
            "train is not supported");
  EXPECT_EQ(import_error(kSmallGpt + "--num-zero-experts 0 --cla-share-factor 1 --spec local"), "");
  EXPECT_EQ(listed_names(small_gpt("--spec my.layers new_spec").unknown), "--spec");
}

TEST(MegatronFlags, FlagsThatThePredictionLacksAreNamedWithTheirEffect) {
  EXPECT_EQ(note_texts(small_gpt("--no-rope-fusion --deterministic-mode").left_out),
            std::vector<std::string>{
                "left out: --no-rope-fusion, --deterministic-mode: the stack's kernels are used"});
  EXPECT_EQ(note_texts(small_gpt("--use-flash-attn --transformer-impl local").left_out),
            std::vector<std::string>{"left out: --transformer-impl: the stack's kernels are used"});
  EXPECT_TRUE(is_harmless_megatron_flag("--lr-warmup-iters"));
  EXPECT_FALSE(is_harmless_megatron_flag("--data-parallel-sharding-strategy"));
  EXPECT_FALSE(is_harmless_megatron_flag("--moe-router-topk"));
}

TEST(MegatronFlags, ForksAndOlderReleasesHaveOtherNames) {
  for (const char* ulysses :
       {"--deepspeed --use-flash-attn --ds-sequence-parallel-size 4",
        "--context-parallel-size 4 --context-parallel-algo ulysses_cp_algo"}) {
    const Plan plan = scenario_of_run(small_gpt(ulysses)).plan;
    EXPECT_EQ(plan.cp, 4);
    EXPECT_EQ(plan.dp, 2);
    EXPECT_EQ(plan.cp_exchange, ContextExchange::kUlysses);
  }
  EXPECT_EQ(small_gpt("--fp8-hybrid").training.precision, Dtype::kFp8);
  EXPECT_EQ(small_gpt("--step-batch-size-schedule '0:8 2B:64'").training.global_batch_size, 64);
  const Plan plan =
      scenario_of_run(small_gpt("--pipeline-model-parallel-size 2 --num-layer-list 5,3")).plan;
  EXPECT_EQ(plan.stages->parts.front().layers, 5);
}

TEST(MegatronFlags, OrdinaryMoeFlagsGiveAPlanThatRuns) {
  EXPECT_FALSE(scenario_of_run(small_gpt("--num-experts 1")).model.experts.are_used());
  const FrameworkRun sharded = small_gpt(
      "--num-experts 8 --expert-model-parallel-size 2 --tensor-model-parallel-size 2 "
      "--sequence-parallel");
  EXPECT_EQ(scenario_of_run(sharded).plan.experts.ranks, 2);
  EXPECT_EQ(sharded.plan.experts.dispatcher, ExpertPlan::Dispatcher::kAllGather);
  EXPECT_TRUE(sharded.left_out.empty());
  EXPECT_EQ(import_error(kSmallGpt + "--num-experts 8 --moe-shared-expert-overlap "
                                     "--overlap-moe-expert-parallel-comm --moe-layer-recompute"),
            "");
  for (const std::string layout : {"Ettt|tt|tt|tmL", "Ettt|tt|tt|tm*1,L", "Ettt|ttt|ttm|L"}) {
    const FrameworkRun run = small_gpt(
        "--pipeline-model-parallel-size 2 --position-embedding-type rope --mtp-num-layers 1 "
        "--pipeline-model-parallel-layout '" +
        layout + "'");
    EXPECT_EQ(scenario_of_run(run).plan.virtual_stages, 2);
    EXPECT_EQ(run.left_out.size(), layout.ends_with("|L") ? 1U : 0U);
  }
}

TEST(MegatronFlags, NameTheMoeKernelsAndTheirBuffers) {
  const std::string flex =
      "--num-experts 8 --expert-model-parallel-size 8 --moe-token-dispatcher-type flex ";
  const std::string backend = flex + "--moe-flex-dispatcher-backend ";
  const FrameworkRun run =
      small_gpt(backend +
                "hybridep --moe-grouped-gemm --use-transformer-engine-op-fuser --moe-paged-stash "
                "--moe-expert-rank-capacity-factor 1.2 --moe-paged-stash-page-size 64");
  EXPECT_TRUE(run.left_out.empty());
  const Scenario scenario = scenario_of_run(run);
  EXPECT_EQ(scenario.traits.expert_kernel, ExpertKernel::kFusedMlp);
  EXPECT_EQ(scenario.traits.dispatcher_library, DispatcherLibrary::kHybridEp);
  EXPECT_EQ(scenario.plan.experts.rank_capacity, 1.2);
  EXPECT_EQ(scenario.plan.experts.stash, 1.1);
  EXPECT_EQ(scenario_of_run(small_gpt(backend + "deepepv2")).traits.dispatcher_library,
            DispatcherLibrary::kDeepEpV2);
  EXPECT_EQ(small_gpt(backend + "ncclep").left_out.size(), 1U);
  // Megatron-LM defaults to DeepEP on a rack too.
  EXPECT_NE(scenario_text(small_gpt(flex), {.topology = "gb200-nvl72"}).find(R"("deepep")"),
            std::string::npos);
  EXPECT_TRUE(small_gpt("--use-transformer-engine-op-fuser").left_out.empty());
}

/// Returns a letter for each layer: E with experts, D without, and in lower case with a window.
std::string layer_letters(const std::string& flags) {
  const Model model = scenario_of_run(small_gpt("--num-experts 4 " + flags)).model;
  const std::vector<LayerKind> kinds = layer_kinds(model);
  std::string letters;
  // Parts count the embedding as kind 0, and the head as the last.
  for (const std::uint32_t part : parts_of(model).in_order())
    if (part > 0 && part <= kinds.size())
      letters += (kinds[part - 1].dense ? "Dd" : "Ee")[kinds[part - 1].window > 0 ? 1 : 0];
  return letters;
}

TEST(MegatronFlags, AnyPatternOfMoeLayersIsImported) {
  EXPECT_EQ(layer_letters("--moe-layer-freq '([0]*2+[1]*6)'"), "DDEEEEEE");
  EXPECT_EQ(layer_letters("--moe-layer-freq '([1]*3+[0]*4+[1])'"), "EEEDDDDE");
  // Megatron-LM gives experts to layer i if i % 3 == 0.
  EXPECT_EQ(layer_letters("--moe-layer-freq 3"), "EDDEDDED");
  EXPECT_EQ(layer_letters("--moe-layer-freq 3 --window-size 15,0 --window-attn-skip-freq 4"),
            "eddEddeD");
}

TEST(MegatronFlags, TheVocabularyIsPaddedAsTheFlagsSay) {
  const auto divisor = [](const std::string& flags) {
    return scenario_of_run(small_gpt("--vocab-size 1001 " + flags)).traits.vocab_divisor;
  };
  EXPECT_EQ(divisor("--make-vocab-size-divisible-by 1"), 1);
  EXPECT_EQ(divisor("--make-vocab-size-divisible-by 2048"), 2048);
  EXPECT_EQ(divisor("--padded-vocab-size 1008"), 1);
  // 64 and 128 both pad to 1024, so the stack needs no override.
  EXPECT_EQ(divisor("--make-vocab-size-divisible-by 64"), 128);
}

TEST(MegatronFlags, RecomputeActivationsOverridesTheGranularity) {
  EXPECT_EQ(small_gpt("--recompute-activations --recompute-granularity full").plan.recompute,
            Recompute::kSelective);
}

TEST(MegatronFlags, MoeLayerRecomputeAddsToTheListedModules) {
  const Plan plan =
      small_gpt("--num-experts 4 --moe-layer-recompute --recompute-modules layernorm").plan;
  EXPECT_EQ(recompute_text(plan.recompute, plan.recompute_detail), "layernorm+moe");
}

TEST(MegatronFlags, LatentAttentionHasRotaryPositionsWithoutTheFlag) {
  const FrameworkRun run = small_gpt("--multi-latent-attention");
  EXPECT_EQ(scenario_of_run(run).model.position_embedding, PositionEmbedding::kRotary);
  EXPECT_EQ(run.left_out.at(0).text,
            "left out: --position-embedding-type: the table of learned positions, with "
            "--multi-latent-attention");
}

TEST(MegatronFlags, ErrorsAboutTheScenarioNameTheFlag) {
  const auto expect_start = [](const std::string& flags, const std::string& start) {
    EXPECT_EQ(import_error(kSmallGpt + flags).substr(0, start.size()), start);
  };
  expect_start("--micro-batch-size 3", "4 run.sh:1: --global-batch-size: global_batch_size = 32");
  expect_start("--num-experts 2 --moe-router-topk 4", "3 run.sh:2: --moe-router-topk: ");
  expect_start("--num-experts 4 --tensor-model-parallel-size 2",
               "4 run.sh: --sequence-parallel (not set): ");
  expect_start("--pipeline-model-parallel-size 2 --num-layers-per-virtual-pipeline-stage 3",
               "3 run.sh:2: --num-layers-per-virtual-pipeline-stage = 3");
  expect_start("--context-parallel-size 0", "3 run.sh:2: --context-parallel-size = 0");
  expect_start("--use-distributed-optimizer --num-distributed-optimizer-instances 3",
               "4 --num-distributed-optimizer-instances: 3 shard groups");
  expect_start("--swiglu false", "3 run.sh:2: --swiglu = false");
  expect_start("--optimizer soap", "6 run.sh:2: --optimizer = soap");
}

TEST(MegatronLog, OnlyArgumentsThatAreSwitchedOnCount) {
  EXPECT_EQ(import_error(logged_table(
                "  grpo_group_size ..... 2\n  mamba_state_dim ..... 128\n  num_experts ..... [1]\n"
                "  hybrid_attention_ratio ..... 0.0\n  ds_sequence_parallel_size ..... 1\n"
                "  idea_a ..... False\n  idea_b ..... 0\n  idea_c ..... []\n")),
            "");
  EXPECT_EQ(import_error(logged_table(
                "  patch_size ..... 14\n  padded_vocab_size ..... 512\n  vocab_size ..... -1\n")),
            "");
  EXPECT_EQ(import_error(logged_table("  padded_vocab_size ..... 0\n")), "");
  EXPECT_NE(import_error(logged_table("  idea_a ..... True\n")).find("--idea-a (line 8)"),
            std::string::npos);
  EXPECT_TRUE(import_error(logged_table("  perform_rl_step ..... True\n"))
                  .starts_with("6 run.sh:8: --perform-rl-step"));
  const FrameworkRun run = read_megatron_run(
      logged_table("  context_parallel_size ..... 2\n  cp_comm_type ..... ['a2a']\n"), "run.log");
  EXPECT_EQ(run.plan.cp_exchange, ContextExchange::kUlysses);
}

TEST(MegatronLog, TheLastRunIsReadAlone) {
  const std::string first = logged_table("  bf16 ..... True\n  fp8 ..... hybrid\n");
  const std::string after =
      " > padded vocab (size: 1000) with 24 dummy tokens (new size: 1024)\n"
      "  train_batch_size ..... 64\n";
  const FrameworkRun run =
      read_megatron_run(first + logged_table("  bf16 ..... True\n") + after, "run.log");
  EXPECT_EQ(run.training.precision, Dtype::kBf16);
  EXPECT_EQ(run.model.vocab_size, 1000);
  EXPECT_TRUE(run.unknown.empty());
  EXPECT_NE(run.assumed.at(0).text.find("last of the log's 2 runs"), std::string::npos);
  EXPECT_NE(import_error(first + first.substr(0, first.find("  seq_length"))).find("is cut off"),
            std::string::npos);
}

TEST(MegatronLog, AnotherProcessMayWriteIntoARow) {
  const FrameworkRun run = read_megatron_run(
      logged_table(
          "  bert_load ..... None .......\n  swiglu ..... Falsecpu_lion\n"
          "cpu_adam .......  bf16 ..... True[NO]\n  ffn_hidden_size ..... 640[OKAY] ......\n"),
      "run.log");
  EXPECT_FALSE(run.model.gated_mlp);
  EXPECT_EQ(run.training.precision, Dtype::kBf16);
  EXPECT_EQ(run.model.ffn_hidden_size, 640);
  EXPECT_TRUE(run.unknown.empty());
}

TEST(MegatronLog, RowsThatSrunBreaksAreJoined) {
  const std::string prefix = "0: [default0]:";
  const std::string row = "[default0]:  global_batch_size ..... 4096";
  for (std::size_t at = 1; at < row.size(); ++at) {
    const std::string broken = "0: " + row.substr(0, at) + "\n1: other\n0: " + row.substr(at) +
                               "\n0: [default1]:a warning\n";
    const FrameworkRun run = read_megatron_run(logged_table(broken, prefix), "run.log");
    EXPECT_EQ(run.training.global_batch_size, 4096) << broken;
    EXPECT_TRUE(run.unknown.empty()) << broken;
  }
}

TEST(MegatronFlags, AValueThatMeansOffNeverTurnsASwitchOn) {
  const std::string log = logged_table("  use_distributed_optimizer ..... True\n");
  for (const std::string off : {"false", "0", "no"}) {
    EXPECT_EQ(
        read_megatron_run(log, "run.log", {{"use-distributed-optimizer", off}}).plan.zero_stage, 0);
    EXPECT_THROW(small_gpt("--use-distributed-optimizer " + off), Error);
  }
}

TEST(MegatronFlags, Fp16AndBf16ExcludeEachOther) { EXPECT_THROW(small_gpt("--fp16"), Error); }

TEST(MegatronLog, PipelineOverlapCanBeOff) {
  const std::string log = logged_table(
      "  overlap_p2p_comm ..... False\n  pipeline_model_parallel_size ..... 4\n"
      "  virtual_pipeline_model_parallel_size ..... 2\n");
  const std::pair<std::string, std::string> choice("overlap", "tensor");
  EXPECT_EQ(std::ranges::count(read_megatron_run(log, "run.log").choices, choice), 1);
}

TEST(MegatronLog, SetTurnsAnArgumentOffUnderAllOfItsNames) {
  const std::string log = logged_table(
      "  fp8 ..... hybrid\n  qk_layernorm ..... True\n  use_custom_fsdp ..... True\n"
      "  use_megatron_fsdp ..... True\n");
  const FrameworkRun run = read_megatron_run(log, "run.log",
                                             {{"add-bias-linear", "false"},
                                              {"fp8-format", "None"},
                                              {"qk-layernorm", "0"},
                                              {"use-megatron-fsdp", "false"}});
  EXPECT_FALSE(run.model.linear_bias);
  EXPECT_NE(run.training.precision, Dtype::kFp8);
  EXPECT_EQ(run.model.qk_norm, QkNorm::kNone);
  EXPECT_EQ(run.plan.zero_stage, 0);
  EXPECT_THROW(read_megatron_run(log, "run.log", {{"fp8-format", "bf16"}}), Error);
}

// The rules are those of validate_args() and TransformerConfig.__post_init__().
TEST(MegatronFlags, SettingsThatMegatronResetsHaveNoEffect) {
  EXPECT_EQ(
      small_gpt("--num-experts 8 --moe-expert-capacity-factor -1").plan.experts.capacity_factor, 0);
  EXPECT_FALSE(small_gpt("--use-torch-fsdp2 --fp8-format hybrid --fp8-param-gather")
                   .training.formats.low_precision_gather);
}

TEST(MegatronFlags, AQuotedYamlListMayHaveDigits) {
  const FrameworkRun run = read_megatron_run(R"(MODEL_ARGS:
  --num-layers: 2
  --hidden-size: 256
  --num-attention-heads: 8
  --seq-length: 128
  --vocab-size: 1024
  --num-experts: 4
  --moe-layer-freq: "[0,1]"
  --fine-grained-activation-offloading: true
  --offload-modules: "[expert_fc1 moe_act]"
)",
                                             "model_config.yaml");
  EXPECT_TRUE(run.plan.replicas.offload_modules.contains(Submodule::kExpertFc1));
  EXPECT_EQ(run.model.experts.dense_layers, 1);
}

TEST(MegatronFlags, AYamlLayerPatternIsOneArgument) {
  for (const std::string pattern : {"[0, 1, 1]", "([0]*1 + [1]*2)"}) {
    const FrameworkRun run = read_megatron_run(
        "--num-layers: 3\n--hidden-size: 256\n--num-attention-heads: 8\n--seq-length: 128\n"
        "--vocab-size: 1024\n--num-experts: 4\n--moe-layer-freq: " +
            pattern + "\n",
        "model_config.yaml");
    EXPECT_EQ(run.model.experts.dense_layers, 1) << pattern;
  }
}

TEST(MegatronFlags, LeadingDenseLayersDoNotShiftTheMoeLayers) {
  // Layers 3 and 6 are the multiples of 3 from 3 on: the last of every 3 after one dense layer.
  const Experts experts =
      small_gpt("--num-layers 8 --num-experts 8 --moe-layer-freq 3 --first-k-dense-replace 3")
          .model.experts;
  EXPECT_EQ(experts.dense_layers, 1);
  EXPECT_EQ(experts.every, 3);
}

TEST(MegatronFlags, ValuesThatMegatronAcceptsAreRead) {
  EXPECT_EQ(import_error(kSmallGpt + "--num-layers-at-start-in-bf16 0"), "");
  EXPECT_EQ(small_gpt("--step-batch-size-schedule '0:8, 2B:64 '").training.global_batch_size, 64);
  EXPECT_TRUE(small_gpt("--context-parallel-size 4 --cp-comm-type a2a+p2p "
                        "--hierarchical-context-parallel-sizes 2 2")
                  .left_out.empty());
  EXPECT_EQ(small_gpt("--spec local").choices.at(0).second, "unfused");
}

TEST(MegatronFlags, NothingIsReplacedSilently) {
  EXPECT_NE(import_error(kSmallGpt + "--hidden-size 250"), "");
  EXPECT_NE(import_error(kSmallGpt + "--global-batch-size 0"), "");
  EXPECT_NE(import_error(kSmallGpt +
                         "--pipeline-model-parallel-size 2 --num-layers-per-virtual-pipeline-stage "
                         "2 --num-virtual-stages-per-pipeline-rank 4"),
            "");
  EXPECT_NE(import_error(kSmallGpt + "--num-experts 1 --moe-layer-freq 2 --moe-ffn-hidden-size 64"),
            "");
  EXPECT_EQ(small_gpt("--optimizer sgd --use-precision-aware-optimizer --exp-avg-dtype fp8 "
                      "--exp-avg-sq-dtype fp8")
                .training.optimizer,
            "sgd");
  std::string fp16 =
      kSmallGpt + "--use-precision-aware-optimizer --exp-avg-dtype bf16 --exp-avg-sq-dtype bf16";
  fp16.replace(fp16.find("--bf16"), 6, "--fp16");
  EXPECT_EQ(read_megatron_run(fp16, "run.sh").training.formats.moments, StateDtype::kBf16);
  // --hidden-dropout defaults to 0.1 with any norm.
  EXPECT_EQ(small_gpt("--normalization RMSNorm").left_out.size(), 1U);
  EXPECT_EQ(read_megatron_run(kSmallGpt + "--recompute-activations", "run.sh",
                              {{"recompute-granularity", "full"}})
                .left_out.size(),
            1U);
}

// See arguments.py of Megatron Core 0.13 and 0.18.
TEST(MegatronFlags, FsdpHasTheDefaultsOfItsRelease) {
  EXPECT_EQ(small_gpt("--use-custom-fsdp").plan.zero_stage, 0);
  EXPECT_EQ(small_gpt("--use-torch-fsdp2 --num-distributed-optimizer-instances 2").shard_groups, 1);
  EXPECT_NE(small_gpt("--use-custom-fsdp").training.formats.gradients, StateDtype::kBf16);
  const std::string log = logged_table(
      "  bf16 ..... True\n  use_megatron_fsdp ..... True\n"
      "  megatron_fsdp_main_grads_dtype ..... None\n"
      "  megatron_fsdp_main_params_dtype ..... torch.float32\n");
  EXPECT_EQ(read_megatron_run(log, "run.log").training.formats.gradients, StateDtype::kBf16);
}

TEST(MegatronLog, ATableMeansWhatItsFlagsMean) {
  const std::string log = logged_table(
      "  fp8 ..... hybrid\n  fp8_param_gather ..... True\n"
      "  keep_fp8_transpose_cache_when_using_custom_fsdp . True\n"
      "  num_layers_per_virtual_pipeline_stage ..... 2\n  pipeline_model_parallel_size ..... 2\n"
      "  transformer_impl ..... local\n  use_flash_attn ..... True\n"
      "  virtual_pipeline_model_parallel_size ..... 2\n");
  const FrameworkRun run =
      read_megatron_run(log, "run.log", {{"num-layers-per-virtual-pipeline-stage", "None"}});
  EXPECT_EQ(run.training.formats.transpose_cache, true);
  EXPECT_EQ(run.choices.at(0).second, "flash2");
  EXPECT_EQ(run.plan.virtual_stages, 1);
}

}  // namespace
}  // namespace stepcast

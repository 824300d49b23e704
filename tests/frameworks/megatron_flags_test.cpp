// Every flag of a Megatron-LM script or log is converted, harmless, left out, rejected or unknown.
#include "sim/interop/frameworks/megatron/megatron_flags.h"

#include <gtest/gtest.h>

#include <algorithm>

#include "sim/model/parts.h"
#include "sim/plan/stage_plan.h"
#include "sim/scenario/scenario.h"

namespace stepcast {
namespace {

const std::string kSmallGpt =
    "torchrun --nproc_per_node 8 --some-launcher-flag x pretrain_gpt.py --num-layers 8 "
    "--hidden-size 256 --num-attention-heads 8 --seq-length 128 --vocab-size 1024 --bf16 "
    "--disable-bias-linear --global-batch-size 32 \\\n";

FrameworkRun small_gpt(const std::string& more) {
  return read_megatron_run(kSmallGpt + more + "\n", "run.sh");
}

/// Returns the table of a log, with `more` rows.
std::string logged_table(const std::string& more, const std::string& prefix = "") {
  std::string log = prefix + "------------ arguments ------------\n";
  for (const char* row :
       {"hidden_size ..... 256", "num_attention_heads ..... 8", "num_layers ..... 8",
        "seq_length ..... 128", "vocab_size ..... 1024", "world_size ..... 8"})
    log += prefix + "  " + row + "\n";
  return log + more + prefix + "-------- end of arguments --------\n";
}

Scenario scenario_of_run(const FrameworkRun& run, std::vector<std::string> accepted = {}) {
  const std::string text =
      scenario_text(run, {.topology = "dgx-h100", .accepted = std::move(accepted)});
  try {
    return parse_scenario(text, {.root = STEPCAST_SOURCE_DIR});
  } catch (const Error& error) {
    throw in_terms_of_settings(error, "scenario", "run.sh", run.sources);
  }
}

/// Returns the exit code and the message of importing `text`, or an empty string.
std::string import_error(const std::string& text, const std::vector<std::string>& accepted = {}) {
  try {
    scenario_of_run(read_megatron_run(text, "run.sh"), accepted);
  } catch (const Error& error) {
    return std::to_string(static_cast<int>(error.kind())) + " " + error.what();
  }
  return "";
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
  // The last two begin like harmless families.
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
  EXPECT_EQ(small_gpt("--no-rope-fusion --deterministic-mode").left_out,
            std::vector<std::string>{
                "--no-rope-fusion, --deterministic-mode: the stack's kernels are used"});
  EXPECT_EQ(small_gpt("--use-flash-attn --transformer-impl local").left_out,
            std::vector<std::string>{"--transformer-impl: the stack's kernels are used"});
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
  EXPECT_TRUE(sharded.left_out.at(0).starts_with("--moe-token-dispatcher-type allgather"));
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
  EXPECT_EQ(run.left_out.at(0), "--position-embedding-type: the table of learned positions");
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
  EXPECT_NE(run.assumed.at(0).find("last of the log's 2 runs"), std::string::npos);
  EXPECT_NE(import_error(first + first.substr(0, first.find("  seq_length"))).find("is cut off"),
            std::string::npos);
}

const std::string kBareGpt =
    "torchrun --nproc_per_node 8 t.py --num-layers 2 --hidden-size 6144 --num-attention-heads 48 "
    "--seq-length 128 ";

TEST(MegatronScript, AnotherVocabularyFileNeedsItsSize) {
  const std::string bpe = kBareGpt + "--merge-file m.txt --vocab-file ";
  for (const char* file : {"vocab.json", "$D/gpt2-vocab.json", "my_tokenizer/gpt2-vocab.json",
                           "tokenizers/vocab.json", "$V"})
    EXPECT_EQ(read_megatron_run(bpe + file, "run.sh").model.vocab_size, 50257) << file;
  const std::string llama = kBareGpt + "--tokenizer-type Llama2Tokenizer --tokenizer-model ";
  EXPECT_EQ(import_error(llama + "Llama-2-7b-hf/tokenizer.model"), "");
  for (const std::string& text : {bpe + "finnish_tokenizer/vocab.json", bpe + "code-vocab.json",
                                  llama + "korean-64k.model"}) {
    EXPECT_NE(import_error(text).find("may not have the usual"), std::string::npos) << text;
    EXPECT_EQ(read_megatron_run(text, "run.sh", {{"vocab-size", "640"}}).model.vocab_size, 640);
  }
}

TEST(MegatronScript, FlagScalesFlagsGiveTheModel) {
  // Aquila2-34B has these flags, and an MLP of width 24576.
  const FrameworkRun run = read_megatron_run(
      kBareGpt +
          "--vocab-size 8 --swiglu --multiple-of 4096 --hidden-dim-multiplier 1.3 "
          "--apply-layernorm-rms",
      "run.sh");
  EXPECT_EQ(run.model.ffn_hidden_size, 24576);
  EXPECT_EQ(run.model.norm, Norm::kRmsNorm);
  EXPECT_TRUE(run.unknown.empty());
}

TEST(MegatronScript, WhatChangesAStepBesideTheFlagsIsReported) {
  const std::string train = kBareGpt + "--vocab-size 8";
  const auto run_of = [](const std::string& text) { return read_megatron_run(text, "run.sh"); };
  EXPECT_EQ(run_of("export XLA_USE_BF16=1\n" + train).training.precision, Dtype::kBf16);
  EXPECT_EQ(run_of("XLA_USE_BF16=1\n" + train).training.precision, Dtype::kFp32);
  EXPECT_TRUE(run_of("CUDA_LAUNCH_BLOCKING=1 " + train).left_out.at(0).starts_with("CUDA_LAUNCH"));
}

/// Returns a script with `before` in front of a command in fp16 that ends with `flags`.
std::string fp16_script(const std::string& flags, const std::string& before = "") {
  return before +
         "\ntorchrun --nproc_per_node 8 pretrain_gpt.py --num-layers 8 --hidden-size 256 "
         "--num-attention-heads 8 --seq-length 128 --vocab-size 1024 --fp16 " +
         flags;
}

Scenario fp16_scenario(const std::string& flags, const std::string& before = "") {
  return scenario_of_run(read_megatron_run(fp16_script(flags, before), "run.sh"));
}

TEST(MegatronScript, Fp16GradientsStayInFp16UnlessAFlagWidensThem) {
  const Traits plain = fp16_scenario("").traits;
  EXPECT_FALSE(plain.fp32_gradients || plain.fp32_grad_reduce);
  const Traits widened = fp16_scenario("--accumulate-allreduce-grads-in-fp32").traits;
  EXPECT_TRUE(widened.fp32_gradients && widened.fp32_grad_reduce);
}

TEST(MegatronScript, FlagsOfOldReleasesImplyUnfusedAttention) {
  for (const std::string old :
       {"--data-impl mmap", "--checkpoint-activations", "--train-tokens 9", "--deepspeed"}) {
    const Traits traits = fp16_scenario(old).traits;
    EXPECT_TRUE(!traits.flash_attention && traits.attention_dropout) << old;
    EXPECT_FALSE(fp16_scenario(old + " --attention-dropout 0.0").traits.attention_dropout) << old;
    for (const char* fused : {" --use-flash-attn", " --transformer-impl transformer_engine"})
      EXPECT_TRUE(fp16_scenario(old + fused).traits.flash_attention) << old << fused;
  }
  EXPECT_TRUE(fp16_scenario("").traits.flash_attention);
  EXPECT_TRUE(
      read_megatron_run(fp16_script(""), "run.sh").assumed.at(0).starts_with("attention is fused"));
}

TEST(MegatronScript, AnAttentionKernelThatDependsOnTheReleaseIsAnAssumption) {
  const auto assumes = [](const std::string& flags, const char* start) {
    return std::ranges::any_of(read_megatron_run(fp16_script(flags), "run.sh").assumed,
                               [&](const std::string& line) { return line.starts_with(start); });
  };
  EXPECT_TRUE(assumes("--use-flash-attn", "Transformer Engine chooses"));
  EXPECT_FALSE(assumes("--use-flash-attn --use-mcore-models", "Transformer Engine chooses"));
  EXPECT_TRUE(assumes("--use-flash-attn --transformer-impl local", "--use-flash-attn has an"));
  const std::string mindspeed = "--use-mcore-models --tokenizer-type PretrainedFromHF";
  EXPECT_FALSE(fp16_scenario(mindspeed).traits.flash_attention);
  EXPECT_TRUE(fp16_scenario(mindspeed + " --use-flash-attn").traits.flash_attention);
}

TEST(MegatronScript, TheProgramOrAFlagShowsBert) {
  const std::string sizes = kBareGpt.substr(kBareGpt.find("--num-layers")) + "--vocab-size 8";
  const auto is_bert = [](const std::string& text) {
    return read_megatron_run(text, "run.sh").model.mlm_head;
  };
  EXPECT_TRUE(is_bert(sizes + " --bert-no-binary-head"));
  EXPECT_TRUE(is_bert("python my_BERT.py " + sizes));
  EXPECT_FALSE(is_bert("python bert/pretrain_gpt.py --bert-no-binary-head " + sizes));
}

TEST(MegatronScript, TransformerEnginesVariablesChooseTheAttentionKernel) {
  EXPECT_EQ(fp16_scenario("", "export NVTE_FUSED_ATTN=0").stack.attention_implementation, "FA2");
  EXPECT_FALSE(
      fp16_scenario("", "export NVTE_FUSED_ATTN=0 NVTE_FLASH_ATTN=0").traits.flash_attention);
}

TEST(MegatronScript, TheDeepspeedFileThatAScriptWritesDecidesZero) {
  const auto writing = [](const std::string& zero) {
    return "S=2; F=$OUT/ds.json\ncat <<EOT > $F\n{\"zero_optimization\": {" + zero + "}}\nEOT";
  };
  for (const char* flags :
       {"--deepspeed --deepspeed_config $F", "--deepspeed --zero-stage 1 --deepspeed_config=$F"}) {
    const Plan plan = fp16_scenario(flags, writing("\"stage\": $S, \"cpu_offload\": true")).plan;
    EXPECT_EQ(plan.zero_stage, 2);
    EXPECT_EQ(plan.replicas.offload, Offload::kGradients);
  }
}

TEST(MegatronScript, TheDeepspeedFileCompletesTheBatchAndTheGpus) {
  const auto scenario_with = [](const std::string& settings, const std::string& flags) {
    return fp16_scenario("--deepspeed --deepspeed_config ds.json --batch-size 2 " + flags,
                         "cat <<EOT > ds.json\n{" + settings + "}\nEOT");
  };
  const std::string steps = R"("gradient_accumulation_steps": 5)";
  const std::string sizes = R"("train_batch_size": 160, "train_micro_batch_size_per_gpu": 2)";
  EXPECT_EQ(scenario_with(steps, "").training.global_batch_size, 8 * 2 * 5);
  EXPECT_EQ(scenario_with(sizes, "").training.global_batch_size, 160);
  EXPECT_EQ(scenario_with(steps, "--global-batch-size 32").training.global_batch_size, 32);
  // 160 / (2 * 5) = 16 replicas of 2 GPUs.
  EXPECT_EQ(scenario_with(sizes + ", " + steps, "--model-parallel-size 2 --world-size $W").num_gpus,
            32);
}

TEST(MegatronScript, AnotherLauncherWithOptionsMustBeAccepted) {
  const auto started_by = [](const std::string& launcher) {
    std::string script = fp16_script("--world-size 8");
    return script.replace(0, script.find("pretrain_gpt.py"), launcher + " ");
  };
  EXPECT_TRUE(import_error(started_by("python -u -m varuna.launcher --nstages 2"))
                  .ends_with("add --accept launcher=varuna.launcher"));
  for (const char* usual : {"python -m cProfile -o out", "python start.py --master_port 1"})
    EXPECT_EQ(import_error(started_by(usual)), "") << usual;
}

TEST(MegatronScript, AMissingMicrobatchSizeIsAnAssumption) {
  EXPECT_TRUE(small_gpt("").assumed.back().starts_with("a microbatch has 1 sequence"));
  EXPECT_TRUE(small_gpt("--micro-batch-size 1").assumed.back().starts_with("attention"));
}

TEST(MegatronScript, AZeroStageThatCannotBeReadIsAskedFor) {
  for (const char* writing : {"sed s/STAGE/2/ template.json > ds.json",
                              "cat <<EOT > ds.json\n{\"zero_optimization\": $(zero)}\nEOT"}) {
    const std::string script = fp16_script("--deepspeed --deepspeed_config ds.json", writing);
    EXPECT_NE(import_error(script).find("add --set zero-stage=N"), std::string::npos) << writing;
    for (const int stage : {0, 2}) {
      const FrameworkRun run =
          read_megatron_run(script, "run.sh", {{"zero-stage", std::to_string(stage)}});
      EXPECT_EQ(run.plan.zero_stage, stage);
      EXPECT_TRUE(run.assumed.at(0).starts_with("DeepSpeed's own file, which is not read"));
    }
  }
}

TEST(MegatronScript, TheDefaultNumberOfExpertsPerTokenIsAnAssumption) {
  const auto is_about_routing = [](const std::string& line) {
    return line.starts_with("each token goes to 2 experts");
  };
  EXPECT_TRUE(std::ranges::any_of(small_gpt("--num-experts 8").assumed, is_about_routing));
  EXPECT_TRUE(std::ranges::none_of(small_gpt("--num-experts 8 --moe-router-topk 2").assumed,
                                   is_about_routing));
  EXPECT_EQ(small_gpt("--num-experts 8 --data-impl mmap").model.experts.per_token, 1);
  EXPECT_EQ(
      small_gpt("--num-experts 8 --data-impl mmap --moe-grouped-gemm").model.experts.per_token, 2);
}

TEST(MegatronScript, AnotherProgramMayBuildLatentAttentionWithoutTheSwitch) {
  std::string script = fp16_script("--kv-lora-rank 64");
  EXPECT_EQ(import_error(script), "");
  script.replace(script.find("pretrain_gpt.py"), 15, "own.py");
  EXPECT_NE(import_error(script).find("add --set multi-latent-attention=true"), std::string::npos);
  EXPECT_EQ(read_megatron_run(script, "run.sh", {{"multi-latent-attention", "true"}})
                .model.latent_attention.key_value_rank,
            64);
}

TEST(MegatronScript, AnEstimatorIsNotATrainingRun) {
  EXPECT_NE(import_error("python memory_estimator.py --num-layers 8").find("does not train"),
            std::string::npos);
}

TEST(MegatronScript, AnExportedSwitchIsNamed) {
  EXPECT_TRUE(read_megatron_run(fp16_script("", "export REMAT_ENABLE=1"), "run.sh")
                  .assumed.at(0)
                  .starts_with("exporting REMAT_ENABLE changes nothing"));
  for (const char* usual : {"export NCCL_DEBUG=INFO", "export STEPS=4; echo ${STEPS}"})
    EXPECT_TRUE(
        read_megatron_run(fp16_script("", usual), "run.sh").assumed.at(0).starts_with("attention"))
        << usual;
}

TEST(MegatronScript, AnInvalidPipelineNamesAFixAndTheUnknownFlagsAboutLayers) {
  EXPECT_NE(import_error(kSmallGpt + "--num-layers 7 --pipeline-model-parallel-size 2")
                .find("(1, 7); change the number of stages or layers"),
            std::string::npos);
  EXPECT_NE(import_error(kSmallGpt + "--pipeline-model-parallel-size 2 --pad-num-layers "
                                     "--num-layers-per-virtual-pipeline-stage 3")
                .find("valid only with --pad-num-layers"),
            std::string::npos);
}

TEST(MegatronScript, AMissingVocabularyIsNotBlamedOnUnknownFlags) {
  EXPECT_EQ(import_error(kBareGpt + "--sft-stage").find("valid only"), std::string::npos);
}

TEST(MegatronScript, AVocabularyOfAnotherLanguageNeedsItsSize) {
  EXPECT_NE(import_error(kBareGpt + "--merge-file m --vocab-file web-ja.vocab")
                .find("may not have the usual 50257"),
            std::string::npos);
}

TEST(MegatronScript, EarlyExitLayersAreNotAWayToEndTheJob) {
  EXPECT_EQ(import_error(kSmallGpt + "--exit-interval 5 --exit-signal-handler"), "");
  EXPECT_TRUE(import_error(kSmallGpt + "--exit-layer-nums 2").starts_with("6 run.sh: unknown"));
}

TEST(MegatronScript, AnotherProgramMayBuildAnotherModel) {
  const auto running = [](const std::string& program, const std::string& more = "") {
    std::string script = fp16_script(more);
    return script.replace(script.find("pretrain_gpt.py"), 15, program);
  };
  EXPECT_NE(import_error(running("pretrain_llama.py")).find("seems to build its own layers"),
            std::string::npos);
  const Model llama = read_megatron_run(running("pretrain_llama.py"), "run.sh",
                                        {{"--swiglu", "true"}, {"--normalization", "RMSNorm"}})
                          .model;
  EXPECT_TRUE(llama.gated_mlp);
  EXPECT_EQ(llama.norm, Norm::kRmsNorm);
  EXPECT_EQ(read_megatron_run(running("x/own.py"), "run.sh").assumed.at(0),
            "own.py builds the model that pretrain_gpt.py builds from these flags, with an MLP "
            "width of 1024 (--set ffn-hidden-size=N)");
  for (const char* program :
       {"pretrain_msa.py", "finetune_pulse_7b.py", "train_qwen.py", "pretrainBPEbert.py"}) {
    const std::string script = running(program, "--swiglu"),
                      name = "program=" + std::string(program);
    EXPECT_TRUE(import_error(script).ends_with("add --accept " + name)) << import_error(script);
    EXPECT_EQ(import_error(script, {name}), "");
    EXPECT_EQ(import_error(script + " --normalization RMSNorm --position-embedding-type rope"), "");
  }
  EXPECT_EQ(import_error(running("pretrain_gpt_site.py")), "");
  EXPECT_NE(import_error("python resnet.py --num-layers 50").find("may not be a program of"),
            std::string::npos);
}

TEST(MegatronScript, WithoutTransformerEngineTheFlagCallsFlashAttention) {
  for (const std::string flags : {"--data-impl mmap", "--transformer-impl local"})
    EXPECT_EQ(fp16_scenario("--use-flash-attn " + flags).stack.attention_implementation, "FA2");
  EXPECT_NE(fp16_scenario("--use-flash-attn --data-impl mmap --transformer-impl transformer_engine")
                .stack.attention_implementation,
            "FA2");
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

}  // namespace
}  // namespace stepcast

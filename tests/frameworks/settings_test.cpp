// Tests the import of other frameworks' configuration files.
#include "sim/apps/interop/settings/settings.h"

#include <gtest/gtest.h>

#include "sim/apps/interop/exporters/torchtitan_config.h"
#include "sim/apps/interop/importers/deepspeed/deepspeed.h"
#include "sim/apps/interop/importers/nanotron/nanotron.h"
#include "sim/apps/interop/importers/nemo/nemo.h"
#include "sim/apps/interop/importers/recognise.h"
#include "sim/apps/interop/importers/torchtitan/torchtitan.h"
#include "sim/base/file_io.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

FlagList sample(const std::string& name, const std::map<std::string, std::string>& replaced = {}) {
  const std::string file = STEPCAST_SOURCE_DIR "/tests/frameworks/samples/" + name;
  return read_settings(read_text_file(file, 1 << 20), name, replaced);
}

/// The message of the error that `act` throws.
template <typename Act>
std::string refusal(Act act) {
  try {
    act();
  } catch (const Error& error) {
    return error.what();
  }
  return "accepted";
}

TEST(Settings, ACommentBeforeJsonIsNamed) {
  const std::string error =
      refusal([] { read_settings("// rank raised from 8\n{\"r\": 16}\n", "a.json", {}); });
  EXPECT_TRUE(error.starts_with("a.json:1:1: JSON has no comments")) << error;
}

TEST(Settings, AreNamesAndValuesInAnyFormat) {
  FlagList yaml =
      read_settings("a:\n  b: 5e8\n  c: [x, 2]\n  d: null\ne: [{f: yes}]\n", "a.yaml", {});
  EXPECT_EQ(yaml.whole("a.b", 0), 500'000'000);
  EXPECT_EQ(yaml.find("a.c")->values, (std::vector<std::string>{"x", "2"}));
  EXPECT_EQ(yaml.find("a.c")->line, 3);
  EXPECT_FALSE(yaml.has("a.d"));
  EXPECT_EQ(yaml.word("e.0.f"), "true");
  FlagList toml = read_settings("[a]\nb = 1_000\nc = \"x\"\nd = true\n", "a.toml", {});
  EXPECT_EQ(toml.whole("a.b", 0), 1000);
  EXPECT_EQ(toml.word("a.c"), "x");
  EXPECT_EQ(toml.word("a.d"), "true");
  FlagList json = read_settings(R"({"a": {"b": 2e8, "c": false}})", "a.json", {{"a.d", "4"}});
  EXPECT_EQ(json.whole("a.b", 0), 200'000'000);
  EXPECT_EQ(json.word("a.c"), "false");
  EXPECT_EQ(json.whole("a.d", 0), 4);
}

TEST(Settings, MistakesNameTheirLine) {
  EXPECT_NE(refusal([] { read_settings("a: [1\nb: 2\n", "x.yaml", {}); }).find("x.yaml:"),
            std::string::npos);
  EXPECT_NE(refusal([] { read_settings("a = 1\nb =\n", "x.toml", {}); }).find("x.toml:2"),
            std::string::npos);
  // Ten lines of aliases that stand for ten billion values.
  std::string bomb = "a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n";
  for (int i = 1; i < 10; ++i) {
    const std::string last = "*a" + std::to_string(i - 1);
    bomb += "a" + std::to_string(i) + ": &a" + std::to_string(i) + " [" + last;
    for (int j = 0; j < 9; ++j) bomb += ", " + last;
    bomb += "]\n";
  }
  EXPECT_NE(refusal([&] { read_settings(bomb, "x.yaml", {}); }).find("more than 200000"),
            std::string::npos);
}

TEST(Recognise, GoesByWhatIsInAFile) {
  constexpr std::pair<const char*, std::string_view> kFiles[] = {
      {"frameworks/samples/llama-8b.sh", "megatron-lm"},
      {"frameworks/samples/run.log", "megatron-lm"},
      {"frameworks/samples/bridge.yaml", "megatron-bridge"},
      {"frameworks/samples/nemo-gpt.yaml", "nemo"},
      {"frameworks/samples/titan-70b.toml", "torchtitan"},
      {"frameworks/samples/nanotron-7b.yaml", "nanotron"},
      {"frameworks/samples/zero3.json", "deepspeed"},
      {"topologies/samples/dgx-a100.xml", "nccl-topology"},
      {"topologies/samples/dgx-h100.txt", "nvidia-smi-topo"},
      {"validation/README.md", ""},
  };
  for (const auto& [name, format] : kFiles) {
    const std::string file = std::string(STEPCAST_SOURCE_DIR "/tests/") + name;
    EXPECT_EQ(format_of(read_text_file(file, 1 << 20), file), format) << name;
  }
  EXPECT_EQ(format_of(R"({"architectures": ["LlamaForCausalLM"]})", "config.json"),
            "huggingface-config");
}

TEST(Torchtitan, SharesOutWeightsInGroups) {
  FlagList settings = sample("titan-70b.toml");
  const FrameworkRun run = read_torchtitan_run(settings, {});
  EXPECT_EQ(run.shipped_model, "llama3-70b");
  EXPECT_EQ(run.num_gpus, 64);
  EXPECT_EQ(run.plan.micro_batch_size, 4);
  EXPECT_EQ(run.plan.zero_stage, 3);
  EXPECT_EQ(run.plan.tp_overlap, TensorOverlap::kRing);
  EXPECT_EQ(run.plan.recompute, Recompute::kFull);
  EXPECT_EQ(run.training.precision, Dtype::kFp8);
  const Scenario scenario = parse_scenario(scenario_text(run, {.topology = "dgx-h100"}),
                                           Library{.root = STEPCAST_SOURCE_DIR}, "imported");
  EXPECT_EQ(scenario.plan.dp, 8);
  EXPECT_EQ(scenario.plan.replicas.shard_group, 4);
  EXPECT_EQ(scenario.training.global_batch_size, 32);
}

TEST(Torchtitan, KnowsBatchesInTokens) {
  FlagList settings = read_settings(
      R"({"model": {"name": "llama3", "flavor": "8B"}, "compile": {"enable": true},
          "training": {"num_tokens_per_microbatch_per_dp_rank": 32768, "max_context_length": 8192,
                       "num_tokens_per_train_step": 1048576},
          "parallelism": {"pipeline_parallel_degree": 2, "num_pp_microbatches": 4},
          "activation_checkpoint": {"mode": "none"}})",
      "run.json", {});
  const FrameworkRun run = read_torchtitan_run(settings, {});
  // torchtitan counts the tokens of one pipeline microbatch: 32768 / 8192 sequences.
  EXPECT_EQ(run.plan.micro_batch_size, 4);
  EXPECT_EQ(run.microbatches, 4);
  EXPECT_EQ(run.training.global_batch_size, 128);
  const Scenario scenario =
      parse_scenario(scenario_text(run, {.topology = "dgx-h100", .num_gpus = 16}),
                     Library{.root = STEPCAST_SOURCE_DIR}, "imported");
  EXPECT_TRUE(pipelines_fsdp2(scenario.plan, scenario.traits));
}

/// Importing an exported configuration gives the same predicted step as the original scenario.
TEST(Torchtitan, ConfigurationsComeBackAsTheSameStep) {
  const Library library{.root = STEPCAST_SOURCE_DIR};
  for (const char* plan : {
           R"("dp": 64, "zero_stage": 3, "reshard_root": false, "recompute": "full")",
           R"("dp": 64, "zero_stage": 3, "shard_group": 8, "recompute": "every 2")",
           R"("tp": 8, "dp": 8, "sequence_parallel": true, "zero_stage": 3, "reshard_root": false,
              "recompute": "by_operator")",
           R"("pp": 2, "dp": 32, "zero_stage": 3, "stage_balance": "ends_minus_one",
              "recompute": "none")",
       }) {
    const auto scenario_with = [&](const std::string& of_plan) {
      return R"({"model": "llama3-8b", "topology": "dgx-h100", "num_gpus": 64, "stack": "torchtitan",
                 "plan": {)" +
             of_plan + R"(}, "training": {"global_batch_size": 128,
                 "seq_len": 8192}})";
    };
    const Scenario scenario = parse_scenario(scenario_with(plan), library);
    FlagList settings = read_settings(torchtitan_config(scenario), "config.toml", {});
    const FrameworkRun run = read_torchtitan_run(settings, {});
    EXPECT_EQ(run.num_gpus, 64) << plan;
    const Scenario back =
        parse_scenario(scenario_text(run, {.topology = "dgx-h100"}), library, "imported");
    EXPECT_EQ(predict(back).report.step_time.value(), predict(scenario).report.step_time.value())
        << plan;
  }
}

TEST(Torchtitan, ConfigurationsRefuseWhatTheyCannotSay) {
  const Scenario scenario =
      load_scenario("gpt3-175b-1024xa100", Library{.root = STEPCAST_SOURCE_DIR});
  EXPECT_NE(refusal([&] { torchtitan_config(scenario); }).find("0.2.2 is exported only for models"),
            std::string::npos);
}

TEST(Nanotron, SaysEverything) {
  FlagList settings = sample("nanotron-7b.yaml");
  const FrameworkRun run = read_nanotron_run(settings, {});
  EXPECT_EQ(count_parameters(run.model).total, 6'738'415'616);
  EXPECT_EQ(run.num_gpus, 32);
  EXPECT_EQ(run.plan.schedule, "one_f_one_b");
  EXPECT_TRUE(run.plan.sequence_parallel);
  EXPECT_EQ(run.plan.zero_stage, 1);
  EXPECT_EQ(run.microbatches, 8);
}

TEST(DeepSpeed, AsksForWhatItsFileLacks) {
  const FrameworkOptions options{.model = "llama2-7b", .seq_len = 4096};
  FlagList open = sample("zero3.json");
  EXPECT_NE(refusal([&] { read_deepspeed_run(open, options); })
                .find("train_micro_batch_size_per_gpu = \"auto\" must be a whole number; the file "
                      "gives no concrete value"),
            std::string::npos)
      << refusal([&] { read_deepspeed_run(open, options); });
  FlagList settings = sample("zero3.json", {{"train_micro_batch_size_per_gpu", "4"}});
  EXPECT_NE(refusal([&] { read_deepspeed_run(settings, {}); }).find("--model"), std::string::npos);
  const FrameworkRun run = read_deepspeed_run(settings, options);
  EXPECT_EQ(run.plan.zero_stage, 3);
  EXPECT_EQ(run.plan.micro_batch_size, 4);
  EXPECT_EQ(run.plan.replicas.offload, Offload::kGradients);
  EXPECT_EQ(run.training.precision, Dtype::kBf16);
  const Scenario scenario =
      parse_scenario(scenario_text(run, {.topology = "dgx-h100", .num_gpus = 16}),
                     Library{.root = STEPCAST_SOURCE_DIR}, "imported");
  EXPECT_EQ(scenario.training.global_batch_size, 128);
}

TEST(Nemo, SpeaksAsMegatronDoes) {
  FlagList settings = sample("nemo-gpt.yaml");
  const FrameworkRun run = read_nemo_run(settings, {});
  EXPECT_EQ(run.num_gpus, 32);
  EXPECT_EQ(run.model.norm, Norm::kRmsNorm);
  EXPECT_TRUE(run.model.gated_mlp);
  EXPECT_FALSE(run.model.linear_bias || run.model.tied_embeddings);
  EXPECT_EQ(run.plan.tp, 4);
  EXPECT_EQ(run.plan.zero_stage, 1);
  EXPECT_EQ(run.plan.recompute, Recompute::kSelective);
  EXPECT_TRUE(run.plan.overlap_grad_reduce);
  EXPECT_EQ(run.training.precision, Dtype::kBf16);

  // An error names the setting as the file spells it.
  const auto refused = [](const std::map<std::string, std::string>& replaced) {
    return refusal([&] {
      FlagList changed = sample("nemo-gpt.yaml", replaced);
      read_nemo_run(changed, {});
    });
  };
  EXPECT_EQ(refused({{"model.num_layers", "many"}}),
            "nemo-gpt.yaml: model.num_layers = \"many\" must be a whole number");
}

TEST(MegatronBridge, ReadsARunConfig) {
  FlagList settings = sample("bridge.yaml");
  const FrameworkRun run = read_bridge_run(settings, {});
  EXPECT_EQ(count_parameters(run.model).total, 70'553'706'496);
  EXPECT_EQ(run.plan.virtual_stages, 5);
  EXPECT_EQ(run.plan.schedule, "interleaved");
  EXPECT_EQ(run.plan.cp, 2);
  EXPECT_TRUE(run.plan.overlap_grad_reduce && run.plan.replicas.overlap_param_gather);
  EXPECT_EQ(run.training.precision, Dtype::kFp8);
  EXPECT_EQ(run.training.global_batch_size, 128);
}

}  // namespace
}  // namespace stepcast

// stepcast import: from a tool's output to a topology that every other command takes.
#include <gtest/gtest.h>

#include "tests/support/run_program.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

const std::string kSamples = STEPCAST_SOURCE_DIR "/tests/topologies/samples/";

ProgramRun run(std::vector<std::string> arguments) {
  arguments.insert(arguments.begin(), STEPCAST_BINARY);
  return run_program(arguments);
}

TEST(ImportCommand, MakesATopologyThatCheckAccepts) {
  const ScratchFolder folder;
  const std::string file = folder.path("mine.json");
  const ProgramRun imported =
      run({"import", "nccl-topology", kSamples + "dgx-a100.xml", "-o", file, "--device",
           "A100-SXM-80GB", "--device-profile", "a100-80g", "--network-profile", "nccl-ib",
           "--nodes", "4", "--host-power", "2300 W"});
  ASSERT_EQ(imported.exit_code, 0) << imported.err;
  EXPECT_EQ(run({"check", file}).exit_code, 0);
  const ProgramRun shown = run({"topology", file});
  EXPECT_EQ(shown.out.find("mine: 32 x A100-SXM-80GB\n"), 0u) << shown.out;
}

TEST(ImportCommand, AcceptedFlagsAreRepeatedByThePrediction) {
  const ScratchFolder folder;
  const std::string script = folder.write(
      "run.sh",
      "torchrun --nproc_per_node 1 pretrain_gpt.py --num-layers 2 --hidden-size 256 --bf16 "
      "--num-attention-heads 4 --seq-length 128 --vocab-size 1024 --new-idea --other-idea 2\n");
  const std::string file = folder.path("mine.json");
  std::vector<std::string> command = {"import",   "auto", script, "--topology",
                                      "dgx-h100", "-o",   file};
  const ProgramRun stopped = run(command);
  EXPECT_EQ(stopped.exit_code, 6);
  EXPECT_NE(stopped.err.find("add --accept new-idea,other-idea\n"), std::string::npos);
  command.insert(command.end(), {"--accept", "new-idea,other-idea"});
  ASSERT_EQ(run(command).exit_code, 0);
  EXPECT_NE(run({"predict", file, "--json"}).out.find("--new-idea, --other-idea"),
            std::string::npos);
}

TEST(ImportCommand, MakesAModelOfAConfigOfHuggingFace) {
  const ScratchFolder folder;
  const std::string config = folder.write("some-1.5B.config.json", R"({"model_type": "qwen2",
      "num_hidden_layers": 28, "hidden_size": 1536, "num_attention_heads": 12,
      "num_key_value_heads": 2, "intermediate_size": 8960, "vocab_size": 151936,
      "tie_word_embeddings": true, "hidden_act": "silu"})");
  const std::string file = folder.path("mine.json");
  const ProgramRun imported = run({"import", "huggingface-config", config, "-o", file});
  ASSERT_EQ(imported.exit_code, 0) << imported.err;
  // The checkpoint of Qwen2.5 1.5B has 1,543,714,304.
  EXPECT_EQ(run({"check", config, file}).out, config + ": a valid model, 1.544 B parameters\n" +
                                                  file + ": a valid model, 1.544 B parameters\n");
  EXPECT_NE(run({"import", "huggingface-config", config, "-o", file, "--nodes", "2"})
                .err.find("--nodes applies only to nodes, and huggingface-config does not"),
            std::string::npos);
}

TEST(ImportCommand, KeepsTheVisionTowerWhichTrainsOnlyOnImages) {
  const ScratchFolder folder;
  const std::string config = folder.write("config.json", R"({"model_type": "qwen3_vl",
      "tie_word_embeddings": true, "text_config": {"num_hidden_layers": 2, "hidden_size": 256,
      "num_attention_heads": 2, "intermediate_size": 512, "vocab_size": 1024},
      "vision_config": {"depth": 2, "hidden_size": 128, "num_heads": 2, "intermediate_size": 256,
      "deepstack_visual_indexes": [0]}})");
  const std::string file = folder.path("mine.json");
  ASSERT_EQ(run({"import", "auto", config, "-o", file}).exit_code, 0);
  const auto predicted = [&](const std::string& training) {
    const ProgramRun result = run({"predict", folder.write("run.json", R"({"model": "./mine.json",
        "topology": "dgx-h100", "stack": "deepspeed", "plan": {"dp": 2},
        "training": {"global_batch_size": 2)" + training + "}}")});
    EXPECT_EQ(result.exit_code, 0) << result.err;
    return result.out;
  };
  EXPECT_NE(predicted("").find("model.vision is included"), std::string::npos);
  EXPECT_NE(predicted(R"(, "seq_len": 512)").find("model.vision is left out"), std::string::npos);
}

TEST(ImportCommand, MistakesAreSaid) {
  const std::string xml = kSamples + "dgx-a100.xml";
  EXPECT_EQ(run({"import", "lstopo", xml, "-o", "-"}).exit_code, 2);
  EXPECT_EQ(run({"import", "nccl-topology", xml, "-o", "-"}).exit_code, 2);
  EXPECT_EQ(run({"import", "nvidia-smi-topo", xml, "-o", "-"}).exit_code, 3);
  EXPECT_EQ(run({"import", "nccl-topology", xml + "x", "-o", "-"}).exit_code, 5);
}

}  // namespace
}  // namespace stepcast

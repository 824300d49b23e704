// stepcast import megatron-lm: launch scripts, and the arguments after -- in place of torchrun.
#include <gtest/gtest.h>

#include "sim/base/file_io.h"
#include "sim/base/plain_text.h"
#include "tests/support/run_program.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

const std::string kFlags =
    " --num-layers 4 --hidden-size 256 --num-attention-heads 4 --vocab-size 256 --seq-length 64 "
    "--micro-batch-size 1 --global-batch-size 64 --bf16 ";

class ImportArgumentsTest : public testing::Test {
 protected:
  ProgramRun import(const std::string& words, std::vector<std::string> environment = {}) const {
    auto all = split_at("import megatron-lm --topology dgx-h100 -o - " + words, " ");
    all.insert(all.begin(), STEPCAST_BINARY);
    return run_program(all,
                       {.folder = folder_.root().string(), .environment = std::move(environment)});
  }

  static void expect_run(const ProgramRun& run, int exit_code, const std::string& part) {
    EXPECT_EQ(run.exit_code, exit_code) << run.err;
    EXPECT_NE((run.out + run.err).find(part), std::string::npos) << run.out << run.err;
  }

  ScratchFolder folder_;
};

TEST_F(ImportArgumentsTest, EveryLauncherGivesTheScenarioOfTheScript) {
  folder_.write("run.sh", "torchrun --nnodes 2 --nproc_per_node 8 pretrain_gpt.py" + kFlags);
  const ProgramRun script = import("run.sh");
  expect_run(script, 0, "\"num_gpus\": 16");
  EXPECT_EQ(import("-- run.sh").out, script.out);
  for (const std::string start :
       {"-- --nproc_per_node 8 --nnodes 2 --node_rank 1 --master_addr a pretrain_gpt.py",
        "-- torchrun --standalone --nproc-per-node=8 --nnodes=2:2 /a/pretrain_gpt.py",
        "-- python -u -m torch.distributed.run --nnodes 2 --nproc-per-node 8 pretrain_gpt.py",
        "-- deepspeed --num_nodes 2 --num_gpus 8 pretrain_gpt.py", "--gpus 16 -- pretrain_gpt.py",
        "--gpus 16 --set seq-length=64 --"}) {
    const ProgramRun run = import(start + kFlags);
    EXPECT_EQ(run.out, script.out) << start << "\n" << run.err;
  }
  EXPECT_EQ(import("-- --nproc_per_node 8 t.py" + kFlags, {"PET_NNODES=2"}).out, script.out);
}

TEST_F(ImportArgumentsTest, ArgumentsGetTheChecksOfAScript) {
  expect_run(import("--gpus 8 -- pretrain_mamba.py" + kFlags), 6, "state-space");
  expect_run(import("--gpus 8 --" + kFlags + "--new-idea"), 6, "--new-idea");
  expect_run(import("-- --nproc_per_node gpu t.py" + kFlags), 2, "--gpus");
  expect_run(import("-- --nproc_per_node 8 --node_rank 1 t.py" + kFlags), 2, "number of nodes");
  expect_run(import("--gpus 8 --set TP=2 --" + kFlags), 2, "--set TP has no effect");
  expect_run(import("run.sh --" + kFlags), 2, "take the place of the file");
}

TEST_F(ImportArgumentsTest, AllNodesMayWriteTheSameFile) {
  const ProgramRun run = run_program(
      {"/bin/bash", "-c",
       "for rank in 0 1 2 3; do \"$0\" import megatron-lm --topology dgx-h100 -o mine.json -- "
       "--nnodes 4 --nproc_per_node 8 --node_rank $rank t.py" +
           kFlags + "|| echo failed & done; wait",
       STEPCAST_BINARY},
      {.folder = folder_.root().string()});
  EXPECT_EQ(run.out, "") << run.err;
  EXPECT_EQ(read_text_file(folder_.path("mine.json"), 1 << 20),
            import("--gpus 32 --" + kFlags).out);
}

TEST_F(ImportArgumentsTest, AnUnknownNumberOfNodesNeedsTheOption) {
  folder_.write("run.sh",
                "N=$(wc -l < hosts)\ntorchrun --nnodes $N --nproc_per_node 8 t.py" + kFlags);
  expect_run(import("run.sh"), 2, "run.sh:2: $N (the value of --nnodes) is unknown");
  expect_run(import("run.sh --gpus 32"), 0, "\"num_gpus\": 32");
  expect_run(import("run.sh --set N=2"), 0, "\"num_gpus\": 16");
}

TEST_F(ImportArgumentsTest, FlagsMayBeKeysOfYaml) {
  folder_.write("flags.yaml", R"(ENV_VARS:
  LAYERS: 6
MODEL_ARGS:
  --num-layers: ${LAYERS}
  --hidden-size: 256
  --num-attention-heads: 4
  --vocab-size: 256
  --seq-length: ${LENGTH}
  --save: ${OUTPUT}/checkpoints
  --bf16: true
  --swiglu: false
)");
  const ProgramRun run = import("flags.yaml --gpus 8");
  expect_run(run, 3, "flags.yaml:8: $LENGTH");
  EXPECT_EQ(import("flags.yaml --gpus 8 --set LENGTH=64").out,
            import("--gpus 8 -- --num-layers 6 --hidden-size 256 --num-attention-heads 4 "
                   "--vocab-size 256 --seq-length 64 --bf16")
                .out);
}

}  // namespace
}  // namespace stepcast

#include "sim/apps/interop/importers/logs/training_log.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>

#include "sim/apps/interop/timings/step_reading.h"
#include "sim/base/file_io.h"
#include "sim/base/printed.h"
#include "tests/frameworks/log_lines.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

TrainingLog log_of(const std::string& text) {
  const ScratchFolder folder;
  return read_training_log(folder.write("train.log", text));
}

/// Returns the statistics for a job with one token per step, whose time is the inverse of its rate.
StepStatistics steps_of(const TrainingLog& log) {
  const bool is_megatron = log.format == LogFormat::kMegatron;
  const LogHints hints{.has_step_timer = is_megatron, .repeats_first_step = is_megatron};
  return read_steps(*log.times, log.file, {.tokens = 1}, hints)
      .statistics.value_or(StepStatistics{});
}

std::string iteration_lines(int first, int last, double milliseconds, int batch = 32) {
  std::string text;
  for (int step = first; step <= last; ++step) text += iteration_line(step, milliseconds, batch);
  return text;
}

std::string memory_line(int rank, int step, int peak) {
  return printed(
      "[Rank %d] (after %d iterations) memory (MB) | allocated: 10.0 | max allocated: %d.0 | "
      "reserved: 20.0 | max reserved: %d.0",
      rank, step, peak, peak + 100);
}

const std::string kArgumentRows = "  num_layers ...... 2\n  world_size ...... 4\n";

TEST(MegatronLog, TheMedianOmitsTheWarmUp) {
  // Half of the steps are slow, so the median of all would be 3 s.
  const StepStatistics steps =
      steps_of(log_of(iteration_lines(1, 10, 5000) + iteration_lines(11, 20, 1000)));
  EXPECT_EQ(steps.median, 1);
  EXPECT_EQ(steps.steps, 10);
  // The second line's mean includes the first step.
  EXPECT_EQ(steps_of(log_of(iteration_lines(1, 2, 5000))).steps, 0);
  // With an interval of 100, the two later lines cover 200 steps.
  const StepStatistics sparse = steps_of(
      log_of(iteration_line(100, 9000) + iteration_line(200, 1000) + iteration_line(300, 2000)));
  EXPECT_EQ(sparse.median, 1.5);
  EXPECT_EQ(sparse.steps, 200);
}

TEST(MegatronLog, RampUpPausesAndSkippedUpdatesDoNotCount) {
  std::string text = iteration_lines(1, 50, 400, 16) + iteration_lines(51, 53, 1000);
  for (int step = 54; step < 70; step += 2)
    text += "saving checkpoint at iteration 53 to x\n" + iteration_line(step, 7000) +
            iteration_line(step + 1, 800, 32, /*skipped=*/1);
  const StepStatistics steps = steps_of(log_of(text));
  EXPECT_EQ(steps.p10, 1);
  EXPECT_EQ(steps.p90, 1);
  EXPECT_EQ(steps.steps, 3);
}

TEST(MegatronLog, OnlyTheLastRunCounts) {
  const std::string first =
      kArgumentRows + iteration_lines(1, 50, 400) + memory_line(0, 2, 900) + "\n";
  const TrainingLog resumed = log_of(first + kArgumentRows + iteration_lines(51, 60, 1000));
  EXPECT_EQ(steps_of(resumed).p10, 1);
  EXPECT_EQ(resumed.memory.allocated, Bytes(0));
  EXPECT_FALSE(log_of(first + kArgumentRows).has_steps);
  EXPECT_EQ(steps_of(log_of(first + iteration_lines(1, 10, 1000))).p10, 1);
}

TEST(MegatronLog, LabelsColorsCopiesAndACutLineChangeNothing) {
  std::string text;
  for (int step = 1; step <= 20; ++step)
    for (const char* label : {"7: [default7]:\x1b[32m", "\r15: "})
      text += label + iteration_line(step, 1250);
  const std::string last = iteration_line(21, 99999);
  const ScratchFolder folder;
  write_text_file_atomically(folder.path("log.gz"),
                             gzipped(text + last.substr(0, last.find("999") + 2)));
  const TrainingLog log = read_training_log(folder.path("log.gz"));
  EXPECT_EQ(log.times->series.at(0).rows.back().count, 20);
  EXPECT_EQ(steps_of(log).median, 1.25);
  EXPECT_EQ(steps_of(log).steps, 10);
}

TEST(MegatronLog, NumbersThatSrunBrokeInTwoDoNotCount) {
  const TrainingLog log =
      log_of(iteration_lines(1, 5, 1250) +
             "0:  iteration 6/ 9 | elapsed time per iteration (ms): 1250.0 | global batch size: "
             "3\n0: 2 |\n"
             "0: [Rank 0] (after 6 iterations) memory (MB) | max allocated: 20\n0: 306.2 |\n");
  EXPECT_EQ(log.stated(RunFact::kGlobalBatch), 32);
  EXPECT_EQ(log.memory.allocated, Bytes(0));
}

// Both forms occur in public logs: of srun with torchrun, and with DeepSpeed's report of its ops.
TEST(MegatronLog, ABrokenLabelOrDotsAroundAWholeRowAreNoDamage) {
  for (const char* rows :
       {"0: [default0]:--- arguments ---\n0: [default0]:  normalization ...... RMSNorm\n0: [defau\n"
        "0: lt0]:  num_layers ...... 2\n0: [default0]:  seq_length ...... 8\n",
        "--- arguments ---\n.........  num_layers ...... 2\n  seq_length ...... 8........\n"}) {
    const TrainingLog log = log_of(rows + std::string("--- end of arguments ---\n"));
    EXPECT_FALSE(log.megatron_arguments.value_or(ArgumentTable{}).damage) << rows;
    EXPECT_EQ(log.stated(RunFact::kLayers), 2) << rows;
    EXPECT_EQ(log.stated(RunFact::kSeqLen), 8) << rows;
  }
}

TEST(MegatronLog, MemoryIsThatOfTheMostLoadedRank) {
  const LoggedMemory memory = log_of(kArgumentRows + memory_line(0, 1, 300) + "\n" +
                                     memory_line(2, 2, 500) + memory_line(0, 2, 400) + "\n")
                                  .memory;
  EXPECT_EQ(memory.allocated, Bytes(500 << 20));
  EXPECT_EQ(memory.reserved, Bytes(600 << 20));
  EXPECT_EQ(memory.rank, 2);
  EXPECT_FALSE(memory.is_of_first_step);
}

TEST(MegatronLog, ForksHaveOtherUnits) {
  const TrainingLog log = log_of(
      " iteration 6/ 9 | elapsed time per iteration (s): 200.00 | lm loss: 2.4 |\n"
      " iteration 7/ 9 | elapsed time per iteration (s): 105.22 | lm loss: 2.4 |\n"
      "[Rank 0] (after 7 iterations) memory (GB) | mem-allocated-gigabytes: 1.0 | "
      "mem-max-allocated-gigabytes: 19.5 | mem-max-reserved-gigabytes: 21.0 |\n");
  EXPECT_EQ(steps_of(log).median, 105.22);
  EXPECT_EQ(log.memory.allocated, Bytes(19'500'000'000));
  EXPECT_EQ(log.memory.reserved, Bytes(21'000'000'000));
}

TEST(MegatronLog, ADelayedCopyIsNoRestart) {
  // The last steps are faster, so a median of only those would be 0.5 s.
  std::string text;
  for (int first = 1; first < 50; first += 10)
    for (int copy = 0; copy < 2; ++copy)
      text += iteration_lines(first, first + 9, first == 41 ? 500 : 1000);
  EXPECT_EQ(steps_of(log_of(text)).median, 1);
  EXPECT_EQ(steps_of(log_of(text)).steps, 40);
}

TEST(TimesRecorder, ALongRunIsMergedEvenlyAndKeepsItsStalls) {
  constexpr int kSteps = 100'000, kStall = 31'337;
  TimesRecorder recorder;
  double date = 0;
  for (int step = 1; step <= kSteps; ++step) {
    const double seconds = step == kStall ? 60 : 1 + 1.0 * step / kSteps;
    recorder.add_scalar("step_time", seconds, step, date += seconds);
  }
  const StepReading reading = read_steps(std::move(recorder).finish(), "events", {});
  const StepStatistics steps = reading.statistics.value_or(StepStatistics{});
  EXPECT_NEAR(steps.median, 1.5, 5e-4);
  EXPECT_EQ(steps.steps, kSteps - 10);
  const std::vector<StepInterval>& intervals = reading.times.intervals;
  ASSERT_LT(intervals.size(), kSteps / 4);
  double total = 0;
  for (const StepInterval& interval : intervals)
    total += interval.steps * interval.step_time.value();
  EXPECT_NEAR(total, date, 1e-3);
  const StepInterval stall = std::ranges::max(intervals, {}, &StepInterval::step_time);
  EXPECT_EQ(stall.last_step, kStall);
  EXPECT_EQ(stall.step_time, Seconds(60));
}

TEST(TorchtitanLog, HasThroughputMemoryAndFacts) {
  const std::string steps = titan_step(1, "583") + titan_step(10, "4,000") + kTitanPrefix +
                            "validate step: 20  memory: 70.00GiB(9%)  tps: 19,875  \n";
  const TrainingLog log = log_of(
      kTitanPrefix + "Building 2-D device mesh with ['dp_shard', 'tp'], [4, 2]\n" + kTitanPrefix +
      "Trainer is initialized with local batch size 2, global batch size 8, " +
      "gradient accumulation steps 1, sequence length 8192, total steps 10\n" + steps);
  EXPECT_EQ(steps_of(log).median, 1 / 4000.0);
  EXPECT_EQ(log.memory.reserved, Bytes(std::int64_t{97} << 29));
  EXPECT_EQ(log.memory.rank, 1);
  EXPECT_EQ(log.stated(RunFact::kGpus), 8);
  EXPECT_EQ(log.stated(RunFact::kGlobalBatch), 8);
  const TrainingLog newer = log_of(
      steps + kTitanPrefix + "Building device mesh with parallelism: pp=2, dp_replicate=1, " +
      "dp_shard=8, cp=1, tp=1, ep=4\n" + kTitanPrefix + "Trainer is initialized with 8192 tokens " +
      "per DP rank, 65536 tokens per train step, maximum context length 4096, total steps 10\n");
  EXPECT_FALSE(newer.has_steps);
  EXPECT_EQ(newer.stated(RunFact::kGpus), 16);
  EXPECT_EQ(newer.stated(RunFact::kGlobalBatch), 16);
}

TEST(TorchtitanLog, HasItsConfigurationAsJsonOrPython) {
  EXPECT_EQ(
      log_of(kTitanPrefix + "Running with configs: {\n[rank2]:  \"b\": 2\n[rank1]:  \"a\": 1\n" +
             "[rank1]:}\n")
          .torchtitan_config,
      "{ \n  \"a\": 1 \n} ");
  EXPECT_EQ(log_of(kTitanPrefix + "Running with args: {'a': None, 'b': ('None (x)',), 'c': True}\n")
                .torchtitan_config,
            R"json({"a": null, "b": ["None (x)"], "c": true})json");
}

TEST(TrainerLog, TheBarsSmoothingIsUndone) {
  // A slow first step and a checkpoint in every fifth step keep the shown rate above 2 s.
  std::vector<double> seconds(30, 0.8);
  for (std::size_t i = 0; i < seconds.size(); i += 5) seconds[i] = 30;
  const std::string training = drawn_bar(seconds) + "\r{'loss': 1.5, 'epoch': 1.0}\n";
  const std::string others = drawn_bar({200, 200, 200, 200}) + "\n";
  EXPECT_NEAR(steps_of(log_of(others + training + others)).median, 0.8, 0.02);
  const std::string loading = drawn_bar({200, 200, 200}, "Loading checkpoint shards:") + "\n";
  const TrainingLog only_bars = log_of(loading + drawn_bar(seconds));
  EXPECT_EQ(only_bars.format, LogFormat::kProgressBar);
  EXPECT_NEAR(steps_of(only_bars).median, 0.8, 0.02);
}

TEST(TrainerLog, ExportedProgramsReportEachStep) {
  std::string text = "***** Running training *****\n";
  for (int step = 1; step <= 10; ++step)
    text += printed(
        "{'step': %d, 'step_seconds': %g, 'memory/max_allocated (GiB)': 1.5}\n{'loss': '6.2'}\n",
        step, step == 1 ? 9 : 0.0125);
  const TrainingLog log = log_of(text);
  EXPECT_EQ(log.format, LogFormat::kTrainer);
  EXPECT_EQ(steps_of(log).median, 0.0125);
  EXPECT_EQ(log.memory.allocated, Bytes(3 << 29));
}

TEST(TrainerLog, ADelayedCopyOfTheBarIsNoRestart) {
  std::vector<double> seconds(40, 3);
  std::fill(seconds.begin() + 30, seconds.end(), 2);
  const std::string bar = drawn_bar(seconds);
  const std::size_t middle = bar.find("\r 50%|## | 31/"), start = bar.find("\r 50%|## | 2/");
  const auto piece = [&](std::size_t from, std::size_t to) { return bar.substr(from, to - from); };
  // The second node is 29 steps behind when the first goes on.
  const std::string text =
      piece(0, middle) + piece(0, start) + piece(middle, bar.size()) + piece(start, bar.size());
  EXPECT_NEAR(steps_of(log_of(text)).median, 3, 0.03);
  EXPECT_EQ(steps_of(log_of(text)).steps, steps_of(log_of(bar)).steps);
  EXPECT_NEAR(steps_of(log_of(bar + drawn_bar(std::vector<double>(40, 1.5)))).median, 1.5, 0.03);
}

TEST(TrainerLog, ARunMayBeginInTheLastLineOfThePreviousOne) {
  const std::string start =
      "Training/evaluation parameters TrainingArguments(\nbf16=True,\n)\n"
      "***** Running training *****\n";
  const TrainingLog log = log_of(start + drawn_bar({1, 1, 1}) + "\r{'loss': 1.5, 'ep" + start +
                                 drawn_bar({5, 2.5, 2.5, 2.5}));
  EXPECT_EQ(log.trainer_arguments.size(), 1U);
  EXPECT_NEAR(steps_of(log).median, 2.5, 0.03);
}

TEST(TrainerLog, TheMeanCountsOnlyTheStepsThatRanAndNoEvaluation) {
  // The run stops after 2 epochs of 100 steps, and two nodes print its evaluation of 50 s.
  const std::string evaluation = "{'eval_loss': 1.0, 'eval_runtime': 50.0, 'epoch': 2.0}\n";
  const TrainingLog log = log_of(
      "***** Running training *****\n  Num examples = 800\n  Num Epochs = 10\n"
      "  Total train batch size (w. parallel, distributed & accumulation) = 8\n"
      "  Total optimization steps = 1,000\n" +
      evaluation + evaluation +
      "{'train_runtime': 250.0, 'train_steps_per_second': 4.0, 'epoch': 2.0}\n");
  EXPECT_DOUBLE_EQ(log.whole_run_seconds_per_step, 1);
}

TEST(TrainerLog, EveryEvaluationDataSetIsSubtracted) {
  // Of the 100 s, 50 s remain for the 100 steps.
  const TrainingLog log = log_of(
      "{'eval_train_runtime': 20.0, 'epoch': 1.0}\n{'eval_code_runtime': 30.0, 'epoch': 1.0}\n"
      "{'train_runtime': 100.0, 'train_steps_per_second': 1.0, 'epoch': 1.0}\n");
  EXPECT_DOUBLE_EQ(log.whole_run_seconds_per_step, 0.5);
}

TEST(TrainerLog, TheEvaluationBeforeTheFirstStepIsSubtracted) {
  // Of the 310 s, two evaluations leave 250 s for the 100 steps.
  const TrainingLog log = log_of(R"({"global_step": 100, "log_history": [
    {"eval_runtime": 30.0, "step": 0}, {"eval_runtime": 30.0, "step": 100},
    {"step": 100, "train_runtime": 310.0}]}
)");
  EXPECT_DOUBLE_EQ(log.whole_run_seconds_per_step, 2.5);
  // The runtime of 250 s includes only the second evaluation, which leaves 200 s for 100 steps.
  const TrainingLog printed = log_of(
      "{'eval_model_preparation_time': 0.01, 'eval_runtime': 70.0, 'epoch': 0}\n"
      "{'eval_runtime': 50.0, 'epoch': 0}\n"
      "{'train_runtime': 250.0, 'train_steps_per_second': 0.4, 'epoch': 1.0}\n");
  EXPECT_DOUBLE_EQ(printed.whole_run_seconds_per_step, 2);
}

TEST(TrainerLog, WarningsAndPathsStateNoSettings) {
  const TrainingLog log = log_of(
      "vllm 0.4 requires transformers==4.40.0, but you have transformers 4.57.1\n"
      "TrainingArguments(\noptim=sgd,\noutput_dir=runs/optim=sgd/seed=1,\n)\n");
  EXPECT_TRUE(log.versions.empty());
  EXPECT_EQ(log.trainer_arguments.at("optim"), "sgd");
}

TEST(TrainerLog, LlamaFactoryStatesPreferencesAndTokens) {
  const TrainingLog log = log_of(
      R"({"current_steps": 10, "accuracy": 0.5, "total_tokens": 500, "vram_allocated": 3.0})");
  EXPECT_TRUE(log.has_preference_rewards);
  EXPECT_EQ(log.work.padded_tokens, 50);
  EXPECT_FALSE(
      log_of(R"({"current_steps": 10, "accuracy": null, "lr": 0.1})").has_preference_rewards);
}

TEST(TrainerLog, AnEarlyStopShowsWithoutTheHeader) {
  // Of 1,000 planned steps in 10 epochs, 200 have run.
  const std::string end = "{'train_runtime': 250.0, 'train_steps_per_second': 4.0, 'epoch': 2.0}\n";
  const std::string arguments =
      "Training/evaluation parameters "
      "TrainingArguments(\n_n_gpu=1,\nbf16=True,\nfp16=False,\ngradient_accumulation_steps=1,"
      "\ngradient_checkpointing=True,\nmax_steps=-1,\nnum_train_epochs=10.0,\noptim=adamw_torch,"
      "\nper_device_train_batch_size=8,\nweight_decay=0.0,\n)\n";
  EXPECT_DOUBLE_EQ(log_of(arguments + end).whole_run_seconds_per_step, 1.25);
  // A learning rate that is constant, or that has reached 0, shows no stop.
  for (const auto& [drop, seconds] : {std::pair(2, 0.0), {0, 0.25}, {10, 0.25}}) {
    std::string losses;
    for (int i = 1; i <= 10; ++i)
      losses += "{'loss': 1.0, 'learning_rate': " + std::to_string(100 - drop * i) +
                "e-06, 'epoch': " + std::to_string(0.2 * i) + "}\n";
    EXPECT_DOUBLE_EQ(log_of(losses + end).whole_run_seconds_per_step, seconds);
  }
}

TEST(TrainerLog, ASecondFileKeepsTheMemoryAndTheModelFamily) {
  const TrainingLog log =
      completed_log({.model = {.name = "qwen2"}},
                    {.format = LogFormat::kTrainer, .memory = {.allocated = Bytes(5)}});
  EXPECT_EQ(log.memory.allocated, Bytes(5));
  EXPECT_EQ(log.model.name, "qwen2");
}

TEST(TorchtitanLog, SettingsOfAFailedStartDoNotCount) {
  const std::string mesh = "[titan] - INFO - Building 1-D device mesh with ['dp_shard'], [8]\n";
  const std::string attempt = mesh + "[titan] - INFO - Applied full activation checkpointing\n";
  EXPECT_EQ(log_of(attempt + attempt).torchtitan_settings.size(), 1U);
  EXPECT_TRUE(log_of(attempt + mesh).torchtitan_settings.empty());
}

TEST(TrainerLog, HasArgumentsBatchSizesAndTotals) {
  const TrainingLog log = log_of(
      "INFO - Training/evaluation parameters TrainingArguments(\nbf16=True,\nanother rank = 1\n"
      "deepspeed=None,\nfsdp=[<FSDPOption.FULL_SHARD: 'full_shard'>, <FSDPOption.AUTO_WRAP: "
      "'auto_wrap'>],\noptim=OptimizerNames.ADAMW_TORCH,\n)\n***** Running training *****\n"
      "  Instantaneous batch size per device = 4\n"
      "  Total train batch size (w. parallel, distributed & accumulation) = 1,024\n"
      "  Gradient Accumulation steps = 32\n  Total optimization steps = 8\n"
      "{'train_runtime': '896', 'train_steps_per_second': '0.009'}\n"
      "  before_init_mem_gpu = 100MB\n  init_mem_gpu_alloc_delta = 20MB\n"
      "  train_mem_gpu_alloc_delta = -5MB\n  train_mem_gpu_peaked_delta = 300MB\n");
  const std::map<std::string, std::string> arguments = {
      {"bf16", "True"}, {"fsdp", "full_shard auto_wrap"}, {"optim", "adamw_torch"}};
  EXPECT_EQ(log.trainer_arguments, arguments);
  EXPECT_FALSE(log.broken_configuration);
  EXPECT_EQ(log.stated(RunFact::kDataParallel), 8);
  EXPECT_EQ(log.whole_run_seconds_per_step, 112);
  EXPECT_EQ(log.memory.allocated, Bytes(415 << 20));
}

TEST(TrainingLog, DamagedLogsGiveFiniteFigures) {
  const std::string logs[] = {
      kArgumentRows + iteration_lines(1, 4, 1000) + memory_line(0, 2, 900) + "\n",
      kTitanPrefix + "Building 1-D device mesh with ['pp'], [4]\n" + titan_step(1, "583") +
          titan_step(2, "4,000") + titan_step(3, "4,000"),
      drawn_bar({1, 2, 3, 4}) + "\n{'loss': 1, 'memory/max_allocated (GiB)': '2.98'}\n"};
  const char* const insertions[] = {"",    "\r", "\x1b", "-", "e308", "99999999999999999999",
                                    "nan", "]"};
  std::mt19937 random(1);
  for (int trial = 0; trial < 300; ++trial) {
    std::string text = logs[trial % 3];
    for (int edit = 0; edit < 6; ++edit) {
      const std::size_t at = random() % text.size(), count = random() % 4;
      text.replace(at, count, insertions[random() % std::size(insertions)]);
    }
    const TrainingLog log = log_of(text);
    double median = 0;
    try {
      median = steps_of(log).median;
    } catch (const Error& error) {
      // A garbled name may no longer state its unit.
      EXPECT_EQ(error.problems().at(0).code, "ambiguous_measurement");
    }
    EXPECT_TRUE(median >= 0 && median <= 1e15 && log.memory.allocated >= Bytes(0)) << text;
  }
}

// In torchtitan 0.2.0's parallel_dims.py, ep = dp_shard_in_ep * cp * tp.
TEST(TorchtitanLog, ExpertsSpanSeveralDimensionsOfTheMesh) {
  const TrainingLog log = log_of(
      "[titan] - root - INFO - Building 3-D device mesh with "
      "['dp_shard_mod_ep', 'dp_shard_in_ep', 'tp'], [1, 4, 2]\n");
  EXPECT_EQ(log.torchtitan_settings.at("parallelism.expert_parallel_degree"), "8");
}

}  // namespace
}  // namespace stepcast

// Clean logs are cut, split and interleaved at random. Each must import as the clean one does, or
// be rejected with its cause. STEPCAST_DAMAGED_LOGS=20000 STEPCAST_DAMAGE_SEED=7 tries more.
#include <gtest/gtest.h>

#include <algorithm>
#include <iostream>

#include "sim/base/numerics/random_draws.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/predict/load/load_scenario.h"
#include "tests/frameworks/imported_file.h"
#include "tests/frameworks/log_lines.h"
#include "tests/support/environment.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

constexpr int kLoggedSteps = 40;

/// Returns the time of a step relative to the usual one. The first is slow, the others vary by 1 %.
double relative_step_time(int step) { return step == 1 ? 3 : 1 + 0.005 * (step * 7 % 5 - 2); }

struct CleanLog {
  std::string name;
  std::string start;  ///< the lines before the first step
  std::string steps;
  FrameworkOptions options = {};
  std::string toml = {};  ///< If there is one, it is imported, and the log is given with --log.
};

std::ostream& operator<<(std::ostream& out, const CleanLog& log) { return out << log.name; }

CleanLog clean_megatron_log() {
  CleanLog log{.name = "megatron",
               .start =
                   "using world size: 16, data-parallel size: 8\n"
                   "------------------------ arguments ------------------------\n",
               .steps = {}};
  for (const std::string& row : split_at(
           "add_bias_linear=False bf16=True cp_comm_type=['p2p'] ffn_hidden_size=14336 fp8=None "
           "global_batch_size=128 group_query_attention=True hidden_size=4096 lr=0.0003 "
           "micro_batch_size=2 normalization=RMSNorm num_attention_heads=32 num_layers=32 "
           "num_query_groups=8 padded_vocab_size=128256 position_embedding_type=rope "
           "recompute_granularity=selective save=/checkpoints/a seq_length=8192 swiglu=True "
           "tensor_model_parallel_size=2 use_distributed_optimizer=True world_size=16",
           " ")) {
    const std::size_t name = row.find('=');
    log.start += "  " + row.substr(0, name) + " " + std::string(48 - name, '.') + " " +
                 row.substr(name + 1) + "\n";
  }
  log.start += "-------------------- end of arguments ---------------------\n";
  for (int step = 1; step <= kLoggedSteps; ++step)
    log.steps += iteration_line(step, 1250 * relative_step_time(step), 128);
  return log;
}

CleanLog clean_torchtitan_log(bool prints_config) {
  CleanLog log{
      .name = prints_config ? "torchtitan_config" : "torchtitan", .start = {}, .steps = {}};
  if (prints_config) {
    log.start = kTitanPrefix + "Running with configs: {\n";
    for (const std::string& line :
         split_at(R"(  "activation_checkpoint": {|    "mode": "full"|  },|  "model": {|)"
                  R"(    "flavor": "8B",|    "name": "llama3"|  },|  "training": {|)"
                  R"(    "local_batch_size": 2,|    "seq_len": 4096|  }|})",
                  "|"))
      log.start += "[rank1]:" + line + "\n";
  } else {
    log.toml =
        "[model]\nname = \"llama3\"\nflavor = \"8B\"\n"
        "[training]\nlocal_batch_size = 2\nseq_len = 4096\n";
    log.options.num_gpus = 16;
  }
  log.start += kTitanPrefix + "Building 1-D device mesh with ['dp_shard'], [16]\n" + kTitanPrefix +
               "Trainer is initialized with local batch size 2, global batch size 32, gradient "
               "accumulation steps 1, sequence length 4096, total steps 1000 (warmup 200)\n";
  for (int step = 1; step <= kLoggedSteps; ++step)
    log.steps += titan_step(step, with_thousands(6200 / relative_step_time(step)).c_str());
  return log;
}

CleanLog clean_trainer_log() {
  std::vector<double> seconds;
  for (int step = 1; step <= kLoggedSteps; ++step) seconds.push_back(3 * relative_step_time(step));
  return {.name = "trainer",
          .start =
              "INFO - Training/evaluation parameters TrainingArguments(\n_n_gpu=1,\nbf16=True,\n"
              "bf16_full_eval=False,\ndeepspeed=None,\nfp16=False,\nfsdp=[],\n"
              "gradient_accumulation_steps=16,\ngradient_checkpointing=True,\nmax_steps=-1,\n"
              "optim=OptimizerNames.ADAMW_TORCH,\nper_device_train_batch_size=12,\n"
              "save_steps=500,\n)\n***** Running training *****\n  Num examples = 15,360\n"
              "  Instantaneous batch size per device = 12\n"
              "  Total train batch size (w. parallel, distributed & accumulation) = 384\n"
              "  Gradient Accumulation steps = 16\n  Total optimization steps = 40\n"
              "  Number of trainable parameters = 494,032,768\n",
          .steps = drawn_bar(seconds) +
                   "\n{'train_runtime': 126.0, 'train_steps_per_second': 0.317, 'epoch': 1.0}\n",
          .options = {.model = "qwen2.5-0.5b", .seq_len = 1024}};
}

/// What schedulers, launchers and other processes do to a log.
class LogDamage {
 public:
  explicit LogDamage(std::uint64_t seed) : random_(seed) {}

  std::string applied_to(const CleanLog& log) {
    std::string start = log.start;
    std::string steps = below(3) == 0 ? with_delayed_copy(log.steps) : log.steps;
    for (std::size_t left = 1 + below(3); left > 0; --left)
      interrupt(below(2) == 0 ? start : steps);
    if (below(3) > 0) return start + steps;
    const std::size_t end =
        below(2) == 0 ? below(start.size()) : start.size() + below(steps.size());
    const char* const last_words[] = {"", "\n", "\nslurmstepd: error: *** JOB 1 CANCELLED ***\n"};
    return (start + steps).substr(0, end) + last_words[below(std::size(last_words))];
  }

 private:
  std::size_t below(std::size_t bound) { return random_.next() % bound; }

  /// Breaks a line anywhere, or lets another process write there.
  void interrupt(std::string& text) {
    const char* const others[] = {
        "\n",
        "\n",
        "\nLoading extension module fused_adam...\n",
        "Loading extension module...",
        "[rank3]:[W102 03:04:05.678 socket.cpp:469] the client socket has failed\n",
        "2026-01-02 03:04:05,678 - WARNING - few workers\n",
        "  warnings.warn(\n",
        "\rLoading: 1 of 2\rLoading: 2 of 2"};
    text.insert(below(text.size()), others[below(std::size(others))]);
  }

  /// Two ranks write the same lines, each some of them at a time.
  std::string with_delayed_copy(const std::string& text) {
    std::string both;
    std::size_t written[] = {0, 0};
    while (std::min(written[0], written[1]) < text.size()) {
      std::size_t& at = written[below(2)];
      const std::size_t end =
          std::min(text.find_first_of("\r\n", at + below(1500)), text.size() - 1);
      if (at <= end) both += text.substr(at, end + 1 - at);
      at = end + 1;
    }
    return both;
  }

  RandomDraws random_;
};

class DamagedLog : public testing::TestWithParam<CleanLog> {
 protected:
  struct Import {
    std::string configuration;  ///< the scenario without its measurements
    Published measured;
    std::vector<std::string> notes;
  };

  Import import(const std::string& text) const {
    const CleanLog& log = GetParam();
    const std::string file = folder_.write("train.log", text);
    const ImportedRun run =
        log.toml.empty() ? imported_file(file, log.options)
                         : imported_file(folder_.write("run.toml", log.toml), log.options, file);
    const std::size_t end =
        std::min(run.scenario.find(",\n  \"measured\""), run.scenario.size() - 3);
    return {run.scenario.substr(0, end),
            parse_scenario(run.scenario, Library{STEPCAST_SOURCE_DIR}).published,
            note_texts(run.notes)};
  }

  /// Returns whether a step time was imported.
  static bool expect_like_clean(const Import& damaged, const Import& clean) {
    const auto has_new_note = [&](std::string_view begin) {
      return std::ranges::any_of(damaged.notes, [&](const std::string& note) {
        return note.starts_with(begin) && std::ranges::count(clean.notes, note) == 0;
      });
    };
    const Published& measured = damaged.measured;
    if (measured.step_time == Seconds(0)) {
      EXPECT_TRUE(has_new_note("measured: no"));
      // A log that ends before the Trainer's batch sizes does not have the number of GPUs.
      if (!has_new_note("assumed: the run has all GPUs")) {
        EXPECT_EQ(damaged.configuration, clean.configuration);
      }
      return false;
    }
    EXPECT_EQ(damaged.configuration, clean.configuration);
    for (const Seconds time : {measured.step_time, measured.step_time_p10, measured.step_time_p90})
      EXPECT_NEAR(time / clean.measured.step_time, 1, 0.03);
    EXPECT_EQ(measured.peak_memory, clean.measured.peak_memory);
    return true;
  }

  /// The error names the damage, quotes the garbled value, or says which lines are missing.
  static void expect_cause(const Error& error) {
    const std::string message = error.what();
    const char* const causes[] = {"cut off", "has broken", "train.log:", "unrecognized format",
                                  "number of GPUs"};
    EXPECT_TRUE(std::ranges::any_of(causes, [&](const char* cause) {
      return message.find(cause) != std::string::npos;
    })) << message;
    EXPECT_EQ(message.find("in the log, but"), std::string::npos) << message;
  }

  ScratchFolder folder_;
};

TEST_P(DamagedLog, IsWithinThreePercentOfTheCleanOneOrIsRejectedWithItsCause) {
  const Import clean = import(GetParam().start + GetParam().steps);
  ASSERT_GT(clean.measured.step_time, Seconds(0));
  LogDamage damage(from_environment("STEPCAST_DAMAGE_SEED", 1));
  const std::uint64_t logs = from_environment("STEPCAST_DAMAGED_LOGS", 300);
  std::uint64_t timed = 0, rejected = 0;
  for (std::uint64_t i = 0; i < logs && !HasFailure(); ++i) {
    const std::string text = damage.applied_to(GetParam());
    SCOPED_TRACE("log " + std::to_string(i) + ":\n" + text);
    try {
      timed += expect_like_clean(import(text), clean) ? 1 : 0;
    } catch (const Error& error) {
      expect_cause(error);
      ++rejected;
    }
  }
  std::cout << "of " << logs << " logs, " << timed << " were timed and " << rejected
            << " rejected\n";
  EXPECT_GT(timed, logs / 4) << "Rejecting every log would pass, too.";
}

INSTANTIATE_TEST_SUITE_P(Frameworks, DamagedLog,
                         testing::Values(clean_megatron_log(), clean_torchtitan_log(false),
                                         clean_torchtitan_log(true), clean_trainer_log()),
                         [](const auto& log) { return log.param.name; });

}  // namespace
}  // namespace stepcast

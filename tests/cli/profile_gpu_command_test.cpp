// stepcast profile on a GPU: a simulated one (tests/gpu_profiler/simulated_module.cpp), and a
// management library of our own.
#include <gtest/gtest.h>
#include <unistd.h>

#include <csignal>
#include <filesystem>

#include "sim/base/file_io.h"
#include "sim/base/json_document.h"
#include "sim/scenario/scenario.h"
#include "tests/support/run_program.h"

namespace stepcast {
namespace {
namespace fs = std::filesystem;

const std::string kScenario = STEPCAST_SOURCE_DIR "/scenarios/gpt-22b-8xa100-selective.json";

class ProfileOnGpu : public testing::Test {
 protected:
  ProfileOnGpu() {
    fs::create_directories(folder_);
    fs::create_symlink(STEPCAST_FAKE_NVML, folder_ / "libnvidia-ml.so.1");
  }
  ~ProfileOnGpu() override { fs::remove_all(folder_); }

  /// `matter`: what is the matter with the GPU. `sensors`: variables of the fake library.
  ProgramRun run(std::vector<std::string> arguments, const std::string& matter = "",
                 const std::vector<std::string>& sensors = {}) const {
    arguments.insert(arguments.begin(), {STEPCAST_BINARY, "profile"});
    RunOptions options{
        .folder = folder_.string(),
        .environment = {"STEPCAST_CUDA_MODULE=" STEPCAST_SIMULATED_MODULE,
                        "STEPCAST_SIMULATED=" + matter, "LD_LIBRARY_PATH=" + folder_.string()}};
    options.environment.insert(options.environment.end(), sensors.begin(), sensors.end());
    return run_program(arguments, options);
  }
  ProgramRun profile(const std::string& matter = "",
                     const std::vector<std::string>& sensors = {}) const {
    return run({"--for", kScenario, "--rounds", "2", "-o", file(), "--json"}, matter, sensors);
  }
  std::string file() const { return (folder_ / "a100.json").string(); }
  bool left_something() const {
    for (const auto& entry : fs::directory_iterator(folder_))
      if (entry.path().filename() != "libnvidia-ml.so.1") return true;
    return false;
  }
  void expect_refused(const ProgramRun& ran, const std::string& why) const {
    EXPECT_EQ(ran.exit_code, 6) << ran.err;
    EXPECT_NE(ran.err.find(why), std::string::npos) << ran.err;
    EXPECT_EQ(ran.out, "");
    EXPECT_FALSE(left_something());
  }

 private:
  fs::path folder_ = fs::temp_directory_path() / ("profile-gpu-" + std::to_string(::getpid()));
};

JsonValue document(const std::string& text) { return parse_json(text, "stdout").root(); }

TEST_F(ProfileOnGpu, WritesTheKernelsOfAScenarioInBothConditionsAndARerunKeepsThem) {
  const ProgramRun ran = profile();
  ASSERT_EQ(ran.exit_code, 0) << ran.err;
  EXPECT_NE(ran.err.find("under load for"), std::string::npos) << ran.err;
  const JsonValue written = read_json_file(file()).root();
  EXPECT_EQ(written.member("device")->as_string(), "A100-SXM-80GB");
  EXPECT_EQ(written.member("condition")->as_string(), "sustained");
  const JsonValue provenance = *written.member("provenance");
  EXPECT_EQ(provenance.member("machine")->as_string(), "NVIDIA A100-SXM4-80GB");
  EXPECT_EQ(provenance.member("driver")->as_string(), "580.65.06");
  EXPECT_EQ(provenance.member("sm_clock")->as_string(), "1755 MHz");
  std::size_t bursts = 0;
  for (const JsonValue& point : written.member("points")->elements())
    bursts += point.member("burst").has_value();
  EXPECT_GT(bursts, 0u);
  EXPECT_EQ(run_program({STEPCAST_BINARY, "check", file()}).exit_code, 0);
  const double points = *document(ran.out).member("points")->as_number();
  const ProgramRun again =
      run({"--for", kScenario, "--points-within", "0.01", "-o", file(), "--json"});
  ASSERT_EQ(again.exit_code, 0) << again.err;
  for (const char* key : {"kept", "points", "kernels"})
    EXPECT_EQ(*document(again.out).member(key)->as_number(), points) << key;
  EXPECT_EQ(provenance_of(load_device_profile(file(), Library{STEPCAST_SOURCE_DIR}), "sm_clock"),
            "1755 MHz");
}

TEST_F(ProfileOnGpu, WithoutAnOutputANewFileIsSavedAndNamedInTheLastLine) {
  const std::string mine = fs::path(file()).replace_filename("my-profile.json");
  write_text_file_atomically(mine, "mine");
  const ProgramRun ran = run({"--for", kScenario, "--rounds", "2"});
  EXPECT_TRUE(ran.out.starts_with("Speeds against the shipped profile")) << ran.out << ran.err;
  EXPECT_TRUE(ran.out.ends_with(" --profile my-profile-2.json\n")) << ran.out;
  EXPECT_TRUE(fs::exists(fs::path(mine).replace_filename("my-profile-2.json")));
  EXPECT_EQ(read_text_file(mine, 100), "mine");
}

TEST_F(ProfileOnGpu, WhatIsMissingIsToldPlainlyAndNothingIsWritten) {
  expect_refused(profile("no driver"), "no NVIDIA driver is installed");
  expect_refused(profile("old driver"), "too old: it supports CUDA 12.4");
  expect_refused(profile("no gpu"), "no GPU can be used here (CUDA: no device)");
  expect_refused(profile("", {"CUDA_LAUNCH_BLOCKING=1"}), "adds the host's time");
  expect_refused(run({"--device", "cuda", "--gpu", "3", "-o", file()}), "there are 1 GPUs here");
}

/// Runs the command that a profile names, and returns its JSON.
JsonValue predicted_with(const ProgramRun& profiled) {
  std::vector<std::string> words;
  for (const JsonValue& word : document(profiled.out).member("predict_command")->elements())
    words.push_back(*word.as_string());
  words.front() = STEPCAST_BINARY;
  words.emplace_back("--json");
  const ProgramRun predicted = run_program(words);
  EXPECT_EQ(predicted.exit_code, 0) << predicted.err;
  return document(predicted.out);
}

struct Move {
  const char *scenario, *device, *topology;
};

TEST_F(ProfileOnGpu, AScenarioIsMovedToThisGpuAndPredictedByTheCommandThatIsNamed) {
  for (const auto& [scenario, device, topology] :
       {Move{"live-gpu-125m-tp2", "H100-SXM-80GB", "dgx-h100"},
        Move{"live-gpu-125m-tp2-pp2-dp2", "A10G", "a10g-8"},
        Move{"live-gpu-7b-recompute", "L4", "l4-1"},               // It does not fit.
        Move{"live-gpu-125m-dp2-shared", "L4", "h200-shared-2"},   // The links are host memory.
        Move{"llama3-8b-128xh100-hsdp", "RTX-4090", "rtx4090-8"},  // It takes 16 of these servers.
        Move{"llama2-13b-32xa100-32xh100", "A100-SXM-80GB", "dgx-a100-80g"}}) {
    SCOPED_TRACE(scenario);
    const ProgramRun ran = run(
        {"--for", scenario, "--as", device, "--rounds", "2", "--again", "-o", file(), "--json"});
    ASSERT_EQ(ran.exit_code, 0) << ran.err;
    EXPECT_NE(ran.out.find("this machine has NVIDIA A100-SXM4-80GB; it is moved to topology " +
                           std::string(topology) + " with device " + device),
              std::string::npos)
        << ran.out;
    EXPECT_EQ(predicted_with(ran).member("device")->as_string(), device);
  }
}

TEST_F(ProfileOnGpu, TheLinksThatAreAssumedSuitTheFormFactor) {
  struct Links {
    const char *scenario, *gpu, *links;
  };
  for (const auto& [scenario, gpu, links] :
       {Links{"live-gpu-125m-dp2", "NVIDIA A100-PCIE-40GB", "a100-pcie-8: PCIe"},
        Links{"llama3-8b-128xh100-hsdp", "NVIDIA A100-PCIE-40GB",
              "a100-pcie-8: PCIe at 31.0 GB/s within a node, and 1 NIC of 12.5 GB/s per node"},
        Links{"opendiloco-1.1b-32xh100", "NVIDIA A100-PCIE-40GB", "opendiloco-h100: PCIe"},
        // Six NVLinks of 25 GB/s join each pair.
        Links{"live-gpu-125m-dp2", "NVIDIA GH200 144G HBM3e",
              "gh200-96g-4x200: NVLink at 150 GB/s"}}) {
    const ProgramRun ran = run({"--for", scenario, "--rounds", "2", "--json", "-o", "/dev/null"},
                               "", {"STEPCAST_SIMULATED_NAME=" + std::string(gpu)});
    EXPECT_NE(ran.out.find(links), std::string::npos) << ran.out << ran.err;
  }
}

std::size_t points_in(const std::string& file) {
  return read_json_file(file).root().member("points")->elements().size();
}

TEST_F(ProfileOnGpu, AgainRemeasuresItsKernelsAndKeepsTheOtherPointsOfThisGpu) {
  const auto measure = [&](const char* scenario, const std::string& matter) {
    return run({"--for", scenario, "--rounds", "2", "--again", "-o", file()}, matter,
               {"STEPCAST_SIMULATED_SCENARIO=llama3-8b-128xh100-hsdp"});
  };
  const auto load = [&] {
    return load_device_profile(file(), Library{STEPCAST_SOURCE_DIR}).points;
  };
  ASSERT_EQ(measure("live-gpu-125m", "").exit_code, 0);
  const MeasuredKernels small = load();
  ASSERT_EQ(measure("live-gpu-1.7b", "").exit_code, 0);
  const MeasuredKernels both = load();
  ASSERT_GT(both.all().size(), small.all().size());
  EXPECT_NE(measure("live-gpu-125m", "slow gemms").err.find("are kept"), std::string::npos);
  const MeasuredKernels after = load();
  for (const MeasuredKernel& point : both.all()) {
    const bool is_slower = info(point.kernel.kind).family == KernelFamily::kGemm &&
                           small.find(point.kernel) != nullptr;
    ASSERT_NE(after.find(point.kernel), nullptr) << to_text(point.kernel);
    EXPECT_NEAR(after.find(point.kernel)->time / point.time, is_slower ? 2 : 1, 0.05)
        << to_text(point.kernel);
  }

  const ProgramRun other =
      run({"--for", "live-gpu-125m", "--rounds", "2", "--again", "-o", file()});
  EXPECT_NE(other.err.find("but this machine is \"NVIDIA A100-SXM4-80GB\"; --again drops " +
                           std::to_string(after.all().size()) + " of its"),
            std::string::npos)
      << other.err;
  EXPECT_EQ(points_in(file()), small.all().size());
}

TEST_F(ProfileOnGpu, TimesThatDifferByLessThanTheDigitsOfTheFileGiveAValidProfile) {
  ASSERT_EQ(run({"--quick", "--rounds", "2", "-o", file()}, "nearly equal times").exit_code, 0);
  const ProgramRun checked = run_program({STEPCAST_BINARY, "check", file()});
  EXPECT_EQ(checked.exit_code, 0) << checked.err;
}

TEST_F(ProfileOnGpu, TheOperatorsOfACaptureAreNotDroppedSilently) {
  ASSERT_EQ(profile().exit_code, 0);
  std::string text = read_text_file(file(), 1 << 24);
  text.insert(text.find('{') + 1, R"("operators": [{"key": "a", "name": "mm", "time": "1 us"}],)");
  write_text_file_atomically(file(), text);
  const ProgramRun refused = profile();
  EXPECT_EQ(refused.exit_code, 3) << refused.err;
  EXPECT_NE(refused.err.find("holds the times of 1 operator"), std::string::npos) << refused.err;
  EXPECT_EQ(read_text_file(file(), 1 << 24), text);
}

TEST_F(ProfileOnGpu, AgainSaysThatItReplacesAnInvalidFile) {
  write_text_file_atomically(file(), "{}");
  const ProgramRun ran = run({"--for", kScenario, "--rounds", "2", "--again", "-o", file()});
  EXPECT_EQ(ran.exit_code, 0) << ran.err;
  EXPECT_NE(ran.err.find("is not a valid device profile"), std::string::npos) << ran.err;
}

TEST_F(ProfileOnGpu, ASignalSavesWhatWasTimedEvenWithoutATerminal) {
  const auto interrupt = [&](int signal, const std::string& shell) {
    fs::remove(file());
    return run_program({"/bin/sh", "-c", shell + "; exec \"$@\"", "sh", STEPCAST_BINARY, "profile",
                        "--for", kScenario, "--rounds", "4", "-o", file()},
                       {.environment = {"STEPCAST_CUDA_MODULE=" STEPCAST_SIMULATED_MODULE,
                                        "STEPCAST_SIMULATED=signal in the third round",
                                        "STEPCAST_SIMULATED_SIGNAL=" + std::to_string(signal)}});
  };
  const auto has_bursts = [&] {
    return read_text_file(file(), 1 << 24).find("\"burst\":") != std::string::npos;
  };
  for (const auto& [signal, exit_code] : {std::pair{SIGINT, 0}, {SIGTERM, 128 + SIGTERM}}) {
    EXPECT_EQ(interrupt(signal, ":").exit_code, exit_code);
    EXPECT_GT(points_in(file()), 10U);
    EXPECT_FALSE(has_bursts()) << "they are timed last";
  }
  EXPECT_NE(interrupt(SIGHUP, "exec >/dev/full 2>&1").exit_code, 0);
  EXPECT_GT(points_in(file()), 10U);
  EXPECT_EQ(interrupt(SIGHUP, "trap '' HUP").exit_code, 0);
  EXPECT_TRUE(has_bursts());
}

TEST_F(ProfileOnGpu, CtrlCBeforeTheFirstKernelIsNamed) {
  const ProgramRun ran =
      profile("signal at once", {"STEPCAST_SIMULATED_SIGNAL=" + std::to_string(SIGINT)});
  EXPECT_EQ(ran.exit_code, 5);
  EXPECT_NE(ran.err.find("interrupted by Ctrl-C"), std::string::npos) << ran.err;
  EXPECT_FALSE(left_something());
}

TEST_F(ProfileOnGpu, AScenarioThatThisGpuCannotRunIsRefusedWithBothNames) {
  const ProgramRun ran = run({"--for", "deepseek-v3-2048xh800", "-o", file()});
  EXPECT_NE(ran.exit_code, 0);
  for (const char* text : {"is for H800-SXM-80GB, but this machine has NVIDIA A100", "fp8"})
    EXPECT_NE(ran.err.find(text), std::string::npos) << ran.err;
  EXPECT_FALSE(left_something());
}

// The GPU takes the times of an H100 with its 132 SMs, so the estimate is that datasheet: the
// simulated GPU does not speed up in bursts, which the shipped profile expects by up to a fifth.
TEST_F(ProfileOnGpu, AGpuWithoutADeviceFileGetsAnEstimatedDatasheet) {
  const std::vector<std::string> unknown = {"STEPCAST_SIMULATED_SCENARIO=llama3-8b-128xh100-hsdp",
                                            "STEPCAST_SIMULATED_NAME=NVIDIA X 1"};
  const std::vector<std::string> arguments = {
      "--for", "live-gpu-125m-dp2", "--rounds", "2", "-o", file(), "--json"};
  const ProgramRun ran = run(arguments, "", unknown);
  ASSERT_EQ(ran.exit_code, 0) << ran.err;
  EXPECT_NE(ran.out.find("topology l40s-8: PCIe"), std::string::npos) << ran.out;
  EXPECT_EQ(predicted_with(ran).member("device")->as_string(), "X-1-estimated");
  const std::string datasheet = fs::path(file()).replace_filename("a100-device.json");
  const Device device = load_device(datasheet, Library{STEPCAST_SOURCE_DIR});
  EXPECT_NEAR(device.peak_bf16.value() / 989e12, 1, 0.2);
  EXPECT_NEAR(device.memory_bandwidth.value() / 3350e9, 1, 0.02);
  EXPECT_EQ(device.num_sms, 132);

  EXPECT_GT(*document(run(arguments, "", unknown).out).member("kept")->as_number(), 0);
  const ProgramRun other = run(arguments, "", {"STEPCAST_SIMULATED_NAME=NVIDIA X 2"});
  EXPECT_EQ(other.exit_code, 3);
  EXPECT_NE(other.err.find("describes X-1-estimated"), std::string::npos) << other.err;
}

TEST_F(ProfileOnGpu, AGpuThatIsHotOrInUseIsRefused) {
  expect_refused(profile("", {"FAKE_NVML_REASONS=0x40", "FAKE_NVML_TEMPERATURE=91"}),
                 "is at 91 C and thermally throttled");
  expect_refused(profile("", {"FAKE_NVML_PROCESSES=1"}),
                 "in use by another process (pid 1000 with 30000 MB)");
}

TEST_F(ProfileOnGpu, ADesktopIsAcceptedOnlyWhileItIsIdle) {
  const auto with_desktop = [&](const std::string& percent) {
    return profile("", {"FAKE_NVML_PROCESSES=1", "FAKE_NVML_BYTES=300000000",
                        "FAKE_NVML_UTILIZATION=" + percent});
  };
  expect_refused(with_desktop("60"), "in use by another process");
  const ProgramRun ran = with_desktop("2");
  ASSERT_EQ(ran.exit_code, 0) << ran.err;
  EXPECT_NE(ran.err.find("(pid 1000 with 300 MB) was idle"), std::string::npos) << ran.err;
  EXPECT_EQ(*document(ran.out).member("dropped_samples")->as_number(), 0);
}

TEST_F(ProfileOnGpu, WithoutAPartForGpusThatIsSaid) {
  const auto without = [&](const std::string& module) {
    return run_program({STEPCAST_BINARY, "profile", "--device", "cuda", "-o", file()},
                       {.environment = {"STEPCAST_CUDA_MODULE=" + module}});
  };
  expect_refused(without("/nowhere/libstepcast_cuda.so"), "no GPU module");
  expect_refused(without(kScenario), "can't be loaded");
  expect_refused(without("libm.so.6"), "no GPU module");
}

TEST_F(ProfileOnGpu, OutOfMemoryInTheSweepRefusesThoseKernelsAlone) {
  const ProgramRun ran = profile("out of memory");
  ASSERT_EQ(ran.exit_code, 0) << ran.err;
  const JsonValue result = document(ran.out);
  ASSERT_FALSE(result.member("refused")->elements().empty());
  EXPECT_EQ(result.member("refused")->elements()[0].member("reason")->as_string(),
            "CUDA: out of memory");
  EXPECT_GT(*result.member("kernels")->as_number(), 10);
  const std::string table = run({"--for", kScenario, "--rounds", "2"}, "out of memory").out;
  EXPECT_NE(table.find("not timed: " + std::to_string(result.member("refused")->elements().size()) +
                       " shapes of gemm_wgrad: CUDA: out of memory\n"),
            std::string::npos)
      << table;
}

TEST_F(ProfileOnGpu, AGpuThatBreaksDownLeavesASoundProfileOfWhatWasTimed) {
  const ProgramRun ran = profile("breaks down");
  EXPECT_EQ(ran.exit_code, 7) << ran.err;
  EXPECT_NE(ran.err.find("an illegal memory access was encountered; "), std::string::npos)
      << ran.err;
  EXPECT_EQ(run_program({STEPCAST_BINARY, "check", file()}).exit_code, 0);
  const ProgramRun again = profile();
  EXPECT_EQ(again.exit_code, 0) << again.err;
  EXPECT_GT(*document(again.out).member("kept")->as_number(), 0);
}

TEST_F(ProfileOnGpu, OverlapPrintsRatesAndWritesAStackThatIsSound) {
  const std::string stack = file();
  const ProgramRun ran = run({"--overlap", "--stack", "megatron-lm", "--channels", "16", "--rounds",
                              "2", "-o", stack, "--json"});
  ASSERT_EQ(ran.exit_code, 0) << ran.err;
  EXPECT_EQ(
      run({"--overlap", "--stack", "megatron-lm", "--channels", "16", "--rounds", "2", "-o", stack})
          .exit_code,
      0);
  // The simulated reduction takes 16 of 100 SMs, and 0.96 of 4 TB/s; 16 % of 108 SMs are 17.3.
  // A message takes 4 of 100.
  const JsonValue result = document(ran.out);
  EXPECT_NEAR(*result.member("collective_sms")->as_number(), 17.3, 0.5);
  EXPECT_NEAR(*result.member("collective_memory_share")->as_number(), 0.24, 0.01);
  EXPECT_NEAR(*result.member("p2p_sms")->as_number(), 4.3, 0.3);
  EXPECT_EQ(run_program({STEPCAST_BINARY, "check", stack}).exit_code, 0);
  const JsonValue written = *read_json_file(stack).root().member("costs");
  EXPECT_EQ(written.member("collective_sms")->as_number(),
            result.member("collective_sms")->as_number());
}

TEST_F(ProfileOnGpu, OverlapKeepsTheCostsOfEachGeneration) {
  ASSERT_EQ(run({"--overlap", "--stack", "llm-foundry", "--rounds", "2", "-o", file()}).exit_code,
            0);
  const Library library{STEPCAST_SOURCE_DIR};
  const StackProfile written = load_stack(file(), library, "hopper").profile;
  EXPECT_EQ(written.attention_efficiency,
            load_stack("llm-foundry", library, "hopper").profile.attention_efficiency);
  EXPECT_NEAR(written.collective_sms, 17.3, 0.5);
}

TEST_F(ProfileOnGpu, TheModelsOfAProfileFromAnotherSourceAreNotReplaced) {
  ASSERT_EQ(run({"--transfer-from", "h200", "--to", "A100-SXM-80GB", "-o", file()}).exit_code, 0);
  const std::string before = read_text_file(file(), 1 << 24);
  EXPECT_EQ(profile().exit_code, 3);
  EXPECT_EQ(read_text_file(file(), 1 << 24), before);
}

TEST_F(ProfileOnGpu, AMovedJobLosesItsTopologyAndReportsItsAttentionModel) {
  const ProgramRun ran = run({"--model", "gpt2", "--gpus", "1", "--set", "topology=h100",
                              "--power-limit", "600W", "--rounds", "2", "-o", file(), "--json"});
  EXPECT_EQ(ran.out.find("topology=h100"), std::string::npos) << ran.out;
  EXPECT_NE(ran.out.find("attention bf16, cuDNN"), std::string::npos) << ran.out << ran.err;
  EXPECT_TRUE(predicted_with(ran).member("expected_step_time_s")) << "An A100 draws at most 400 W.";
}

TEST_F(ProfileOnGpu, OverlapKeepsTheSoftwareAndTheTraitsOfEachGeneration) {
  const std::string own = R"({"like": "pytorch", "software": {"pure_bf16": true},
                             "on": {"hopper": {"traits": {"vocab_divisor": 7}}}})";
  ASSERT_EQ(run({"--overlap", "--stack", own, "--rounds", "2", "-o", file()}).exit_code, 0);
  const Stack written = load_stack(file(), Library{STEPCAST_SOURCE_DIR}, "hopper");
  EXPECT_TRUE(written.software.pure_bf16);
  EXPECT_EQ(written.traits.vocab_divisor, 7);
}

TEST_F(ProfileOnGpu, OptionsThatWouldChangeNothingAreRefused) {
  const std::vector<std::vector<std::string>> wrong = {
      {"--device", "cpu", "--gpu", "0"}, {"--device", "cpu", "--overlap"},
      {"--stack", "megatron-lm"},        {"--channels", "8"},
      {"--p2p-channels", "8"},           {"--overlap", "--for", kScenario},
      {"--overlap", "-o", file()},       {"--device", "gpu"}};
  for (const std::vector<std::string>& arguments : wrong) {
    EXPECT_EQ(run(arguments).exit_code, 2) << arguments.front();
    EXPECT_FALSE(left_something());
  }
}

}  // namespace
}  // namespace stepcast

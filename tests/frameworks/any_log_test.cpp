// Logs in the formats of many programs, with a planted step time of 2 s.
#include <gtest/gtest.h>

#include <algorithm>
#include <fstream>
#include <sstream>

#include "sim/apps/interop/importers/logs/log_measurement.h"
#include "sim/apps/interop/timings/step_reading.h"
#include "sim/apps/interop/timings/typed_figures.h"
#include "sim/base/file_io.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "tests/frameworks/measured_text.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

/// Returns the values of --measured-as that `measure` asks the user to choose from.
std::vector<std::string> offered_readings(const std::function<void()>& measure) {
  std::vector<std::string> offered;
  try {
    measure();
  } catch (const Error& error) {
    EXPECT_EQ(error.problems().at(0).code, "ambiguous_measurement") << error.what();
    for (const MessageField& field : error.problems().at(0).fields) offered.push_back(field.value);
  }
  return offered;
}

void check_log_sample(const std::string& sample) {
  std::map<std::string, std::string> expected = {{"seconds", "2"}, {"gib", "0"}};
  std::string head, pattern;
  for (const std::string& line : split_at(sample, "\n")) {
    if (line[0] == '@')
      expected[line.substr(1, line.find(' ') - 1)] = line.substr(line.find(' ') + 1);
    else if (line[0] == '^')
      head += line.substr(1) + '\n';
    else if (line[0] != '#')
      pattern += line + '\n';
  }
  if (pattern.empty()) return;
  SCOPED_TRACE(sample.substr(0, sample.find('\n')));
  const std::string text = head + expanded_reports(pattern);
  const bool accumulates = expected.contains("accumulates");
  const std::vector<std::string> asked = split_at(expected["asks"], " ");
  ASSERT_EQ(offered_readings([&] { measured_text(text, {}, accumulates); }), asked);
  const LogMeasurement measurement =
      measured_text(text, split_at(expected["as"], " "), accumulates);
  EXPECT_NEAR(measurement.figures.step_time.value(), std::stod(expected["seconds"]), 0.02)
      << measurement.times.reading << "; " << measurement.notes.at(0).text;
  EXPECT_EQ(warning_codes(measurement), expected["warns"]) << measurement.notes.back().text;
  EXPECT_NEAR(measurement.figures.peak_memory / Bytes(1 << 30), std::stod(expected["gib"]), 0.01);
}

const std::string kLogSamples = STEPCAST_SOURCE_DIR "/tests/frameworks/samples/";

TEST(AnyLog, EachSampleGivesItsStepTimeOrItsQuestion) {
  const std::string samples = read_text_file(kLogSamples + "step_lines.txt", 1 << 20);
  for (std::size_t at = 0, end = 0; end != std::string::npos; at = end + 2) {
    end = samples.find("\n\n", at);
    check_log_sample(samples.substr(at, end - at));
  }
}

TEST(AnyLog, PausesAndRestartsAreKeptButDoNotCount) {
  const auto steps = [](int first, int last, int lost) {
    return expanded_reports(printed("2026-03-01 $t(20,%d).250 step $n(10)/900 loss 3.1 time 2.00 "
                                    "data 0.25 consumed_tokens $n(40)\n",
                                    lost),
                            first, last);
  };
  const LogMeasurement measurement =
      measured_text(steps(1, 5, 0) + "Saving the model\n" + steps(6, 9, 45) + "val loss 3.0\n" +
                    steps(10, 12, 75) + steps(6, 15, 1000));
  const RunTimes& times = measurement.times;
  std::string kinds;
  for (const StepInterval& interval : times.intervals)
    kinds += ".WECR"[static_cast<int>(interval.kind)];
  ASSERT_EQ(kinds, "W....C...E..R.........");
  EXPECT_NEAR(times.intervals[5].untimed.value(), 45, 1e-3);
  EXPECT_EQ(times.intervals[12].last_step, 60);
  EXPECT_EQ(measurement.figures.steps, 90);
  EXPECT_EQ(times.total_steps, 900);
  EXPECT_EQ(times.last_date, 1772323200 + 1300.25);  // date -u -d 2026-03-01 +%s
  EXPECT_EQ(times.data_wait, Seconds(0.25));
  EXPECT_EQ(times.tokens_per_step, 4);
}

TEST(AnyLog, TheWaitForDataCoversTheSameStepsAsTheTimer) {
  std::string text;
  for (int step = 10; step <= 100; step += 10)
    text +=
        "step " + std::to_string(step) + " | loss 2.1 | interval time 20.0s | data_time 0.50s\n";
  EXPECT_NEAR(measured_text(text).times.data_wait.value_or(Seconds(0)).value(), 0.05, 1e-9);
}

TEST(AnyLog, StepsThatDoNotWaitForDataCountInTheMeanWait) {
  // After the first report, 2 of 20 steps wait for 1.5 s.
  std::string text;
  for (int i = 1; i <= 21; ++i)
    text +=
        printed("step %d loss 2.1 step_time 2.0s data_time %.3fs\n", 10 * i, i % 10 == 0 ? 1.5 : 0);
  EXPECT_NEAR(measured_text(text).times.data_wait.value_or(Seconds(0)).value(), 0.15, 1e-9);
}

TEST(AnyLog, TheUnloggedEndOfAnEpochIsNoStall) {
  // Each epoch has 290 steps of 2 s, and its last report is at step 200.
  for (const char* timer : {"", " step_time 2.00s"}) {
    const LogMeasurement measurement = measured_text(
        expanded_reports(printed("2026-03-01 $t(580,200) epoch $n(1) batch 100 loss 3.1%s\n"
                                 "2026-03-01 $t(580,400) epoch $n(1) batch 200 loss 3.1%s\n",
                                 timer, timer)));
    ASSERT_FALSE(measurement.times.intervals.empty());
    for (const StepInterval& interval : measurement.times.intervals)
      EXPECT_NEAR((interval.step_time + interval.untimed).value(), 2, 1e-9);
  }
}

TEST(AnyLog, ATypedUnitHasOneUnitOfTime) {
  for (const char* text : {"5 ups/min", "5 it/s/h", "5 ms/s"})
    EXPECT_THROW(typed_figures(text, {}, {}), Error) << text;
  for (const char* text : {"5 it/min", "1m 5s", "5 ms/step"})
    EXPECT_NO_THROW(typed_figures(text, {}, {})) << text;
}

TEST(AnyLog, ATypedMemoryIsThePeakOfOneGpu) {
  for (const char* text : {"400 GiB total", "300 GB/node", "54 GiB remaining"})
    EXPECT_THROW(typed_figures(text, {}, {}), Error) << text;
  EXPECT_EQ(typed_figures("54 GB/GPU", {}, {}).peaks.at(0).bytes, 54e9);
  const StatedReading of_throughput[] = {stated_reading("total")};
  EXPECT_EQ(typed_figures("54 GB", {}, of_throughput).peaks.at(0).bytes, 54e9);
}

TEST(AnyLog, TheLastRunCountsUnlessAnEarlierOneIsFarLonger) {
  for (const auto& [earlier_steps, seconds] : {std::pair(60, 3), {300, 2}}) {
    const LogMeasurement measurement =
        measured_text(expanded_reports("step $n(1) loss 3 step_time 2.00s\n", 1, earlier_steps) +
                      expanded_reports("step $n(1) loss 3 step_time 3.00s\n"));
    EXPECT_EQ(measurement.figures.step_time, Seconds(seconds));
    EXPECT_EQ(warning_codes(measurement), "several_runs");
    EXPECT_EQ(measurement.times.example_line, seconds == 2 ? 3 : 63);
  }
}

TEST(AnyLog, ASecondLevelOrADistantMeanIsReported) {
  const std::string start = expanded_reports("step $n(10) loss 3 step_time 2.00s\n");
  for (const std::string& end : {expanded_reports("step $n(10) loss 3 step_time 2.50s\n", 31, 45),
                                 expanded_reports("step $n(10) loss 3 step_time 20.0s\n", 31, 33)})
    EXPECT_EQ(warning_codes(measured_text(start + end)), "uneven_pace");
}

TEST(AnyLog, AnUnknownAccumulationIsReportedForACounterOfBatches) {
  const ScratchFolder folder;
  const TrainingLog log =
      read_training_log(folder.write("run.log", expanded_reports("$t(20) batch $n(10) loss 3\n")));
  EXPECT_EQ(read_steps(*log.times, log.file, {.may_accumulate = true}).warnings.at(0).code,
            "counter_may_count_microbatches");
}

TEST(AnyLog, StepsBeyondThePeakOfTheStatedPrecisionAreMicrobatches) {
  const ScratchFolder folder;
  const TrainingLog log =
      read_training_log(folder.write("run.log", expanded_reports("$t(20) step $n(10) loss 3\n")));
  // A count takes 2 s. The FLOPs of a step take 3 s, or 0.4 s with TF32.
  const TimedJob job{.flops = 3e12, .microbatches = 2, .peak_flops = 1e12, .least_seconds = 0.4};
  EXPECT_EQ(read_steps(*log.times, log.file, job).statistics.value_or(StepStatistics{}).median, 4);
}

TEST(AnyLog, ALongTableWithTheNewestStepFirstIsReadToItsEnd) {
  const Published figures =
      measured_text("step,loss,timestamp\n" +
                    expanded_reports("$n(-10,100010),3.1,$n(-20,1772323200.5)\n", 1, 10000))
          .figures;
  EXPECT_EQ(figures.steps, 99990);
  EXPECT_EQ(figures.step_time, Seconds(2));
}

TEST(AnyLog, TheWorldSizeOfGptNeoxIsNotTheNumberOfGpus) {
  const ScratchFolder folder;
  const std::string line = "using world size: 2 and model-parallel size: 1\n";
  EXPECT_EQ(read_training_log(folder.write("a.log", line)).stated(RunFact::kGpus), 2);
  EXPECT_EQ(read_training_log(folder.write("b.log", "NeoXArgs " + line)).stated(RunFact::kGpus), 0);
}

TEST(AnyLog, ArgumentsAfterTheBarStartNoRun) {
  const std::string bar = expanded_reports(" 1%|# | $n(1)/900 [$t(2)<09:00,  2.00s/it]\n");
  EXPECT_EQ(measured_text(bar + "{'loss': 3.1, 'epoch': 0.1}\nTrainingArguments(\n_n_gpu=1,\n)\n")
                .figures.step_time,
            Seconds(2));
}

TEST(AnyLog, TheTailOfABarIsNoJumpOfItsCounter) {
  // With tqdm's smoothing of 0.3, a change of 0.01 s in the speed is one of 0.033 s in a step.
  const Published figures =
      measured_text(
          expanded_reports(
              " 50%|# | $n(2,9000)/20000 [$t(4.6,20700)<7:00:00,  2.30s/it, loss=3.1]\n"
              " 50%|# | $n(2,9001)/20000 [$t(4.6,20702.3)<7:00:00,  2.31s/it, loss=3.1]\n",
              1, 12))
          .figures;
  EXPECT_NEAR(figures.step_time_p10.value(), 2.305, 0.035);
  EXPECT_NEAR(figures.step_time_p90.value(), 2.305, 0.035);
}

TEST(AnyLog, ASlowFirstStepDoesNotLingerInTheMeanSpeedOfABar) {
  // Lightning shows the mean since the start of the epoch. Only the first step takes 148 s more.
  std::string text;
  for (int epoch = 0; epoch < 3; ++epoch)
    for (int step = 1; step <= 100; ++step) {
      const int elapsed = 2 * step + (epoch == 0 ? 148 : 0);
      text += printed("Epoch %d: %d%%|# | %d/100 [%02d:%02d<01:00, %.2fs/it, loss=3.1]\n", epoch,
                      step, step, elapsed / 60, elapsed % 60, 1.0 * elapsed / step);
    }
  const RunTimes times = measured_text(text).times;
  ASSERT_FALSE(times.intervals.empty());
  for (const StepInterval& interval : times.intervals)
    if (interval.kind == StepInterval::Kind::kTraining) {
      EXPECT_NEAR(interval.step_time.value(), 2, 0.02) << interval.last_step;
    }
}

TEST(AnyLog, AJsonArrayOnOneLineIsReadToItsEnd) {
  const std::string object =
      R"({"step": $n(10), "step_time": 2.01, "note": ")" + std::string(5000, '.') + "\"}, ";
  EXPECT_EQ(measured_text('[' + expanded_reports(object, 1, 500) + "{}]").figures.steps, 4990);
}

TEST(AnyLog, WholeSecondsTimeShorterSteps) {
  const Published figures =
      measured_text(expanded_reports("$t(1.3,86200) step $n(1) loss 3\n", 1, 400)).figures;
  EXPECT_NEAR(figures.step_time_p10.value(), 1.3, 0.025);
  EXPECT_NEAR(figures.step_time_p90.value(), 1.3, 0.025);
}

TEST(AnyLog, TheRoundingOfAShortClockContradictsNoTimer) {
  // The last seven steps take 10.36 s, for which the time stamps show 11 s.
  EXPECT_EQ(warning_codes(measured_text(
                expanded_reports("$t(1.48,0.5) step $n(1) loss 3 step_time 1.48s\n", 1, 14))),
            "");
}

TEST(AnyLog, WithoutTimesItSaysWhatItHas) {
  const LogMeasurement measurement = measured_text(expanded_reports("step $n(1) loss 3\n"));
  EXPECT_EQ(measurement.figures.source, "");
  EXPECT_NE(measurement.notes.at(0).text.find(R"(30 records with "step", "loss")"),
            std::string::npos);
}

TEST(AnyLog, AChangeOfTheUtcOffsetIsNoStall) {
  const RunTimes times =
      measured_text(expanded_reports("2026-03-01T$t(20)+01:00 step $n(10) loss 3\n") +
                    expanded_reports("2026-03-01T$t(20,3600)+02:00 step $n(10) loss 3\n", 31, 40))
          .times;
  for (const StepInterval& interval : times.intervals) EXPECT_EQ(interval.step_time, Seconds(2));
  EXPECT_EQ(times.last_date, 1772323200 + 3600 + 800);
}

// samples/write_events.py wrote the event files with the tensorboard package.
TEST(AnyLog, EventFilesHaveSimpleValuesOrTensors) {
  const std::vector<std::string> files = {kLogSamples + "resumed.tfevents",
                                          kLogSamples + "started.tfevents"};
  for (const std::string& file : files)
    EXPECT_EQ(measurement_of(read_training_log(file), timed_scenario()).times.reading,
              R"("perf/step_time" as milliseconds per step)");
  const LogMeasurement both = measurement_of(read_event_files(files), timed_scenario());
  EXPECT_EQ(both.figures.step_time, Seconds(2));
  EXPECT_EQ(both.times.intervals.at(8).kind, StepInterval::Kind::kRestart);
  std::ostringstream stream;
  stream << std::ifstream(files[0], std::ios::binary).rdbuf();
  std::string bytes = stream.str();
  EXPECT_EQ(measured_text(bytes.substr(0, bytes.size() - 9)).figures.step_time, Seconds(2));
  bytes[bytes.size() - 9] ^= 1;
  EXPECT_EQ(warning_codes(measured_text(bytes)), "unread_part_of_log");
}

TEST(AnyLog, ANanWithAChineseTagInAnEventFilePutsTheRunInDoubt) {
  const TrainingLog log = read_training_log(kLogSamples + "diverged.tfevents");
  EXPECT_TRUE(measurement_of(log, timed_scenario()).times.is_failure_in_doubt);
}

TEST(TypedMeasurement, EveryUnitGivesTheStepTime) {
  // A token takes 6 x 7.505e9 + 6 x 32 x 4,096^2 = 48.25 GFLOP, so 8,192 per second are 395
  // TFLOP/s, or 40 % of 989. As a rate per GPU, 65,536 tokens/s would exceed that peak.
  for (const char* text : {"2s",
                           "2000 ms/step",
                           "0m2s",
                           "0:02",
                           ".5it/s",
                           "2 s/it",
                           "30 steps/min",
                           "65.5k tokens/s total",
                           "0.0655M tokens/s",
                           "0.0655 M tok/s total",
                           "8,192 tok/s/GPU",
                           "8192 tokens per second per GPU",
                           "65536 tokens/s/node",
                           "65536 tok/s",
                           "16 samples/s",
                           "2 images/s/GPU",
                           "5.66B tokens/day",
                           "395 TFLOP/s/GPU",
                           "40% MFU",
                           "54GiB, 2s",
                           "MFU 40%",
                           "mfu=0.4 fraction",
                           "~2s",
                           "2s 54GB",
                           "54 GiB reserved 0m 2s"}) {
    EXPECT_TRUE(is_typed_measurement(text)) << text;
    EXPECT_NEAR(typed_measurement(text, timed_scenario()).figures.step_time.value(), 2, 0.01)
        << text;
  }
  for (const char* file :
       {"12345.out", "2026-03-01", "7b_run", "8b/logs", "8/", "./2s", "oom.log", "run"})
    EXPECT_FALSE(is_typed_measurement(file)) << file;
}

TEST(TypedMeasurement, AColonBeforeHoursSeparatesMinutes) {
  for (const char* text : {"0:02 h", "0:02:00 h", "2:00 min"})
    EXPECT_EQ(typed_measurement(text, timed_scenario()).figures.step_time, Seconds(120)) << text;
}

TEST(TitanLogConfig, MayHoldAnInfiniteLimit) {
  const ScratchFolder folder;
  for (const std::string text :
       {"args: {'max_norm': inf}\n", "configs: {\n  \"max_norm\": Infinity\n}\n"}) {
    const auto log =
        read_training_log(folder.write("run.log", "[titan] INFO - Running with " + text));
    EXPECT_TRUE(parse_json(log.torchtitan_config, "config").root().member("max_norm")->is_null());
  }
}

// A step has 131,072 tokens on 8 GPUs, so each line describes steps of 2 s.
TEST(FieldNames, StatisticsFactorsAndPartsAreRecognized) {
  for (const std::string fields :
       {"step_time_p75 2.4s | avg_step_time 2.0s", "step_time_p99 2.4s | step_time_p50 2.0s",
        "best_step_time 1.8s | avg_step_time 2.0s", "step_time_maximum 2.4s | avg_step_time 2.0s",
        "step_time_p95th 2.4s | avg_step_time 2.0s", "P100 step_time 2.0s",
        "acc 0.5 (best) step_time 2.0s", "million_tokens_per_sec 0.065536",
        "tokens/s (thousand) 65.536", "step_time 2.0s | peak_activation_mem 30GB"}) {
    const auto figures =
        measured_text(expanded_reports("step $n(1) loss 3 | " + fields + "\n")).figures;
    EXPECT_NEAR(figures.step_time.value(), 2, 1e-6) << fields;
    EXPECT_EQ(figures.peak_memory, Bytes(0)) << fields;
  }
  EXPECT_EQ(
      measured_text(expanded_reports("step $n(1) loss 3 | tokens/s/dev 8192\n"), {"tokens/s/GPU"})
          .figures.step_time,
      Seconds(2));
}

TEST(TypedMeasurement, AThroughputKeepsWhatItCounts) {
  using enum RunTimes::Throughput;
  for (const auto& [text, kind] : {std::pair("16 samples/s", kSamples), {"65536 tok/s", kTokens}}) {
    EXPECT_EQ(typed_measurement(text, timed_scenario()).times.throughput, kind);
    EXPECT_EQ(
        measured_text(expanded_reports(printed("step $n(1) loss 3 | %s\n", text))).times.throughput,
        kind);
  }
}

TEST(TypedMeasurement, MemoryHasItsKind) {
  const auto figures = [](const char* text) {
    return typed_measurement(text, timed_scenario()).figures;
  };
  EXPECT_EQ(figures("54GiB").memory_kind, MemoryKind::kUnstated);
  EXPECT_EQ(figures("54 GB nvidia-smi").memory_kind, MemoryKind::kDevice);
  EXPECT_EQ(figures("60 GB reserved,54 GB allocated").peak_memory, Bytes(54'000'000'000));
  EXPECT_EQ(figures("60 GB reserved,54 GB allocated").reserved_memory, Bytes(60'000'000'000));
  EXPECT_TRUE(figures("OOM").out_of_memory);
  for (const char* text : {"0s", "-2s", "6,42s", "2 parsecs", "2s,3s", "1e999s", "3 h total", "54G",
                           "400 TFLOP/step", "9 PFLOP/min"})
    EXPECT_THROW(figures(text), Error) << text;
}

TEST(TypedMeasurement, EachOfferedReadingSettlesTheQuestion) {
  for (const char* text : {"2", "8192 tokens/s"}) {
    std::vector<double> seconds;
    for (const std::string& reading :
         offered_readings([&] { typed_measurement(text, timed_scenario()); }))
      seconds.push_back(
          typed_measurement(text, timed_scenario(), {&reading, 1}).figures.step_time.value());
    for (const double time : {2, 16}) EXPECT_GT(std::ranges::count(seconds, time), 0) << text;
  }
}

TEST(AnyLog, APauseCountsTheDaysOfADateInAnyOrder) {
  // Reports are 20 s apart. Those after the 15th have the second date, and the same time of day.
  const auto paused_days = [](const std::string& before, const std::string& after) {
    const std::string line = " $t(20) step $n(10) loss 2.1 2.001 s/step\n";
    const LogMeasurement log =
        measured_text(expanded_reports(before + line, 1, 15) + expanded_reports(after + line, 16));
    double seconds = 0;
    for (const StepInterval& interval : log.times.intervals) seconds += interval.untimed.value();
    return std::lround(seconds / 86400);
  };
  EXPECT_EQ(paused_days("2026-03-01", "2026-03-03"), 2);
  EXPECT_EQ(paused_days("03/01/2026", "03/01/2026"), 0);
  EXPECT_EQ(paused_days("03/01/2026", "03/03/2026"), 2);
  EXPECT_EQ(paused_days("01.03.2026", "03.03.2026"), 2);
  EXPECT_EQ(paused_days("26-03-01", "26-03-03"), 2);
  EXPECT_EQ(paused_days("31/03/26", "01/04/26"), 1);
  EXPECT_EQ(paused_days("12/31/2026", "01/02/2027"), 2);
  EXPECT_EQ(paused_days("12/31", "01/02"), 2);
  EXPECT_EQ(paused_days("02/28", "03/01"), 1);
  EXPECT_EQ(paused_days("02/29", "03/01"), 1);
  EXPECT_EQ(paused_days("Mar 30", "Apr 2"), 3);
}

TEST(AnyLog, TheUnitOfOneRateDoesNotNameTheNext) {
  const LogMeasurement measurement = measured_text(expanded_reports(
      "Batch [$n(10)] Speed: 16.00 samples/sec 65536.0 tokens/sec 0.50 updates/sec loss=3.1\n"));
  EXPECT_NEAR(measurement.figures.step_time.value(), 2, 1e-6);
  EXPECT_TRUE(measurement.times.reading.starts_with("\"updates/sec\""))
      << measurement.times.reading;
}

TEST(AnyLog, EspnetTimesOptimizerStepsButCountsMicrobatches) {
  // The 40 microbatches between two reports are 10 steps, and take 20 s.
  const LogMeasurement measurement = measured_text(
      expanded_reports("2026-03-01 $t(20),315 INFO: 1epoch:train:$n(40,-39)-$n(40)batch: "
                       "iter_time=0.006, forward_time=0.2, loss=50.8, train_time=2.003\n"),
      {}, /*accumulates=*/true);
  EXPECT_NEAR(measurement.figures.step_time.value(), 2.003, 1e-6);
  EXPECT_EQ(warning_codes(measurement), "counter_is_not_steps");
}

TEST(AnyLog, ABarMayRoundItsCountOfTokens) {
  std::string text;
  for (int step = 1; step <= 100; ++step)
    text += printed("Training: %d%%|#| %.3gM/13.1M [%02d:%02d<00:01, 65.5ktok/s, loss=3.1]\n", step,
                    step * 0.131072, step / 30, 2 * step % 60);
  const LogMeasurement measurement = measured_text(text);
  EXPECT_NEAR(measurement.figures.step_time.value(), 2, 0.02);
  EXPECT_EQ(warning_codes(measurement), "counter_is_not_steps");
}

TEST(AnyLog, ABarWithTheUnitEpCountsEpochs) {
  const std::string bar =
      expanded_reports("Training: 50%|#| $n(1)/30 [$t(200)<10:00, 200.00s/ep, loss=3.1]\n");
  EXPECT_EQ(measured_text(expanded_reports("step $n(1) loss 3.1 step_time 2.0s\n") + bar)
                .figures.step_time,
            Seconds(2));
  EXPECT_EQ(measured_text(bar).figures.step_time, Seconds(0));
}

TEST(AnyLog, AClockMayStartAtAnyValue) {
  const auto seconds = [](const std::string& line) {
    return measured_text(expanded_reports(line + '\n')).figures.step_time.value();
  };
  EXPECT_NEAR(seconds("step $n(10) loss 3.1 time $n(20,2000.125)s"), 2, 1e-6);
  // A timer that rises by a millisecond in each step is no clock.
  EXPECT_NEAR(seconds("step $n(1) loss 3.1 time $n(1,1980.5)ms"), 2, 0.01);
}

TEST(AnyLog, TheSumsOfTheAllocatorAreNoPeaks) {
  const LogMeasurement measurement = measured_text(expanded_reports(
      R"({"step": $n(1), "loss": 3.1, "step_time": 2.01, "reserved_bytes.all.peak": 64424509440, )"
      R"("reserved_bytes.all.allocated": 75161927680, "reserved_bytes.all.freed": 69793218560})"
      "\n"));
  EXPECT_EQ(measurement.figures.peak_memory, Bytes(64424509440));
}

}  // namespace
}  // namespace stepcast

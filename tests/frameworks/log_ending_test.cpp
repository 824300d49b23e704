// Logs of runs that have failed, or may have, and healthy logs that resemble them.
#include <gtest/gtest.h>

#include <algorithm>
#include <tuple>
#include <utility>

#include "sim/apps/interop/timings/log_text.h"
#include "tests/frameworks/measured_text.h"

namespace stepcast {
namespace {

TEST(LogEnding, OnlyAnErrorWithoutARecoveryIsReported) {
  const std::string line = "step $n(1) loss 3 step_time 2.00s\n", steps = expanded_reports(line),
                    trace = "Traceback (most recent call last):\n",
                    oom = trace + "CUDA out of memory.\n";
  EXPECT_EQ(warning_codes(measured_text(steps + trace)), "log_ends_in_error");
  for (const std::string& text :
       {oom, steps + oom + trace, steps + oom + expanded_reports(line, 31, 32)})
    EXPECT_EQ(warning_codes(measured_text(text)), "log_ends_out_of_memory");
  for (const std::string& end :
       {trace + "KeyboardInterrupt\n" + trace, "Exception ignored in: f\n" + trace})
    EXPECT_EQ(warning_codes(measured_text(steps + end)), "") << end;
}

/// Returns the reports `first` to `last` of `format`, with `value` in place of its "@".
std::string reports_with(std::string format, const std::string& value, int first, int last) {
  return expanded_reports(format.replace(format.find('@'), 1, value) + '\n', first, last);
}

TEST(FieldHealth, ValuesDecideInEveryFormatWhateverTheirName) {
  for (const auto& [header, format] :
       {std::pair("", "step $n(1)/30 | mse @ | 2000 ms/step"),
        {"", "step $n(1) objective @ lr 0.001 step_time 2.0s"},
        {"", "step=$n(1) step_time=2.0s loss=3.1 grad_norm=@"},
        {"", "step:$n(1)/30 loss:3.1 val_loss:@ step_time:2.0s"},
        {"", "step $n(1) step_time 2.0s loss 3.1 (@)"},
        {"", "step $n(1) step_time 2.0s loss: tensor(@, device='cuda:0')"},
        {"", "step $n(1) step_time 2.0s\nreward is @"},
        {"", "step $n(1) step_time 2.0s 误差：@，学习率：0.1"},
        {"", " $n(1): @, 3.2 avg loss, 0.001000 rate, 2.000000 seconds, $n(32) images"},
        {"", "Training: 10%|# | $n(1)/30 [$t(2)<09:00,  2.00s/it, elbo=@]"},
        {"", R"({"step": $n(1), "mse": @, "step_time_s": 2.0})"},
        {"step,mse,step_time_s\n", "$n(1),@,2.0"},
        {"| step | mse | step_time_s |\n", "| $n(1) | @ | 2.0 |"}})
    for (const char* bad : {"nan", "-inf", "NaN", "Infinity"}) {
      SCOPED_TRACE(std::string(format) + " with " + bad);
      const auto codes = [&, head = std::string(header), line = format](int first, int last) {
        const LogMeasurement read = measured_text(head + reports_with(line, "-3.1", 1, first - 1) +
                                                  reports_with(line, bad, first, last) +
                                                  reports_with(line, "-3.1", last + 1, 30));
        EXPECT_EQ(read.figures.step_time, Seconds(2));
        EXPECT_EQ(read.times.intervals.back().last_step, 30);
        return warning_codes(read);
      };
      EXPECT_EQ(codes(31, 30), "");
      EXPECT_EQ(codes(29, 30), "loss_not_finite");
      EXPECT_EQ(codes(30, 30), "loss_missing");
      EXPECT_EQ(codes(1, 30), "loss_missing");
      EXPECT_EQ(codes(15, 16), "recovered_value");
      EXPECT_EQ(codes(1, 4), "");
    }
}

TEST(FieldHealth, TheMessageNamesTheFieldWhichTheUserCanReplace) {
  const std::string line = "step $n(1) step_time 2.0s mse 3.1 auc @",
                    log = reports_with(line, "0.9", 1, 20) + reports_with(line, "nan", 21, 30);
  const Note warning = measured_text(log).notes.back();
  EXPECT_EQ(warning.fields, (MessageFields{{"line", "21"}, {"field", "auc"}}));
  EXPECT_TRUE(text_after(warning.text, "--measured-as loss=FIELD")) << warning.text;
  EXPECT_EQ(warning_codes(measured_text(log, {"loss=mse"})), "");
  EXPECT_EQ(warning_codes(measured_text(log, {"loss=AUC"})), "loss_not_finite");
  EXPECT_EQ(warning_codes(measured_text(log, {"loss=mistyped"})), "loss_missing");
}

TEST(FieldHealth, PlaceholdersSettingsAndNamesAreNoFailure) {
  const std::string line = "step $n(1) step_time 2.0s loss 3.1",
                    steps = expanded_reports(line + '\n');
  for (const std::string& log :
       {steps + "best so far: accuracy: 0.0, train_loss: inf, epoch: 0\n",
        steps + "class 3 loss: nan\nclass 4 loss: 0.9\nOverall loss: 0.9\n",
        expanded_reports("max_norm: inf\n", 1, 8) + steps,
        expanded_reports(line + "\n  \"rope_scaling\": null,\n"),
        expanded_reports(line + " | number of nan iterations: 0 | nan steps: 0 | found_inf 0\n"),
        expanded_reports(line + " timer-inf 0.1 file runs/nan/a.pt has NaN: False val None\n"),
        expanded_reports(line +
                         "\nstep $n(1): grad norm is inf, skipping\nFound NaN in a batch.\n"),
        expanded_reports("[12:00 INF] " + line + '\n'),
        expanded_reports(R"({"step": $n(1), "loss": 3.1, "step_time": 2.01, "error": null})"
                         "\n")})
    EXPECT_EQ(warning_codes(measured_text(log)), "") << log.substr(0, 200);
}

TEST(FieldHealth, AScriptMayStopAtItsFirstNan) {
  const std::string line = "step $n(1) step_time 2.0s mse 3.1\n";
  for (const char* last : {"MSE is nan, stopping training\n", "mse is inf\n"}) {
    EXPECT_EQ(warning_codes(measured_text(expanded_reports(line) + last)), "loss_missing") << last;
    EXPECT_EQ(warning_codes(measured_text(expanded_reports(line, 1, 15) + last +
                                          expanded_reports(line, 16, 30))),
              "")
        << last;
  }
}

TEST(FieldHealth, AFieldOfSomeStepsFailsOnlyAfterItsLongestGap) {
  const std::string line = R"({"step": $n(1), "step_time_s": 2.0, "loss": 3.1, "f1": @})";
  for (const char* gap : {"null", "NaN"}) {
    std::string log;
    for (int step = 1; step < 30; ++step)
      log += reports_with(line, step % 10 ? gap : "0.5", step, step);
    EXPECT_EQ(warning_codes(measured_text(log)), "") << gap;
    EXPECT_EQ(warning_codes(measured_text(log + reports_with(line, gap, 30, 30))),
              "loss_not_finite");
  }
}

TEST(FieldHealth, NoOtherRankSummaryOrOrderHidesADivergence) {
  const std::string line = "step $n(1) step_time 2.0s loss @";
  const std::string ranks = "[rank1]:" + line + "\n[rank0]:step $n(1) step_time 2.0s loss 3.1";
  std::string newest_first = "step,mse,step_time_s\n";
  for (int step = 30; step > 0; --step)
    newest_first += reports_with("$n(1),@,2.0", step > 20 ? "nan" : "3.1", step, step);
  for (const std::string& log :
       {reports_with(ranks, "3.1", 1, 20) + reports_with(ranks, "nan", 21, 30),
        reports_with(line, "3.1", 1, 20) + reports_with(line, "nan", 21, 30) + "best: loss 3.1\n",
        reports_with(line + " on this batch", "3.1", 1, 20) +
            reports_with(line + " on this batch", "nan", 21, 30),
        newest_first})
    EXPECT_EQ(warning_codes(measured_text(log)), "loss_not_finite") << log.substr(0, 200);
}

TEST(FieldHealth, ANanOfAnyRankCountsForItsStepWhateverTheLabelAndTheOrder) {
  const std::string good = "rank 0 step $n(1) step_time 2.0s loss 3.1",
                    bad = "rank 1 step $n(1) step_time 2.0s loss @";
  for (const std::string& ranks : {good + '\n' + bad, bad + '\n' + good}) {
    const std::string start =
        reports_with(ranks, "3.1", 1, 20) + reports_with(ranks, "nan", 21, 25);
    EXPECT_EQ(warning_codes(measured_text(start)), "loss_not_finite");
    EXPECT_EQ(warning_codes(measured_text(start + reports_with(ranks, "3.1", 26, 30))),
              "recovered_value");
  }
}

TEST(FieldHealth, TheLastStepOfEachEpochIsAnotherStep) {
  const std::string line = "Epoch $n(1)/30\n215/215 - 430s 2s/step - loss: 3.1 - f1: @";
  const std::string log = reports_with(line, "nan", 1, 2) + reports_with(line, "0.5", 3, 30);
  EXPECT_EQ(measured_text(log).times.failure, "");
}

TEST(FieldHealth, AColumnThatEndsEmptyIsInDoubtUnlessItWasSparse) {
  for (const auto& [period, last, codes] :
       {std::tuple(1, 20, "loss_missing"), {1, 30, ""}, {8, 30, ""}, {1, 1, ""}, {1, 0, ""}}) {
    std::string table = "step,mse,step_time_s\n";
    for (int step = 1; step <= 30; ++step)
      table +=
          reports_with("$n(1),@,2.0", step % period == 0 && step <= last ? "3.1" : "", step, step);
    EXPECT_EQ(warning_codes(measured_text(table)), codes) << period << ' ' << last;
  }
}

TEST(FieldHealth, MessagesQuoteOnlyTheWordsThatNameAField) {
  for (const auto& [label, shown] : {std::pair("| grad norm:", "grad norm"),
                                     {"token: abc loss", "... loss"},
                                     {"password hunter2 mse", "... mse"},
                                     {"Authorization: Bearer abc train loss", "... train loss"}}) {
    const std::string line = std::string("step $n(1) step_time 2.0s | ") + label + " @";
    const std::string text = measured_text(reports_with(line, "nan", 1, 30)).notes.back().text;
    EXPECT_EQ(text.substr(0, text.find(" is not finite")), '"' + std::string(shown) + '"');
  }
  const std::string log = expanded_reports("step $n(1) loss 3.1 | token: abc step_time 2.0s\n");
  EXPECT_EQ(measured_text(log).times.reading, "\"... step_time\" as seconds per step");
  for (const char* reading : {"abc_step_time=s/step", "field_step_time=s/step"})
    EXPECT_EQ(warning_codes(measured_text(log, {reading})), "") << reading;
}

TEST(FieldHealth, MegatronCountsItsNanSteps) {
  const std::string line =
      " iteration $n(1)/ 30 | elapsed time per iteration (ms): 2000.0 | number of nan iterations: "
      "@ |";
  const std::string start = reports_with(line, "0", 1, 20);
  EXPECT_EQ(warning_codes(measured_text(start + reports_with(line, "0", 21, 30))), "");
  EXPECT_EQ(warning_codes(measured_text(start + reports_with(line, "1", 21, 30))),
            "loss_not_finite");
}

TEST(LogEnding, ALogIsComparedWithAnyTotalThatItStates) {
  const std::string rest = " loss 3.1 step_time 2.0s\n";
  for (const auto& [log, end] :
       {std::pair(expanded_reports("step $n(10,-10)/300" + rest), ""),
        {expanded_reports("step $n(10)/320" + rest), "stops at step 300 of 320"},
        {"total steps: 300\n" + expanded_reports("step $n(10)" + rest), ""},
        {"total_warmup_steps: 500\n" + expanded_reports("step $n(10)" + rest), ""},
        {"total steps: 500\n" + expanded_reports("step $n(10)" + rest), "stops at step 300 of 500"},
        {expanded_reports("step $n(1,-1)/30" + rest), ""},
        {expanded_reports("step $n(1)/31" + rest), "stops at step 30 of 31"},
        {expanded_reports("step $n(1)/30" + rest) + expanded_reports("step $n(1)/30" + rest, 1, 12),
         "stops at step 12 of 30"},
        {"max_steps: 30\nschedule_total_steps: 900\n" + expanded_reports("step $n(1)" + rest), ""},
        {"logging_steps=1, max_train_steps=90\n" + expanded_reports("step $n(1)" + rest),
         "stops at step 30 of 90"},
        {expanded_reports("iter $n(1) total_steps $n(2048)" + rest), ""},
        {expanded_reports("epoch $e(1)/3 step $b(1)/10" + rest), ""},
        {expanded_reports("epoch $e(1,1)/4 step $b(1)/10" + rest), "stops in epoch 3 of 4"},
        {expanded_reports("epoch $e(1,1)/3 step $b(1)/10" + rest, 1, 25),
         "stops at step 5 of 10 in its last epoch"}})
    EXPECT_EQ(measured_text(log).times.early_end, end) << log.substr(0, 60);
}

TEST(LogEnding, TheWorstEndingOfTwoFilesCounts) {
  const ScratchFolder folder;
  const auto read = [&](const std::string& ending) {
    return read_training_log(
        folder.write("run.log", expanded_reports("step $n(1) loss 3.1 step_time 2.0s\n") + ending));
  };
  const std::vector<std::pair<TrainingLog, std::string>> logs = {
      {read(expanded_reports("step $n(1,30) loss null step_time 2.0s\n")), "loss_not_finite"},
      {read("RuntimeError: bad shape\n"), "log_ends_in_error"},
      {read("CUDA out of memory.\n"), "log_ends_out_of_memory"}};
  for (std::size_t a = 0; a < logs.size(); ++a)
    for (std::size_t b = 0; b < logs.size(); ++b)
      EXPECT_EQ(warning_codes(
                    measurement_of(completed_log(logs[a].first, logs[b].first), timed_scenario())),
                logs[std::max(a, b)].second);
}

}  // namespace
}  // namespace stepcast

// Logs of runs that have failed, or may have, and healthy logs that resemble them.
#include <gtest/gtest.h>

#include <algorithm>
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

TEST(LogEnding, DarknetNamesItsLossAfterTheValue) {
  // A healthy run prints NaN for the statistics of a layer without objects.
  const auto steps = [](const std::string& losses, int first, int last) {
    return expanded_reports("Region 82 Avg IOU: -nan, Class: -nan, count: 0\n $n(1): " + losses +
                                ", 0.001000 rate, 2.000000 seconds, $n(32) images\n",
                            first, last);
  };
  const std::string healthy = steps("3.1, 3.2 avg loss", 1, 20);
  EXPECT_EQ(warning_codes(measured_text(healthy)), "");
  for (const char* losses : {"-nan, -nan avg loss", "nan, nan avg"})
    EXPECT_EQ(warning_codes(measured_text(healthy + steps(losses, 21, 30))), "loss_not_finite");
}

TEST(LogEnding, ALossThatStaysNullOrAPerplexityThatStaysNanPutsTheRunInDoubt) {
  for (const auto& [format, missing] :
       {std::pair(R"({"step": $n(1), "loss": @, "step_time": 2.01})", "null"),
        {R"({"step": $n(1), "loss": @, "loss_scale": 1024, "step_time": 2.01})", "null"},
        {"Step $n(1)/1000; acc: 0.0; ppl: @; step_time 2.01s", "nan"},
        {"step $n(1) ppl @ s/it 2.01", "nan"},
        {"step $n(1) ppl @ 2.01s/it", "nan"},
        {R"({"step": $n(1), "loss": @, "time": 2.01, "found_inf": 0, "nan_count": 0})", "null"},
        {"step $n(1) step_time=2.01s ppl=@ lr=0.001", "nan gnorm=inf"},
        {R"({"step": $n(1), "loss": @, "step_time": 2.01})", R"(null, "skipped_steps": 1)"},
        {R"({"step": $n(1), "loss": @, "steps_per_sec": 0.5})", R"(null, "skipped_steps": 1)"},
        {R"({"step": $n(1), "loss": @, "time": 2.01})", R"(null, "found_inf": 1)"},
        {R"({"step": $n(1), "loss": @, "time": 2.01})", R"(null, "nan_count": 1)"},
        {R"({"step": $n(1), "loss": @, "time": 2.01})", R"(null, "isnan": 1)"},
        {R"({"step": $n(1), "loss": @, "best_loss": 3.0, "time": 2.01})", "null"},
        {R"({"step": $n(1), "loss": @, "nan_loss": 1, "time": 2.01})", "null"},
        {R"({"step": $n(1), "loss": @, "eval_loss": null, "time": 2.01})", "null"},
        {"step $n(1) loss @ aux_loss 0.01 step_time 2.01s", "null"},
        {R"({"step": $n(1), "box_loss": 0.1, "train/loss": @, "time": 2.01})", "null"},
        {"step: $n(1) lm loss: @ aux loss: 0.01 step_time: 2.01s", "null"},
        {"step $n(1) ppl @ loss_weight 1.0 loss_tokens 4096 step_time 2.01s", "nan"},
        {"step $n(1) loss @ avg_loss 3.0 step_time 2.01s", "null"},
        {"step $n(1) step_time 2.01s data_time null loss @", "null"},
        {"step $n(1) step_time 2.01s clipped False loss @", "null"},
        {"step=$n(1) step_time=2.01s grad_norm=null loss=@ aux_loss=0.01", "null"},
        {R"({"loss": @, "step_time": 2.01})", "null"},
        {"step $n(1) ppl @ step_time 2.01s", "inf"},
        {"step $n(1) step_time 2.01s train_ppl @ lr 0.001", "-nan"}}) {
    const auto steps = [line = std::string(format) + '\n'](const char* value, int first, int last) {
      return expanded_reports(std::string(line).replace(line.find('@'), 1, value), first, last);
    };
    SCOPED_TRACE(format);
    const std::string start = steps("3.1", 1, 20);
    const LogMeasurement failed = measured_text(start + steps(missing, 21, 30));
    ASSERT_EQ(warning_codes(failed), "loss_missing");
    EXPECT_TRUE(failed.times.is_failure_in_doubt);
    EXPECT_TRUE(text_after(failed.notes.back().text, "(line 21)")) << failed.notes.back().text;
    EXPECT_TRUE(text_after(measured_text(steps(missing, 1, 30)).times.failure, "(line 1)"));
    // A gap before the first loss does not show that the loss is logged only now and then.
    EXPECT_EQ(warning_codes(measured_text(steps(missing, 1, 5) + steps("3.1", 6, 30) +
                                          steps(missing, 31, 35))),
              "loss_missing");
    // The loss returns, or is logged only in every tenth step.
    EXPECT_EQ(warning_codes(measured_text(start + steps(missing, 21, 29) + steps("3.1", 30, 30))),
              "");
    std::string sparse;
    for (int step = 1; step < 60; ++step)
      sparse += steps(step % 10 == 1 ? "3.1" : missing, step, step);
    EXPECT_EQ(warning_codes(measured_text(sparse)), "");
  }
}

TEST(LogEnding, OtherLinesDoNotHideAMissingLoss) {
  const std::string start = expanded_reports("step $n(1) loss 3.1 step_time 2.0s\n");
  const auto nulls = [](int first) {
    return expanded_reports("step $n(1) loss null step_time 2.0s\n", first, first + 5);
  };
  EXPECT_EQ(warning_codes(measured_text(start + nulls(31) + "step 36 val_ppl nan loss 3.3\n")),
            "loss_missing");
  EXPECT_EQ(warning_codes(measured_text(start + nulls(21))), "loss_missing");
  // The steps come to repeat the latest evaluation, or each follows a line with another term.
  for (const std::string format : {"step $n(1) step_time 2.0s val_loss 3.3 loss ",
                                   "step $n(1) aux_loss 0.01\nstep $n(1) step_time 2.0s loss "}) {
    const std::string healthy = start + expanded_reports(format + "3.1\n", 31, 40);
    EXPECT_FALSE(measured_text(healthy).times.is_failure_in_doubt) << format;
    EXPECT_TRUE(measured_text(healthy + expanded_reports(format + "null\n", 41, 45))
                    .times.is_failure_in_doubt)
        << format;
  }
}

TEST(LogEnding, PlaceholdersAfterTheLastLossProveNoFailure) {
  const std::string start = expanded_reports(R"({"step": $n(10), "loss": 3.1, "step_time": 2.01})"
                                             "\n");
  const auto codes = [&](const std::string& line) {
    return warning_codes(measured_text(start + expanded_reports(line + '\n', 1, 5)));
  };
  for (const char* line : {R"({"step": $n(10,300), "loss": null, "eval_loss": 3.2})",
                           R"({"step": $n(10,300), "loss": null, "split": "val", "f1": 0.5})",
                           R"({"step": $n(50), "loss": null, "accuracy": 0.5})",
                           R"({"step": 301, "loss": null, "accuracy": 0.$n(1)})",
                           R"({"step": $n(10,300), "best_ppl": NaN, "lr": 0.1})"})
    EXPECT_EQ(codes(line), "") << line;
  // The counter goes on without a loss, and no name can show whether these lines are steps.
  for (const char* line :
       {R"({"step": $n(10,300), "loss": null, "step_time": null, "mmlu": 0.5})",
        R"({"step": $n(10,300), "loss": null, "predict_step_time": 0.5})",
        R"({"step": $n(10,300), "loss": null, "robust_acc_l_inf": 0.5})",
        R"({"step": $n(10,300), "loss": null, "mmlu": 0.5, "_runtime": $n(9,700)})",
        R"({"step": $n(10,300), "loss": null, "predict_steps_per_second": 5.1})",
        R"({"step": $n(10,300), "event": "upload", "loss": null, "size": 5})",
        "step=$n(10,300) loss=null 512/1024"})
    EXPECT_EQ(codes(line), "loss_missing") << line;
  // LLaMA-Factory wrote all keys in every row, and may evaluate more often than it logs its loss.
  const auto rows = [](const std::string& losses, int first, int last) {
    return expanded_reports(
        R"({"current_steps": $n(10), )" + losses + ", \"elapsed_time\": \"$t(20)\"}\n", first,
        last);
  };
  const std::string trained = rows(R"("loss": 3.1, "eval_loss": null)", 1, 30);
  EXPECT_FALSE(measured_text(trained + rows(R"("loss": null, "eval_loss": 3.2)", 31, 35))
                   .times.is_failure_in_doubt);
  EXPECT_TRUE(measured_text(trained + rows(R"("loss": null, "eval_loss": null)", 31, 35))
                  .times.is_failure_in_doubt);
  // The only timer may be a clock, which other reports have too.
  const std::string steps =
      expanded_reports(R"({"step": $n(1), "loss": 3.1, "lr": 0.1, "_runtime": $n(2)})"
                       "\n");
  for (const std::string line :
       {R"({"step": $n(1), "loss": null, "mmlu": 0.5, "_runtime": $n(2)})",
        R"({"step": $n(1), "loss": null, "finance": 5, "_runtime": $n(2)})",
        R"({"step": $n(1), "loss": null, "准确率": 0.5, "_runtime": $n(2)})",
        "step=$n(1) loss=null mmlu=0.5 _runtime=$n(2)",
        R"({"step": $n(1), "loss": null, "event": "upload"})"})
    EXPECT_EQ(warning_codes(measured_text(steps + expanded_reports(line + '\n', 31, 35))),
              "loss_missing")
        << line;
}

/// Measures a healthy log whose line 21 has `field` in the place of its loss.
LogMeasurement measured_with(const std::string& field) {
  const std::string line = "step $n(1) step_time 2.0s ";
  return measured_text(expanded_reports(line + "loss 3.1\n", 1, 20) +
                       expanded_reports(line + field + '\n', 21, 21) +
                       expanded_reports(line + "loss 3.1\n", 22, 30));
}

TEST(LogEnding, ANanAfterALossWithoutAValuePutsTheRunInDoubt) {
  for (const char* field : {"loss of 1,024 tokens: nan",
                            "loss of 1 sample: nan",
                            "Loss Of 8 Ranks: NaN",
                            "cost of 8 batches: nan",
                            "loss on rank 0 - nan",
                            "loss (rank 0, micro 2): -nan",
                            "loss across replicas | nan",
                            "Loss 1: 0.3 Loss 2: nan",
                            "loss[0]=nan",
                            "acc nan loss over 8 GPUs: nan",
                            "loss of 64 clips: nan",
                            "loss over valid tokens: nan",
                            "loss from rank 0: nan",
                            "loss for train: nan",
                            "loss of class no: nan",
                            "loss of class no - nan",
                            "loss (excluding NaN batches): nan",
                            "loss from nan to nan",
                            "loss of 8 time_steps: nan",
                            "loss after scaling: nan",
                            "loss (range 0, inf): nan",
                            "loss (clip_loss=0): nan",
                            "loss: nan×2",
                            "loss: nan÷2",
                            "loss [aux_loss=0] with z_loss=1: nan",
                            "loss (per rank: 3, inf, inf, inf, inf): nan",
                            "loss of 8 steps | tensor(np.float32(nan))",
                            "loss of 8 steps | 'nan'",
                            "loss (rank 0, max nan->0): nan",
                            "loss across replicas | -nan",
                            "loss across replicas | tensor(nan)"}) {
    const LogMeasurement doubted = measured_with(field);
    ASSERT_EQ(warning_codes(doubted), "loss_missing") << field;
    EXPECT_TRUE(doubted.times.is_failure_in_doubt) << field;
    EXPECT_TRUE(text_after(doubted.times.failure, "may be the loss is not finite (line 21)"));
  }
  EXPECT_EQ(warning_codes(measured_with("loss" + std::string(300, ' ') + "tensor(nan)")),
            "loss_missing");
  for (const char* field : {"loss 3 grad_norm nan",
                            "loss=3e-05 grad_norm=nan",
                            "loss on rank 0: 3.1 grad_norm: nan",
                            "loss: [3] acc: nan",
                            "loss: tensor(0.) acc: nan",
                            "loss=None acc=nan",
                            "loss: n/a acc: nan",
                            "loss scale 65536 grad norm nan",
                            "val loss on rank 0: nan",
                            "loss on the test set: nan",
                            "best loss so far: nan",
                            "loss time: 3ms grad_norm: nan",
                            "loss='ce', fill=nan",
                            "loss on rank 0 | acc nan",
                            "loss of the nanogpt run",
                            "time cost of 8 batches: nan",
                            "loss.py:12: found nan",
                            "loss from nan to 3.1",
                            "loss (excluding NaN batches): 3.1",
                            "Loss is not NaN",
                            "loss from\t-nan to 3.1",
                            "loss (excluding 'NaN'): 3.1",
                            "Loss has NaN: False",
                            "loss lowest so far: nan",
                            "loss: +3 acc nan"})
    EXPECT_EQ(warning_codes(measured_with(field)), "") << field;
  // Infinities that exhaust the searches of a long line hide no NaN.
  EXPECT_EQ(warning_codes(measured_with(std::string(9000, 'x') + " loss (range 0, inf): nan")),
            "loss_missing");
  // A phrase hides no lasting null.
  EXPECT_EQ(warning_codes(measured_text(expanded_reports(
                "step $n(1) step_time 2.0s loss (excluding NaN batches): null\n"))),
            "loss_missing");
  // The first step counts, but a remark before it does not.
  const std::string steps = expanded_reports("step $n(1) step_time 2.0s loss 3.1\n", 2, 30);
  EXPECT_EQ(warning_codes(measured_text("step 1 loss on rank 0: nan\n" + steps)), "loss_missing");
  EXPECT_EQ(warning_codes(measured_text("In fp16, the loss may become NaN\n" + steps)), "");
}

TEST(LogEnding, AnInfinityPutsTheRunInDoubtUnlessTheLossImproves) {
  for (const char* field : {"loss of 8 steps: inf",
                            "loss on rank 0: -Infinity",
                            "loss of 3 tps: inf",
                            "loss on rank 0: inf - 3 skipped",
                            "loss on rank 0: inf -> skipping 1 step",
                            "loss on rank 0: inf ->",
                            "loss on rank 0: inf tokens 64",
                            "loss changed (inf --> inf)",
                            "loss changed (inf --> nan)",
                            "loss decreased (nan --> 3.1)",
                            "loss decreased (inf --> inf)",
                            "loss not improved: inf -> skipping",
                            "loss not improved: inf > 10.0",
                            "loss of 8 steps | -inf",
                            "loss (range 0, inf): inf",
                            "loss of 8 steps: inf -> 100.0 (clamped)",
                            "loss: inf->100.0",
                            "loss hasn't decreased: inf -> 100",
                            "lr decreased | loss of 8 ranks: inf -> 100.0",
                            "loss has not decreased: inf -> 1e4",
                            "loss spike: inf > 10.0",
                            "loss on rank 0: inf -> 0.00e+01",
                            "loss on rank 0: inf -> 3 skipped",
                            "loss on rank 0: inf->skipping",
                            "loss on rank 0: nan→skipping"})
    EXPECT_EQ(warning_codes(measured_with(field)), "loss_missing") << field;
  // The first of these is from the ModelCheckpoint of Keras.
  for (const char* field :
       {"loss improved from inf to 3.1", "Training loss decreased (inf --> 4.849223).",
        "Loss Decreased (inf -> 19.89650)", "loss improved: Infinity => -0.5",
        "loss improved: inf→3.1", "loss decreased ( inf )---> .226", "loss improved: inf to 3.1",
        "cross entropy decreased (inf --> 3.1)", "loss 3 grad_norm inf",
        "loss on rank 0: 3.1 grad_norm: inf", "best loss so far: inf", "loss during inference",
        "loss en inférence"})
    EXPECT_EQ(warning_codes(measured_with(field)), "") << field;
}

TEST(LogEnding, AChineseNameFailsARunWithANanAndPutsItInDoubtWithAnInfinity) {
  for (const char* field : {"损失: nan", "最小二乘损失: nan", "评估完成 loss: inf"})
    EXPECT_EQ(warning_codes(measured_with(field)), "loss_not_finite") << field;
  for (const char* field : {"损失: inf", "损失: inf。", "损失为nan。", "损失: nan；学习率: 0.1",
                            "【损失: nan】", "训练损失：inf，学习率：0.001", "最佳损失: inf"})
    EXPECT_EQ(warning_codes(measured_with(field)), "loss_missing") << field;
  for (const char* field : {"验证损失: inf", "损失: 3.1, 梯度范数: inf"})
    EXPECT_EQ(warning_codes(measured_with(field)), "") << field;
}

TEST(LogEnding, ANanInAColumnWithAChineseNamePutsTheRunInDoubt) {
  const auto codes = [](const std::string& name) {
    return warning_codes(measured_text("步数," + name + ",每步耗时(秒)\n" +
                                       expanded_reports("$n(1),3.1,2.0\n", 1, 20) +
                                       expanded_reports("$n(1),nan,2.0\n", 21, 30)));
  };
  EXPECT_EQ(codes("损失"), "loss_missing");
  EXPECT_EQ(codes("验证损失"), "");
}

TEST(LogEnding, AScaledOrClippedLossIsALoss) {
  for (const char* field : {"scaled_loss: nan",
                            "clip_loss: inf",
                            "loss/clipped_loss: nan",
                            "loss_scaled: nan",
                            "loss_scaled_avg: nan",
                            "loss_scaled_by_accum: nan",
                            "scaled_loss_norm: nan",
                            "loss_scaled_norm: nan",
                            "loss_scaled_by_8: nan",
                            "loss_scaled_grad_norm_penalty: nan",
                            "scaled_grad_nll: nan",
                            "loss_scaled_grad_acc: nan",
                            "scaled_loss_no_grad: nan",
                            "loss_unscaled_by: nan",
                            "loss_unclipped_norm: nan",
                            "scaled_grad_loss_by_norm: nan",
                            "scaled_loss_grad_penalty: nan",
                            "loss_unscaled_by_factor: nan",
                            "loss_scaled_for_grad_accum: nan",
                            "loss_scaled_by_token_count: nan",
                            "scaled_cross_entropy: nan"})
    EXPECT_EQ(warning_codes(measured_with(field)), "loss_not_finite") << field;
  for (const char* field :
       {"loss_scale: nan", "loss_clip: inf", "loss/clipfrac: nan", "loss/clipped_frac: nan",
        "loss/clipped_fraction_0: nan", "loss_scaled_grad_norm: inf", "loss_scaled_grad: inf",
        "loss/clipped_token_fraction: nan", "loss/clipped_gradnorm: inf",
        "loss_scaled_gradient_norm_0: inf", "loss/clipped_norm: inf", "loss_scaled_by_factor: inf"})
    EXPECT_EQ(warning_codes(measured_with(field)), "") << field;
  // A term in a line of its own does not turn the main loss's line into an evaluation.
  const auto two_lines = [](const std::string& loss) {
    return "step $n(1) step_time 2.0s loss " + loss + " val_loss 3.0\nstep $n(1) clip_loss 0.1\n";
  };
  EXPECT_EQ(warning_codes(measured_text(expanded_reports(two_lines("3.1"), 1, 20) +
                                        expanded_reports(two_lines("null"), 21, 40))),
            "loss_missing");
  // Nor does it hide a null when the steps begin to repeat an evaluation's result.
  EXPECT_EQ(warning_codes(measured_text(
                expanded_reports("step $n(1) step_time 2.0s loss 3.1 clip_loss 0.1\n", 1, 20) +
                expanded_reports("step $n(1) step_time 2.0s loss null clip_loss 0.1 val_loss 3.0\n",
                                 21, 40))),
            "loss_missing");
  // A finite "clip_loss" ends its own gap.
  const std::string line = "step $n(1) step_time 2.0s clip_loss ";
  EXPECT_EQ(warning_codes(measured_text(expanded_reports(line + "null\n", 1, 5) +
                                        expanded_reports(line + "3.1\n", 6, 30))),
            "");
  // A null one may be the main loss, and a finite one hides no null.
  for (const std::string fields :
       {"CLIP loss: null", "clip_loss null", "clip loss ema null", "clip off loss null z_loss 0.1",
        "lm_loss null clip_loss 0.5", "clip_loss null loss/clipped_ratio 0.1",
        "scaled_loss null loss_scaled_by 1024", "clip off loss null clip_loss 0.5",
        "lm_loss null loss_scale 0.5"})
    EXPECT_EQ(warning_codes(
                  measured_text(expanded_reports("step $n(1) step_time 2.0s " + fields + '\n'))),
              "loss_missing")
        << fields;
}

TEST(LogEnding, PaddingDoesNotHideTheNameOfANan) {
  const std::string line = "step $n(1) step_time 2.0s loss:" + std::string(300, ' ');
  EXPECT_EQ(warning_codes(measured_text(expanded_reports(line + "nan\n"))), "loss_not_finite");
  EXPECT_EQ(warning_codes(measured_text(expanded_reports(line + "null\n"))), "loss_missing");
}

TEST(LogEnding, TheWorstEndingOfTwoFilesCounts) {
  const ScratchFolder folder;
  const auto read = [&](const std::string& ending) {
    return read_training_log(
        folder.write("run.log", expanded_reports("step $n(1) loss 3.1 step_time 2.0s\n") + ending));
  };
  const std::vector<std::pair<TrainingLog, std::string>> logs = {
      {read(expanded_reports("step $n(1,30) loss null step_time 2.0s\n")), "loss_missing"},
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

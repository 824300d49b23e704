#include "tools/cli/results/live_report.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>

#include "sim/apps/html/drawing/chart.h"
#include "sim/apps/html/pages/document_page.h"
#include "sim/apps/html/pages/run_chart.h"
#include "sim/apps/judge/verdict/assessment_report.h"
#include "sim/base/answer/plain_answer.h"
#include "sim/base/document/document.h"
#include "sim/base/numerics/statistics.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/text_wrap.h"
#include "sim/plan/step_flops.h"
#include "tools/cli/results/live_measurement.h"

namespace stepcast {
namespace {

constexpr const char* kNotMeasurableCode = "not_measurable";

/// The model's FLOPs of a step in the time that it took.
struct Utilization {
  Flops model_flops{};
  Seconds step{};  ///< the median, or the mean over a period of different steps

  FlopsPerSec rate() const { return model_flops / step; }
};

/// Nothing when no step was measured.
std::optional<Utilization> utilization_of(const LiveRun& run) {
  Utilization found{.model_flops = step_flops(run.scenario.model, run.scenario.training)};
  if (run.comparison) {
    if (!run.comparison->not_measurable.empty()) return std::nullopt;
    found.step = run.comparison->measured;
  } else {
    const LiveStepTimes times = live_step_times(run);
    if (times.seconds.empty()) return std::nullopt;
    found.step = periodic_step_time(run).value_or(Seconds(median(times.seconds)));
  }
  return found;
}

/// "model FLOP/s utilisation 41.2 %: 408 TFLOP/s of the 989.5 TFLOP/s of 1 x H200-SXM-141GB"
std::string utilization_line(const LiveRun& run) {
  const std::optional<Utilization> found = utilization_of(run);
  if (!found) return {};
  if (run.peak.rate.value() <= 0)
    return printed("model FLOP/s %s; MFU is not shown, since the peak FLOP/s is unknown: %s\n",
                   to_text(found->rate()).c_str(), run.peak.unknown.c_str());
  return printed("model FLOP/s utilization %.1f %%: %s of the %s of %s\n",
                 100 * (found->rate() / run.peak.rate), to_text(found->rate()).c_str(),
                 to_text(run.peak.rate).c_str(), run.peak.of.c_str());
}

Figures utilization_figures(const LiveRun& run) {
  const std::optional<Utilization> found = utilization_of(run);
  if (!found) return {};
  Figures figures = {{"model_flops_per_step", found->model_flops},
                     {"model_flops_per_s", found->rate()}};
  if (run.peak.rate.value() <= 0) return figures.add("peak_unknown", run.peak.unknown);
  return figures.add({{"peak_of", run.peak.of},
                      {"peak_flops_per_s", run.peak.rate},
                      {"model_flops_utilization", found->rate() / run.peak.rate}});
}

bool equal(const ComparedMemory& memory) { return memory.predicted == memory.measured; }

/// Returns a log of about `lines` lines, with the first and the last step. Each line has the loss
/// of its step, and the mean time of the timed steps since the previous line.
std::string steps_log(const LiveRun& run, std::size_t lines) {
  const std::vector<double> losses = run.outcome.losses(run.job);
  const std::size_t stride = std::max<std::size_t>(1, losses.size() / lines);
  std::string text;
  double seconds = 0, timed = 0;
  for (std::size_t i = 0; i < losses.size(); ++i) {
    if (run.outcome.ranks.front().steps[i].timed) {
      seconds += step_time(run.outcome.ranks, i).value();
      ++timed;
    }
    if (i % stride != 0 && i + 1 < losses.size()) continue;
    text += printed("step %6lld   loss %s",
                    static_cast<long long>(first_step(run)) + static_cast<long long>(i),
                    std::isnan(losses[i]) ? "nan" : printed("%.6f", losses[i]).c_str());
    text += timed > 0 ? printed("   %.2f ms/step\n", 1e3 * seconds / timed) : "\n";
    seconds = timed = 0;
  }
  return text;
}

const std::vector<EvaluationRecord>& evaluations_of(const LiveRun& run) {
  static const std::vector<EvaluationRecord> kNone;
  return run.outcome.ranks.empty() ? kNone : run.outcome.ranks.front().evaluations;
}

std::string evaluations_table(const LiveRun& run) {
  std::string text;
  for (const EvaluationRecord& evaluation : evaluations_of(run))
    text += printed("step %6lld   loss on held-out data %.6f%s\n",
                    static_cast<long long>(evaluation.step), evaluation.loss,
                    evaluation.lowered ? "; the learning rate is lowered" : "");
  return text;
}

std::string memory_lines(const std::vector<ComparedMemory>& memory) {
  std::string text;
  for (const ComparedMemory& rank : memory)
    text += printed("  %-28s peak %s%s\n", rank.name.c_str(), to_text(rank.measured).c_str(),
                    equal(rank) ? ", as predicted to the byte"
                                : (", predicted " + to_text(rank.predicted)).c_str());
  return text;
}

Figures compared_part_figures(const ComparedPart& part) {
  const bool has_both = part.predicted > Seconds(0) && part.measured > Seconds(0);
  return {{"name", part.name},
          {"predicted_s", part.predicted},
          {"measured_s", part.measured},
          {"error", has_both ? Datum(part.error()) : nullptr}};
}

void add_compared_parts(Document& document, const char* title,
                        const std::vector<ComparedPart>& parts) {
  if (parts.empty()) return;
  Table table{.columns = {number_column("simulated", 12), number_column("measured", 11),
                          number_column("error", 9), text_column(title)},
              .indent = 0};
  for (const ComparedPart& part : parts) {
    const std::optional<double> error = compared_part_figures(part).at("error").number();
    table.add({to_text(part.predicted), to_text(part.measured),
               error ? printed("%+.1f %%", 100 * *error) : "-", part.name});
  }
  document.table(std::move(table));
}

/// "12.0 ms, 8.1 % of the step".
std::string share_text(Seconds part, Seconds step) {
  return printed("%s, %.1f %% of the step", to_text(part).c_str(), 100 * (part / step));
}

std::string step_lines(const LiveComparison& comparison) {
  std::string text = printed(
      "step: simulated %s (%s with warm caches, %s with cold ones)\n"
      "      measured  %s (q10 %s, q90 %s)\n"
      "error %+.1f %% over %zu rounds; %zu of %zu steps disturbed\n",
      to_text(comparison.predicted).c_str(), to_text(comparison.predicted_warm).c_str(),
      to_text(comparison.predicted_cold).c_str(), to_text(comparison.measured).c_str(),
      to_text(comparison.measured_q10).c_str(), to_text(comparison.measured_q90).c_str(),
      100 * comparison.error, comparison.rounds_used, comparison.disturbed, comparison.steps);
  for (const ComparedStepKind& kind : comparison.kinds)
    text += printed("  %s of a period like step %s: simulated %s, measured %s\n",
                    counted(kind.times, "step").c_str(), std::to_string(kind.step).c_str(),
                    to_text(kind.predicted).c_str(), to_text(kind.measured).c_str());
  if (const auto& bubble = comparison.parts.bubble)
    text += printed("pipeline bubble: simulated %s, measured %s\n",
                    share_text(bubble->predicted, comparison.predicted).c_str(),
                    share_text(bubble->measured, comparison.measured).c_str());
  if (comparison.ranks_per_core > 1)
    text += printed(
        "up to %d ranks share a core or a GPU: op times include the time slices of the\nother "
        "ranks, and wait times are approximate\n",
        static_cast<int>(comparison.ranks_per_core));
  return text;
}

void add_live_comparison(Document& document, const LiveRun& run) {
  const LiveComparison& comparison = *run.comparison;
  if (!run.first_attempt.empty())
    document.verbatim("second attempt; the first was not measurable: " + run.first_attempt + "\n");
  if (run.was_too_busy()) return;  // The verdict gives the reason.
  if (!run.is_compared())
    return document.verbatim("not measurable now: " + comparison.not_measurable + "\n");
  document.verbatim(step_lines(comparison));
  add_compared_parts(document, "kernels by phase", comparison.parts.phases);
  add_compared_parts(document, "kernels by class", comparison.parts.classes);
  add_compared_parts(document, "communication and waiting", comparison.parts.exposed);
  add_compared_parts(document, "most of the difference", comparison.parts.worst);
}

Figures live_comparison_figures(const LiveRun& run) {
  const LiveComparison& comparison = *run.comparison;
  Figures figures = {{"attempts", run.first_attempt.empty() ? 1 : 2},
                     {"first_attempt_reason", unless_empty(run.first_attempt)},
                     {"measurable", run.is_compared()},
                     {"reason", unless_empty(comparison.not_measurable)},
                     {"steps", comparison.steps},
                     {"disturbed_steps", comparison.disturbed},
                     {"ranks_per_core", comparison.ranks_per_core}};
  if (!run.is_compared())
    return {figures, noted({warning_note(kNotMeasurableCode, comparison.not_measurable)})};
  const auto of_kind = [](const ComparedStepKind& kind) {
    return Figures{{"step", kind.step},
                   {"times", kind.times},
                   {"predicted_s", kind.predicted},
                   {"measured_s", kind.measured}};
  };
  const auto& bubble = comparison.parts.bubble;
  return figures.add(
      {{"rounds", comparison.rounds_used},
       {"predicted_step_time_s", comparison.predicted},
       {"predicted_step_time_warm_s", comparison.predicted_warm},
       {"predicted_step_time_cold_s", comparison.predicted_cold},
       {"measured_step_time_s", comparison.measured},
       {"measured_step_time_q10_s", comparison.measured_q10},
       {"measured_step_time_q90_s", comparison.measured_q90},
       {"error", comparison.error},
       {"predicted_bubble_s", bubble ? bubble->predicted : Datum()},
       {"measured_bubble_s", bubble ? bubble->measured : Datum()},
       {"step_kinds", when(!comparison.kinds.empty(), list_of(comparison.kinds, of_kind))},
       {"phases", list_of(comparison.parts.phases, compared_part_figures)},
       {"classes", list_of(comparison.parts.classes, compared_part_figures)},
       {"exposed", list_of(comparison.parts.exposed, compared_part_figures)},
       {"worst", list_of(comparison.parts.worst, compared_part_figures)}});
}

Figures timed_step_figures(const LiveStepTimes& times) {
  if (times.timed == 0) return {};
  return {{"step_time_median_s", median(times.seconds)},
          {"step_time_q10_s", percentile(times.seconds, 0.1)},
          {"step_time_q90_s", percentile(times.seconds, 0.9)},
          {"timed_steps", times.timed},
          {"disturbed_steps", times.disturbed}};
}

/// Adds a line for the rank that waits least for the others, and one for the rank that waits most.
void add_extreme_ranks(LabeledLines& lines, const std::vector<RankTimeSplit>& ranks) {
  if (ranks.empty()) return;
  const auto add = [&](const char* label, auto rank) {
    lines.emplace_back(label, "rank " + std::to_string(rank - ranks.begin()) + ": " +
                                  to_text(rank->compute) + " compute, " +
                                  to_text(rank->communication) + " communication and waiting, " +
                                  to_text(rank->data_wait) + " data");
  };
  const auto [slowest, fastest] = std::ranges::minmax_element(
      ranks, std::ranges::greater(),
      [](const RankTimeSplit& rank) { return rank.compute + rank.data_wait; });
  add(ranks.size() > 1 ? "slowest" : "split", slowest);
  if (ranks.size() > 1) add("fastest", fastest);
}

/// Returns warnings if the ranks did not have the devices to themselves as the topology says.
std::vector<Note> sharing_warnings(const LiveRun& run) {
  std::vector<Note> warnings;
  const std::vector<RankRecords>& ranks = run.outcome.ranks;
  const std::int32_t sharing = std::ranges::max_element(ranks, {}, &RankRecords::sharing)->sharing;
  if (const std::int64_t stated = run.scenario.topology.ranks_per_gpu; sharing > stated)
    warnings.push_back(warning_note(
        "shared_device",
        fmt::format(
            "{} ranks shared a device, but the prediction is for topology.ranks_per_gpu = {}",
            sharing, stated)));
  const LiveStepTimes times = live_step_times(run);
  if (2 * times.disturbed > times.timed)
    warnings.push_back(warning_note(
        "disturbed_steps", fmt::format("other programs used a rank's core in {} of {} steps",
                                       times.disturbed, times.timed)));
  return warnings;
}

Figures live_verdict_figures(const LiveRun& run) {
  if (run.assessments.empty()) return {{"no_verdict", run.no_verdict}};
  const auto of_rank = [](const RankTimeSplit& rank) {
    return Figures{{"compute_s", rank.compute},
                   {"communication_s", rank.communication},
                   {"data_s", rank.data_wait}};
  };
  return {assessment_figures(run.assessments),
          {"rank_times", list_of(run.assessments.front().run->split.ranks, of_rank)},
          noted(sharing_warnings(run))};
}

Figures live_figures(const LiveRun& run) {
  const auto of_evaluation = [](const EvaluationRecord& one) {
    return Figures{
        {"step", one.step}, {"loss", finite_or_null(one.loss)}, {"lowers_rate", one.lowered}};
  };
  const auto of_rank = [](const ComparedMemory& rank) {
    return Figures{{"name", rank.name},
                   {"predicted_peak_bytes", rank.predicted},
                   {"measured_peak_bytes", rank.measured}};
  };
  const std::vector<EvaluationRecord>& evaluations = evaluations_of(run);
  return {{"scenario", run.scenario.name},
          {"ranks", run.job.ranks.size()},
          {"device", run.device},
          {"exchange", unless_empty(run.exchange)},
          {"complete", run.outcome.failure.empty()},
          {"failure", unless_empty(run.outcome.failure)},
          noted(run.assumptions),
          live_verdict_figures(run),
          {"losses", list_of(run.outcome.losses(run.job), finite_or_null)},
          {"first_step", when(first_step(run) > 1, first_step(run))},
          {"evaluations", when(!evaluations.empty(), list_of(evaluations, of_evaluation))},
          timed_step_figures(live_step_times(run)),
          utilization_figures(run),
          {"memory", list_of(run.memory, of_rank)},
          {"comparison", run.comparison ? live_comparison_figures(run) : Datum()}};
}

Document live_document(const LiveRun& run, Detail detail) {
  Document document = live_verdict_document(run, detail);
  document.explains(kNotMeasurableCode);
  document.place_warnings();
  document.gap();
  document.page_heading(run.scenario.name + ", trained live");
  document.figure("losses");
  std::string log = fmt::format("{}: {} on {}, {}\n", run.scenario.name,
                                counted(std::ssize(run.job.ranks), "rank"), run.device,
                                to_text(run.scenario.plan));
  for (const Note& assumption : run.assumptions) {
    log += wrap_text(assumption.text, 0);
    document.explains(assumption.code);
  }
  document.verbatim(log + steps_log(run, run.comparison ? 8 : 20) + evaluations_table(run));
  std::string text;
  if (run.comparison) {
    add_live_comparison(document, run);
  } else if (const LiveStepTimes times = live_step_times(run); times.timed > 0) {
    text += printed("step time: median %s (q10 %s, q90 %s), %zu of %zu steps disturbed%s\n",
                    to_text(Seconds(median(times.seconds))).c_str(),
                    to_text(Seconds(percentile(times.seconds, 0.1))).c_str(),
                    to_text(Seconds(percentile(times.seconds, 0.9))).c_str(), times.disturbed,
                    times.timed, times.seconds.size() < times.timed ? " and omitted" : "");
  } else if (run.outcome.failure.empty()) {
    text +=
        printed("step time: none measured, since the first %d steps warm up; increase --steps\n",
                static_cast<int>(kWarmUpSteps));
  }
  text += utilization_line(run);
  text += memory_lines(run.memory);
  if (!run.outcome.failure.empty()) text += "incomplete: the run ended early\n";
  document.verbatim(std::move(text));
  if (document.shows(Detail::kPage)) document.paragraph(run.outcome.failure);
  return document;
}

void add_loss_chart(Page& page, const LiveRun& run) {
  const std::vector<double> losses = run.outcome.losses(run.job);
  Curve curve{.name = "loss", .points = {}};
  for (std::size_t step = 0; step < losses.size(); ++step)
    if (std::isfinite(losses[step]))
      curve.points.emplace_back(static_cast<double>(first_step(run)) + static_cast<double>(step),
                                losses[step]);
  if (curve.points.size() < 2) return;
  const std::string range = fmt::format("from {:.4f} at first to {:.4f} at last",
                                        curve.points.front().second, curve.points.back().second);
  page.picture(chart_svg("loss by step",
                         {{.x_label = "step", .y_label = "loss", .curves = {std::move(curve)}}}),
               range);
}

}  // namespace

LiveStepTimes live_step_times(const LiveRun& run) {
  const std::vector<RankRecords>& ranks = run.outcome.ranks;
  const std::size_t steps = run.outcome.losses(run.job).size();
  LiveStepTimes times;
  std::vector<double> all;
  for (std::size_t s = 0; s < steps; ++s) {
    if (!ranks.front().steps[s].timed) continue;
    ++times.timed;
    all.push_back(step_time(ranks, s).value());
    if (is_clean(ranks, s))
      times.seconds.push_back(all.back());
    else
      ++times.disturbed;
  }
  if (times.seconds.empty()) times.seconds = all;
  return times;
}

std::int64_t first_step(const LiveRun& run) {
  const std::vector<RankRecords>& ranks = run.outcome.ranks;
  return ranks.empty() || ranks.front().steps.empty() ? 1 : ranks.front().steps.front().step;
}

Document live_verdict_document(const LiveRun& run, Detail detail) {
  // A check has a result even on a busy machine, and that result must head the answer.
  if (run.assessments.empty() || (run.was_too_busy() && !run.assessments.front().judgement)) {
    Document document(detail);
    document.title(run.was_too_busy() ? "Not measurable: " + run.comparison->not_measurable + "."
                                      : "No verdict: " + run.no_verdict + ".");
    return document;
  }
  LabeledLines lines;
  if (run.was_too_busy()) lines.emplace_back("warning", run.comparison->not_measurable);
  if (run.is_compared())
    lines.emplace_back("simulated",
                       fmt::format("{} (error {:+.1f} %) from the kernel times of this run; the "
                                   "prediction uses the device profile {}",
                                   to_text(run.comparison->predicted), 100 * run.comparison->error,
                                   run.scenario.device_profile.name));
  add_extreme_ranks(lines, run.assessments.front().run->split.ranks);
  const std::vector<Note> warnings = sharing_warnings(run);
  for (const Note& warning : warnings) lines.emplace_back("warning", warning.text);
  Document document = verdict_document(run.assessments, detail, lines);
  for (const Note& warning : warnings) document.explains(warning.code);
  return document;
}

Answer live_answer(const LiveRun& run) {
  const auto add_steps = [&](Page& page) {
    add_run_chart(page, *run.assessments.front().run, run.assessments.front().history);
  };
  const Charts charts = {{"steps", add_steps},
                         {"losses", [&](Page& page) { add_loss_chart(page, run); }}};
  return {.schema = "stepcast.live/2",
          .figures = live_figures(run),
          .document = [&](Detail detail) { return live_document(run, detail); },
          .page = [charts](const Document& text) { return document_page(text, charts); }};
}

}  // namespace stepcast

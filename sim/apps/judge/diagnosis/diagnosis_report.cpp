#include "sim/apps/judge/diagnosis/diagnosis_report.h"

#include <fmt/format.h>

#include <algorithm>

#include "sim/base/plain_text.h"

namespace stepcast {
namespace {

/// With more ranks than this, the text lists only those with the most and the least compute time.
constexpr std::size_t kMaxRanksListed = 16;

std::string percent_text(Seconds part, Seconds whole) {
  return fmt::format("{:.0f} %", whole > Seconds(0) ? 100 * (part / whole) : 0.0);
}

std::string signed_text(Seconds time) {
  return time < Seconds(0) ? "-" + to_text(-time) : "+" + to_text(time);
}

Figures step_split_figures(const StepSplit& split) {
  Figures by_class;
  for (std::size_t c = 0; c < kNumComputeClasses; ++c)
    by_class.add(std::string(kComputeClassNames[c]), split.by_class[c]);
  return {{"rank", split.rank},
          {"step_time_s", split.step_time},
          {"compute_s", split.compute},
          {"exposed_communication_s", split.exposed_communication},
          {"idle_s", split.idle},
          {"outside_kernels_s", split.outside_kernels},
          {"total_idle_s", split.idle + split.outside_kernels},
          {"memory_copies_s", split.copying},
          {"compute_by_class_s", by_class}};
}

Figures traced_cause_figures(const Cause& cause) {
  return {{"kind", cause.key},     {"name", cause.title},
          {"cost_s", cause.cost},  {"upper_bound", cause.is_upper_bound},
          {"ranks", cause.ranks},  {"evidence", cause.evidence},
          {"advice", cause.advice}};
}

Table split_parts_table(const Diagnosis& diagnosis) {
  const Seconds step_time = diagnosis.measured.step_time;
  std::vector<SplitPart> parts = diagnosis.parts;
  parts.push_back({"step", step_time, diagnosis.predicted.value_or(StepSplit{}).step_time});
  Table table{{text_column("part"), "measured", "share"}};
  if (diagnosis.predicted) table.columns.insert(table.columns.end(), {"simulated", "difference"});
  for (const SplitPart& part : parts)
    table
        .add({part.name, to_text(part.measured), percent_text(part.measured, step_time),
              to_text(part.predicted), signed_text(part.difference())})
        .cells.resize(table.columns.size());
  return table;
}

void add_traced_ranks(Document& document, std::vector<StepSplit> ranks, Detail detail) {
  const std::size_t count = ranks.size();
  if (count < 2) return;
  if (count > kMaxRanksListed && detail == Detail::kUsual) {
    std::ranges::stable_sort(ranks, {}, &StepSplit::compute);
    ranks.erase(ranks.begin() + kMaxRanksListed / 2, ranks.end() - kMaxRanksListed / 2);
  }
  Table table = table_of(list_of(ranks, step_split_figures),
                         {{"rank", "rank"},
                          {"step_time_s", "step"},
                          {"compute_s", "compute"},
                          {"exposed_communication_s", "exposed communication"},
                          {"total_idle_s", "idle"}});
  table.columns.front().is_text = true;
  document.gap();
  document.page_heading("Ranks");
  document.figure("ranks");
  document.table(std::move(table));
  if (ranks.size() < count)
    document.paragraph(
        fmt::format("(the least and the most compute of {} ranks; --json has all)", count));
}

/// Describes which ranks and steps were traced, such as "rank 0 of 8 on NVIDIA H100, 3 steps".
std::string subject_text(const Diagnosis& diagnosis) {
  std::string text = ranks_text({diagnosis.measured.rank});
  if (diagnosis.world_size > 0) text += " of " + std::to_string(diagnosis.world_size);
  if (!diagnosis.device.empty()) text += " on " + diagnosis.device;
  return text + ", " + counted(static_cast<std::int64_t>(diagnosis.steps), "step");
}

/// Compares the traced step with the predicted interval, and says how the simulated step of the
/// tables differs from the prediction.
std::string judged_step_text(const Diagnosis& diagnosis) {
  const JudgedValue& time = *diagnosis.verdict->time;
  std::string text = "Under the profiler, a step takes " + time_verdict_text(time) + ".";
  if (!time.is_of_baseline && Seconds(time.predicted) != diagnosis.predicted->step_time)
    text += " The prediction is the simulated step below, corrected by its errors on other runs.";
  return text;
}

std::string shares_text(const StepSplit& split) {
  const Seconds span = split.compute + split.exposed_communication + split.idle;
  std::string text = "From the first kernel to the last: " + percent_text(split.compute, span) +
                     " compute, " + percent_text(split.exposed_communication, span) +
                     " exposed communication, " + percent_text(split.idle, span) + " idle";
  if (split.copying > span * kLeastCauseShare)
    text += " (" + percent_text(split.copying, span) + " in memory copies)";
  if (split.outside_kernels > span * kLeastCauseShare)
    text +=
        ". Another " + to_text(split.outside_kernels) + " of a step is idle before or after them";
  return text + ".";
}

std::string cause_headline(const Cause& cause, const Diagnosis& diagnosis) {
  const bool names_ranks = !cause.ranks.empty() && cause.ranks.size() < diagnosis.ranks.size();
  return cause.title + (names_ranks ? " (" + ranks_text(cause.ranks) + ")" : "") + ": " +
         (cause.is_upper_bound ? "up to " : "") + to_text(cause.cost) + " per step, " +
         percent_text(cause.cost, diagnosis.measured.step_time);
}

void add_traced_causes(Document& document, const Diagnosis& diagnosis) {
  document.gap();
  document.page_heading("Causes");
  document.subtitle(diagnosis.causes.empty() ? "No cause costs more than 1 % of the step."
                                             : "Each cost is what a step gains if only that cause "
                                               "is removed, so the costs need not add up.");
  for (int number = 0; const Cause& cause : diagnosis.causes) {
    document.gap();
    document.line(fmt::format("{}.", ++number), cause_headline(cause, diagnosis));
    for (const std::string& sentence : cause.evidence) document.line("", sentence);
    document.line("", cause.advice);
  }
}

Document diagnosis_document(const Diagnosis& diagnosis, Detail detail) {
  constexpr std::size_t kMargin = 5;
  // A diagnosis is longer than a screen anyway, so it always has all its warnings.
  Document document(std::max(detail, Detail::kVerbose), kTextWidth, kMargin);
  if (diagnosis.verdict) {
    document.title(diagnosis.judgement ? diagnosis.judgement->headline
                                       : verdict_headline(*diagnosis.verdict));
    document.gap();
  } else {
    document.page_title("Where a real step loses time");
  }
  if (diagnosis.verdict && diagnosis.verdict->time) {
    document.subtitle(judged_step_text(diagnosis));
    document.gap();
  }
  document.subtitle(subject_text(diagnosis));
  document.figure("cards");
  document.page_heading("The step");
  document.subtitle(shares_text(diagnosis.measured));
  document.gap();
  document.figure("step");
  document.table(split_parts_table(diagnosis));
  add_traced_ranks(document, diagnosis.ranks, detail);
  add_traced_causes(document, diagnosis);
  if (!diagnosis.warnings.empty()) document.gap();
  return document;
}

}  // namespace

Answer diagnosis_answer(const Diagnosis& diagnosis) {
  const bool is_compared = diagnosis.predicted.has_value();
  const auto part_figures = [&](const SplitPart& part) {
    return Figures{{"name", part.name},
                   {"measured_s", part.measured},
                   {"share", part.measured / diagnosis.measured.step_time},
                   {"predicted_s", when(is_compared, part.predicted)},
                   {"difference_s", when(is_compared, part.difference())}};
  };
  std::vector<Figures> verdicts;
  if (is_compared && diagnosis.verdict->time)
    verdicts.push_back(
        {{"name", ranks_text({diagnosis.measured.rank})}, verdict_figures(*diagnosis.verdict)});
  return {
      .schema = "stepcast.diagnose/2",
      .figures = {{"device", diagnosis.device},
                  {"world_size", diagnosis.world_size},
                  {"steps", diagnosis.steps},
                  {"measured", step_split_figures(diagnosis.measured)},
                  judgement_figures(diagnosis.judgement),
                  {"verdicts", when(is_compared, verdicts)},
                  {"predicted", is_compared ? step_split_figures(*diagnosis.predicted) : Datum()},
                  {"differences", list_of(diagnosis.parts, part_figures)},
                  {"causes", list_of(diagnosis.causes, traced_cause_figures)},
                  {"ranks", list_of(diagnosis.ranks, step_split_figures)},
                  noted(diagnosis.warnings)},
      .rows = "differences",
      .document = [&](Detail detail) { return diagnosis_document(diagnosis, detail); }};
}

}  // namespace stepcast

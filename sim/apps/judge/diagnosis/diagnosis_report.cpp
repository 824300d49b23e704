#include "sim/apps/judge/diagnosis/diagnosis_report.h"

#include <algorithm>

#include "sim/base/document/table.h"
#include "sim/base/json_list.h"
#include "sim/base/json_writer.h"
#include "sim/base/messages/message_json.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/text/text_wrap.h"

namespace stepcast {
namespace {

/// With more ranks than this, the text lists only those with the most and the least compute time.
constexpr std::size_t kMaxRanksListed = 16;

std::string percent_text(Seconds part, Seconds whole) {
  return printed("%.0f %%", whole > Seconds(0) ? 100 * (part / whole) : 0.0);
}

std::string signed_text(Seconds time) {
  return time < Seconds(0) ? "-" + to_text(-time) : "+" + to_text(time);
}

std::string aligned(const TextTable& table) {
  Table aligned_table{{table.front().begin(), table.front().end()}};
  aligned_table.columns.front().is_text = true;
  for (const auto& row : std::span(table).subspan(1)) aligned_table.add(row);
  return to_text(aligned_table);
}

std::string listed_ranks(std::vector<StepSplit> ranks) {
  if (ranks.size() <= kMaxRanksListed) return aligned(ranks_table(ranks));
  const std::string note = "  (the least and the most compute of " + std::to_string(ranks.size()) +
                           " ranks; --json has all)\n";
  std::ranges::stable_sort(ranks, {}, &StepSplit::compute);
  ranks.erase(ranks.begin() + kMaxRanksListed / 2, ranks.end() - kMaxRanksListed / 2);
  return aligned(ranks_table(ranks)) + note;
}

void write_split(JsonWriter& json, const StepSplit& split) {
  json.begin_object();
  json.member("rank", split.rank);
  json.member("step_time_s", split.step_time.value());
  json.member("compute_s", split.compute.value());
  json.member("exposed_communication_s", split.exposed_communication.value());
  json.member("idle_s", split.idle.value());
  json.member("outside_kernels_s", split.outside_kernels.value());
  json.member("memory_copies_s", split.copying.value());
  json.key("compute_by_class_s");
  json.begin_object(JsonWriter::Layout::kOneLine);
  for (std::size_t c = 0; c < kNumComputeClasses; ++c)
    json.member(kComputeClassNames[c], split.by_class[c].value());
  json.end_object();
  json.end_object();
}

void write_prediction(JsonWriter& json, const Diagnosis& diagnosis) {
  if (diagnosis.judgement) write_judgement(json, *diagnosis.judgement);
  json.key("verdicts");
  json.begin_array();
  if (diagnosis.verdict->time) {
    json.begin_object();
    json.member("name", ranks_text({diagnosis.measured.rank}));
    write_verdict(json, *diagnosis.verdict);
    json.end_object();
  }
  json.end_array();
  json.key("predicted");
  write_split(json, *diagnosis.predicted);
  json.key("differences");
  json.begin_array();
  for (const SplitPart& part : diagnosis.parts) {
    json.begin_object(JsonWriter::Layout::kOneLine);
    json.member("name", part.name);
    json.member("measured_s", part.measured.value());
    json.member("predicted_s", part.predicted.value());
    json.member("difference_s", part.difference().value());
    json.end_object();
  }
  json.end_array();
}

void write_cause(JsonWriter& json, const Cause& cause) {
  json.begin_object();
  json.member("kind", cause.key);
  json.member("name", cause.title);
  json.member("cost_s", cause.cost.value());
  json.member("upper_bound", cause.is_upper_bound);
  write_list(json, "ranks", cause.ranks);
  write_list(json, "evidence", cause.evidence);
  json.member("advice", cause.advice);
  json.end_object();
}

}  // namespace

TextTable parts_table(const Diagnosis& diagnosis) {
  const Seconds step_time = diagnosis.measured.step_time;
  std::vector<SplitPart> parts = diagnosis.parts;
  parts.push_back({"step", step_time, diagnosis.predicted.value_or(StepSplit{}).step_time});
  TextTable table = {{"part", "measured", "share"}};
  if (diagnosis.predicted) table[0].insert(table[0].end(), {"simulated", "difference"});
  for (const SplitPart& part : parts) {
    table.push_back({part.name, to_text(part.measured), percent_text(part.measured, step_time)});
    if (diagnosis.predicted)
      table.back().insert(table.back().end(),
                          {to_text(part.predicted), signed_text(part.difference())});
  }
  return table;
}

TextTable ranks_table(const std::vector<StepSplit>& ranks) {
  TextTable table = {{"rank", "step", "compute", "exposed communication", "idle"}};
  for (const StepSplit& split : ranks)
    table.push_back({std::to_string(split.rank), to_text(split.step_time), to_text(split.compute),
                     to_text(split.exposed_communication),
                     to_text(split.idle + split.outside_kernels)});
  return table;
}

std::string subject_text(const Diagnosis& diagnosis) {
  std::string text = ranks_text({diagnosis.measured.rank});
  if (diagnosis.world_size > 0) text += " of " + std::to_string(diagnosis.world_size);
  if (!diagnosis.device.empty()) text += " on " + diagnosis.device;
  return text + ", " + counted(static_cast<std::int64_t>(diagnosis.steps), "step");
}

std::string judged_step_text(const Diagnosis& diagnosis) {
  if (!diagnosis.verdict || !diagnosis.verdict->time) return "";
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

std::string headline(const Cause& cause, const Diagnosis& diagnosis) {
  const bool names_ranks = !cause.ranks.empty() && cause.ranks.size() < diagnosis.ranks.size();
  return cause.title + (names_ranks ? " (" + ranks_text(cause.ranks) + ")" : "") + ": " +
         (cause.is_upper_bound ? "up to " : "") + to_text(cause.cost) + " per step, " +
         percent_text(cause.cost, diagnosis.measured.step_time);
}

std::string diagnosis_title(const Diagnosis& diagnosis) {
  if (diagnosis.judgement) return diagnosis.judgement->headline;
  return diagnosis.verdict ? verdict_headline(*diagnosis.verdict) : "";
}

std::string diagnosis_text(const Diagnosis& diagnosis) {
  std::string text;
  if (diagnosis.verdict) text = wrap_text(diagnosis_title(diagnosis), 0) + "\n";
  if (const std::string judged = judged_step_text(diagnosis); !judged.empty())
    text += wrap_text(judged, 0) + "\n";
  text += subject_text(diagnosis) + "\n" + wrap_text(shares_text(diagnosis.measured), 0) + "\n" +
          aligned(parts_table(diagnosis));
  if (diagnosis.ranks.size() > 1) text += "\n" + listed_ranks(diagnosis.ranks);
  text += "\n" + wrap_text(diagnosis.causes.empty() ? kNoCauseText : kCausesText, 0);
  int number = 0;
  for (const Cause& cause : diagnosis.causes) {
    text += printed("\n  %d. ", ++number) + wrap_text(headline(cause, diagnosis), 5);
    for (const std::string& sentence : cause.evidence) text += "     " + wrap_text(sentence, 5);
    text += "     " + wrap_text(cause.advice, 5);
  }
  if (!diagnosis.warnings.empty()) text += "\n";
  for (const std::string& warning : note_texts(diagnosis.warnings))
    text += "warning: " + wrap_text(warning, 9);
  return text;
}

std::string diagnosis_json(const Diagnosis& diagnosis) {
  JsonWriter json;
  json.begin_object();
  json.member("schema", "stepcast.diagnose/1");
  json.member("device", diagnosis.device);
  json.member("world_size", diagnosis.world_size);
  json.member("steps", diagnosis.steps);
  json.key("measured");
  write_split(json, diagnosis.measured);
  if (diagnosis.predicted) write_prediction(json, diagnosis);
  json.key("causes");
  json.begin_array();
  for (const Cause& cause : diagnosis.causes) write_cause(json, cause);
  json.end_array();
  json.key("ranks");
  json.begin_array();
  for (const StepSplit& split : diagnosis.ranks) write_split(json, split);
  json.end_array();
  write_list(json, "warnings", note_texts(diagnosis.warnings));
  write_coded_notes(json, "coded_notes", diagnosis.warnings);
  json.end_object();
  return json.text();
}

}  // namespace stepcast

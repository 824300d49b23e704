#include <algorithm>
#include <array>
#include <map>

#include "sim/apps/fit/validation/validation_text.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"

namespace stepcast {
namespace {

/// "12.3 %"
std::string percent(double fraction, bool with_sign = false) {
  return with_sign ? printed("%+.1f %%", 100 * fraction) : printed("%.1f %%", 100 * fraction);
}

std::string pad(const std::string& text, std::size_t width, bool right = true) {
  const std::string spaces(text.size() < width ? width - text.size() : 0, ' ');
  return right ? spaces + text : text + spaces;
}

std::string error_columns(const ErrorSummary& error) {
  if (error.rows == 0)
    return pad("0", 7) + pad("-", 10) + pad("-", 10) + pad("-", 10) + pad("-", 10);
  return pad(std::to_string(error.rows), 7) + pad(percent(error.median_abs), 10) +
         pad(percent(error.mean_abs), 10) + pad(percent(error.p90_abs), 10) +
         pad(percent(error.bias, true), 10);
}

std::string memory_columns(const MemorySummary& memory) {
  if (memory.rows == 0) return "";
  return pad(std::to_string(memory.rows), 8) + pad(percent(memory.median_abs), 10) +
         pad(percent(memory.bias, true), 10);
}

std::string line(const std::string& name, std::int64_t rows, const ErrorSummary& error,
                 const MemorySummary& memory, std::size_t width) {
  return pad(name, width, false) + pad(std::to_string(rows), 6) + error_columns(error) +
         memory_columns(memory) + "\n";
}

std::string header(const Validation& v, std::size_t width) {
  return pad(v.expected_error.rows > 0 ? "error of the simulation, before correction" : "", width,
             false) +
         pad("rows", 6) + pad("timed", 7) + pad("median", 10) + pad("mean", 10) + pad("90th", 10) +
         pad("bias", 10) + pad("memory", 8) + pad("median", 10) + pad("bias", 10) + "\n";
}

std::string skipped_by_reason(const Validation& v) {
  std::map<std::string, std::int64_t> counts;
  for (const RowAnswer& row : v.answers)
    if (!row.skipped.empty()) ++counts[row.skipped];
  std::string text;
  for (const auto& [reason, count] : counts)
    text += pad(std::to_string(count), 6) + "  " + reason + "\n";
  return text.empty() ? "" : "\nskipped:\n" + text;
}

std::string oom_text(const OomCounts& oom) {
  if (oom.total() == 0) return "";
  return "will it fit: " + percent(oom.accuracy()) + " right; fits and ran " +
         std::to_string(oom.true_fit) + ", does not fit and did not " +
         std::to_string(oom.true_oom) + ", missed " + std::to_string(oom.false_fit) +
         ", false alarms " + std::to_string(oom.false_oom) + "\n";
}

std::string seconds(const std::optional<double>& value) {
  return value ? printed("%.4g s", *value) : "-";
}

/// Returns a paragraph that counts the verdicts on the step times and names the first runs that
/// are not as predicted, or "" if there are none.
std::string verdict_paragraph(const Validation& v) {
  constexpr std::int64_t kMaxNamed = 3;
  std::map<Outcome, std::int64_t> counts;
  std::int64_t timed = 0, outside = 0;
  std::string named;
  for (const RowAnswer& row : v.answers) {
    if (!row.verdict || !row.verdict->time) continue;
    ++timed;
    const Outcome outcome = row.verdict->stated_time_outcome();
    ++counts[outcome];
    if (outcome != Outcome::kInside && ++outside <= kMaxNamed)
      named += "  " + row.id + ": " + time_verdict_text(*row.verdict->time) + "\n";
  }
  if (timed == 0) return "";
  if (outside > kMaxNamed) named += "  --rows lists all runs\n";
  return "As predicted: " + std::to_string(counts[Outcome::kInside]) + " of " +
         counted(timed, "timed run") + ". Slower: " + std::to_string(counts[Outcome::kAbove]) +
         ". Faster: " + std::to_string(counts[Outcome::kBelow]) + ".\n" + named + "\n";
}

/// Returns the cells between the measured time of a row and its memory.
std::string prediction_cells(const RowAnswer& row, bool has_verdicts) {
  if (!has_verdicts) {
    const std::optional<double> error = row.error();
    return pad(seconds(row.predicted_s), 14) + pad(error ? percent(*error, true) : "-", 10);
  }
  if (!row.verdict || !row.verdict->time)
    return pad(row.expected ? seconds(row.expected->time) : "-", 14) + pad("-", 10) + pad("-", 9);
  const JudgedValue& time = *row.verdict->time;
  constexpr std::array kOutcomes = {"inside", "slower", "faster"};
  return pad(seconds(time.predicted), 14) + pad(printed("%.2f", time.ratio()), 10) +
         pad(kOutcomes[static_cast<std::size_t>(time.outcome())], 9);
}

std::string row_lines(const Validation& v) {
  const bool has_verdicts =
      std::ranges::any_of(v.answers, [](const RowAnswer& row) { return row.verdict.has_value(); });
  std::size_t width = 28;
  for (const RowAnswer& row : v.answers) width = std::max(width, row.id.size());
  std::string text = "\n" + pad("row", width, false) + pad("measured", 14) + pad("predicted", 14) +
                     (has_verdicts ? pad("ratio", 10) + pad("verdict", 9) : pad("error", 10)) +
                     "  memory\n";
  for (const RowAnswer& row : v.answers) {
    if (!row.skipped.empty()) continue;
    text += pad(row.id, width, false) + pad(seconds(row.measured_s), 14) +
            prediction_cells(row, has_verdicts);
    if (!row.fit.empty()) text += "  " + row.fit + (row.was_oom ? " (ran out of memory)" : "");
    text += "\n";
  }
  return text;
}

}  // namespace

std::string to_table(const Validation& v, bool rows) {
  std::string text = verdict_paragraph(v) + v.kind + ": " + counted(std::ssize(v.answers), "row") +
                     ", " + std::to_string(v.predicted) + " predicted (" + percent(v.coverage) +
                     ")\n\n";
  const auto name_of = [](const GroupSummary& group) {
    return group.by + " " + group.name.substr(0, 64);
  };
  std::size_t width = 44;
  for (const GroupSummary& group : v.groups) width = std::max(width, name_of(group).size());
  text += header(v, width) + line("all", v.predicted, v.error, v.memory, width);
  for (const GroupSummary& group : v.groups)
    text += line(name_of(group), group.rows, group.error, group.memory, width);
  text += "\n";
  if (v.scaling.rows > 0)
    text += "scaling with GPUs: " + counted(v.scaling.rows, "row") + ", median " +
            percent(v.scaling.median_abs) + ", bias " + percent(v.scaling.bias, true) + "\n";
  text += to_text(v.ranking);
  text += oom_text(v.oom);
  if (v.reserved_memory.rows > 0)
    text += "reserved memory: " + counted(v.reserved_memory.rows, "row") + ", median " +
            percent(v.reserved_memory.median_abs) + ", bias " +
            percent(v.reserved_memory.bias, true) + "\n";
  if (v.expected_error.rows > 0)
    text += "expected times, each without its team's published runs: median " +
            percent(v.expected_error.median_abs) + ", bias " +
            percent(v.expected_error.bias, true) +
            "\ninside the 50 % interval: " + percent(v.inner_coverage) +
            "\nhalf width of the 90 % interval: " + percent(v.half_width) + " (median)\n";
  if (v.error.rows > 0) text += "inside the 90 % interval: " + percent(v.interval_coverage) + "\n";
  text += skipped_by_reason(v);
  return rows ? text + row_lines(v) : text;
}

}  // namespace stepcast

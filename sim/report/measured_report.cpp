#include "sim/report/measured_report.h"

#include <algorithm>

#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/predict/result/expectation.h"
#include "sim/report/verdict.h"

namespace stepcast {
namespace {

/// Formats the number of measured steps and their percentiles: "90, P10 2.1 s, P90 2.2 s".
std::string measured_steps_text(const Published& measured) {
  if (measured.step_time_p90 == Seconds(0)) return std::to_string(measured.steps);
  return std::to_string(measured.steps) + ", P10 " + to_text(measured.step_time_p10) + ", P90 " +
         to_text(measured.step_time_p90);
}

}  // namespace

LabeledLines measured_lines(const Scenario& scenario, const Report& report, Detail detail) {
  const bool is_verbose = detail >= Detail::kVerbose;
  const Published& measured = scenario.published;
  if (!measured.is_own) return {};
  LabeledLines lines;
  const Verdict verdict = verdict_of(measured, report, scenario.software.measured_runs);
  if (verdict.time) lines.emplace_back("measured time", time_verdict_text(*verdict.time));
  if (verdict.time && is_verbose && measured.steps > 0)
    lines.emplace_back("measured steps", measured_steps_text(measured));
  if (verdict.memory) lines.emplace_back("measured memory", memory_verdict_text(verdict));
  if (is_verbose && measured.peak_memory > Bytes(0) && measured.reserved_memory > Bytes(0) &&
      measured.memory_kind != MemoryKind::kReserved)
    lines.emplace_back("", to_text(measured.reserved_memory) +
                               " reserved, with cached blocks; predicted " +
                               to_text(comparable_memory(report, MemoryKind::kReserved)));
  const std::string rank = "; memory of rank " + std::to_string(measured.memory_rank);
  if (is_verbose && !lines.empty())
    lines.emplace_back("measured in", measured.source + (measured.memory_rank < 0 ? "" : rank));
  return lines;
}

LabeledLines published_lines(const Scenario& scenario, const Report& report) {
  const Published& published = scenario.published;
  if (published.is_own || published.step_time == Seconds(0)) return {};
  return {{"published", to_text(published.step_time) +
                            printed(", predicted %+.1f %%",
                                    100 * (report.expected_step_time / published.step_time - 1))}};
}

void write_measured(JsonWriter& json, const Scenario& scenario, const Report& report) {
  const Published& measured = scenario.published;
  if (!measured.is_own) return;
  json.key("measured");
  json.begin_object();
  if (measured.step_time > Seconds(0)) {
    json.member("step_time_s", measured.step_time.value());
    json.member("error", report.step_time / measured.step_time - 1);
    json.member("expected_error", report.expected_step_time / measured.step_time - 1);
    json.member("within_interval", verdict_of(measured, report).time_outcome() == Outcome::kInside);
  }
  if (measured.steps > 0) json.member("steps", measured.steps);
  if (measured.step_time_p90 > Seconds(0)) {
    json.member("step_time_p10_s", measured.step_time_p10.value());
    json.member("step_time_p90_s", measured.step_time_p90.value());
  }
  if (measured.out_of_memory) json.member("out_of_memory", true);
  const auto write_memory = [&](Bytes size, MemoryKind kind) {
    if (size == Bytes(0)) return;
    const Bytes predicted = corrected_memory(report, kind, scenario.software.measured_runs);
    json.key(std::string(kMemoryKindNames[static_cast<std::size_t>(kind)]) + "_memory");
    json.begin_object(JsonWriter::Layout::kOneLine);
    json.member("measured_bytes", size.value());
    json.member("predicted_bytes", predicted.value());
    json.member("error", predicted / size - 1);
    json.end_object();
  };
  write_memory(measured.peak_memory, measured.memory_kind);
  if (measured.memory_kind != MemoryKind::kReserved || measured.peak_memory == Bytes(0))
    write_memory(measured.reserved_memory, MemoryKind::kReserved);
  if (measured.memory_rank >= 0) json.member("memory_rank", measured.memory_rank);
  json.member("source", measured.source);
  json.end_object();
}

}  // namespace stepcast

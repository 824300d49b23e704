#include "sim/apps/fit/validation/statistics_json.h"
#include "sim/apps/fit/validation/validation_text.h"
#include "sim/base/json_writer.h"
#include "sim/base/messages/message_json.h"

namespace stepcast {
namespace {

void write(JsonWriter& json, const MemorySummary& memory) {
  const auto figure = [&](std::string_view key, double value) {
    member_or_null(json, key, memory.rows > 0 ? std::optional(value) : std::nullopt);
  };
  json.begin_object(JsonWriter::Layout::kOneLine);
  json.member("rows", memory.rows);
  figure("median_abs", memory.median_abs);
  figure("bias", memory.bias);
  json.end_object();
}

/// Left out where there is nothing to say.
void write_notes(JsonWriter& json, const std::vector<Note>& notes) {
  if (notes.empty()) return;
  json.key("notes");
  json.begin_array();
  for (const Note& note : notes) json.value(note.text);
  json.end_array();
}

void write_skipped(JsonWriter& json, const Validation& v) {
  json.begin_array();
  for (const RowAnswer& row : v.answers)
    if (!row.skipped.empty()) write_skipped_row(json, row.id, row.skipped);
  json.end_array();
}

void write_expected_error(JsonWriter& json, const ErrorSummary& error) {
  if (error.rows == 0) return;
  json.key("expected_error");
  write(json, error);
}

void write_groups(JsonWriter& json, const Validation& v) {
  json.begin_array();
  for (const GroupSummary& group : v.groups) {
    json.begin_object();
    json.member("by", group.by);
    json.member("name", group.name);
    json.member("rows", group.rows);
    json.key("error");
    write(json, group.error);
    write_expected_error(json, group.expected_error);
    json.key("memory");
    write(json, group.memory);
    member_or_null(json, "interval_coverage",
                   group.error.rows > 0 ? std::optional(group.interval_coverage) : std::nullopt);
    json.end_object();
  }
  json.end_array();
}

void write_row(JsonWriter& json, const RowAnswer& row) {
  json.begin_object(JsonWriter::Layout::kOneLine);
  json.member("id", row.id);
  member_or_null(json, "measured_s", row.measured_s);
  member_or_null(json, "predicted_s", row.predicted_s);
  member_or_null(json, "error", row.error());
  if (row.expected) {
    json.member("expected_s", row.expected->time);
    json.member("low_s", row.expected->low);
    json.member("high_s", row.expected->high);
  }
  if (row.samples > 0 && row.predicted_s)
    json.member("samples_per_s", row.samples / *row.predicted_s);
  member_or_null(json, "peak_memory_gb", row.peak_memory_gb);
  json.member("grade", name_of(row.grade));
  json.member("relative_sigma", row.relative_sigma);
  if (!row.fit.empty()) json.member("fit", row.fit);
  if (row.memory) json.member("memory_error", row.memory->error());
  if (row.verdict) {
    json.key("verdict");
    json.begin_object(JsonWriter::Layout::kOneLine);
    write_verdict(json, *row.verdict);
    json.end_object();
  }
  if (!row.assumptions.empty()) {
    json.key("assumptions");
    json.begin_array();
    for (const Note& assumption : row.assumptions) json.value(assumption.text);
    json.end_array();
  }
  json.end_object();
}

}  // namespace

std::string to_json(const Validation& v, const std::function<void(JsonWriter&)>& write_more) {
  JsonWriter json;
  json.begin_object();
  json.member("kind", v.kind);
  json.member("rows", v.answers.size());
  json.member("predicted", v.predicted);
  json.member("coverage", v.coverage);
  json.key("skipped");
  write_skipped(json, v);
  write_notes(json, v.notes);
  write_coded_notes(json, "coded_notes", v.warnings);
  json.key("error");
  write(json, v.error);
  write_expected_error(json, v.expected_error);
  if (v.kind == "data_parallel") {
    json.key("scaling");
    write(json, v.scaling);
  }
  json.key("ranking");
  write(json, v.ranking);
  json.key("oom");
  write(json, v.oom);
  json.key("memory");
  write(json, v.memory);
  json.key("reserved_memory");
  write(json, v.reserved_memory);
  member_or_null(json, "interval_coverage",
                 v.error.rows > 0 ? std::optional(v.interval_coverage) : std::nullopt);
  if (v.expected_error.rows > 0) {
    json.member("inner_interval_coverage", v.inner_coverage);
    json.member("half_width", v.half_width);
  }
  json.key("groups");
  write_groups(json, v);
  json.key("results");
  json.begin_array();
  for (const RowAnswer& row : v.answers)
    if (row.skipped.empty()) write_row(json, row);
  json.end_array();
  if (write_more) write_more(json);
  json.end_object();
  return json.text();
}

}  // namespace stepcast

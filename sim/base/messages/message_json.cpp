#include "sim/base/messages/message_json.h"

#include "sim/base/json_list.h"

namespace stepcast {
namespace {

void write_message_fields(JsonWriter& json, const MessageFields& fields) {
  json.key("fields");
  json.begin_object();
  for (const MessageField& field : fields) json.member(field.name, field.value);
  json.end_object();
}

}  // namespace

void write_coded_notes(JsonWriter& json, std::string_view key, std::span<const Note> notes) {
  constexpr std::string_view kKindNames[] = {"assumption", "source", "warning"};
  json.key(key);
  json.begin_array();
  for (const Note& note : notes) {
    json.begin_object(JsonWriter::Layout::kOneLine);
    json.member("kind", kKindNames[static_cast<std::size_t>(note.kind)]);
    json.member("code", note.code);
    json.member("text", note.text);
    write_message_fields(json, note.fields);
    json.member("option", note.option);
    json.end_object();
  }
  json.end_array();
}

void write_warnings(JsonWriter& json, std::span<const Note> warnings) {
  json.key("warnings");
  json.begin_array();
  for (const Note& warning : warnings) json.value(warning.text);
  json.end_array();
  write_coded_notes(json, "coded_notes", warnings);
}

void write_problem_values(JsonWriter& json, const Problem& problem) {
  json.member("code", problem.code);
  write_list(json, "related", problem.related);
  write_message_fields(json, problem.fields);
  write_remedies(json, problem.remedies);
}

void write_remedies(JsonWriter& json, std::span<const ProblemRemedy> remedies) {
  json.key("remedies");
  json.begin_array();
  for (const ProblemRemedy& remedy : remedies) {
    json.begin_object();
    json.member("text", remedy.text);
    write_list(json, "settings", remedy.settings);
    json.end_object();
  }
  json.end_array();
}

void write_coded_problems(JsonWriter& json, std::string_view key,
                          std::span<const Problem> problems) {
  json.key(key);
  json.begin_array();
  for (const Problem& problem : problems) {
    json.begin_object(JsonWriter::Layout::kOneLine);
    json.member("file", problem.file);
    json.member("line", problem.line);
    json.member("column", problem.column);
    json.member("path", problem.path);
    json.member("text", problem.text());
    write_problem_values(json, problem);
    json.end_object();
  }
  json.end_array();
}

}  // namespace stepcast

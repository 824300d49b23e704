#include <algorithm>
#include <set>

#include "sim/apps/choose/study/study.h"
#include "sim/base/csv/csv_line.h"
#include "sim/base/document/table.h"
#include "sim/base/json_writer.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/human_text.h"
#include "sim/base/text/shown_unit.h"

namespace stepcast {
namespace {

std::string joined(const std::vector<std::string>& changes) {
  std::string text;
  for (const std::string& change : changes) text += (text.empty() ? "" : ", ") + change;
  return text;
}

/// Returns whether the results include the duration and rental cost of a whole training run.
bool has_runs(const std::vector<StudyAnswer>& answers) {
  bool found = false;
  for (const StudyAnswer& answer : answers) {
    const JsonValue root = parse_json(answer.answer.value_or("{}"), "answer").root();
    if (!root.member("plan")) continue;
    if (!root.member("run_time_s")) return false;
    found = true;
  }
  return found;
}

bool any_answer_has(const std::vector<StudyAnswer>& answers, const char* key) {
  return std::ranges::any_of(answers, [&](const StudyAnswer& answer) {
    return parse_json(answer.answer.value_or("{}"), "answer").root().member(key).has_value();
  });
}

bool has_owned_clusters(const std::vector<StudyAnswer>& answers) {
  return any_answer_has(answers, "owned_cost_per_trillion_tokens_usd");
}

/// Returns what the results count, such as "tokens" or "images".
std::string unit_of_answers(const std::vector<StudyAnswer>& answers) {
  std::set<std::string> units;
  for (const StudyAnswer& answer : answers)
    if (const JsonValue root = parse_json(answer.answer.value_or("{}"), "answer").root();
        root.member("plan"))
      units.insert(root.member("unit") ? *root.member("unit")->as_string() : "tokens");
  return units.empty() ? "tokens" : joined({units.begin(), units.end()});
}

std::string cost_of_answer(const JsonValue& root, bool of_run) {
  if (const auto owned =
          root.member(of_run ? "run_owned_cost_usd" : "owned_cost_per_trillion_tokens_usd"))
    return to_text(Dollars(*owned->as_number())) + " owned";
  double rent = *root.member(of_run ? "run_rent_usd" : "rent_per_trillion_tokens_usd")->as_number();
  if (const auto network =
          root.member(of_run ? "run_network_usd" : "network_per_trillion_tokens_usd"))
    rent += *network->as_number();
  return rent > 0 ? to_text(Dollars(rent)) : "no price";
}

/// Returns the table cells of a result: step time, duration, cost and plan. For a missing or
/// rejected result, returns one cell with the reason.
std::vector<std::string> outcome(const StudyAnswer& answer, bool of_run) {
  if (!answer.answer) return {answer.failure.empty() ? "not answered yet" : answer.failure};
  const JsonValue root = parse_json(*answer.answer, "answer").root();
  if (const auto why = root.member("refused")) return {*why->as_string()};
  const auto number = [&](const char* key) { return *root.member(key)->as_number(); };
  // Results stored by an earlier release lack the expected step time, so fall back to the simulated
  // time.
  const char* const time =
      root.member("expected_step_time_s") ? "expected_step_time_s" : "step_time_s";
  return {to_text(Seconds(number(time))),
          of_run ? duration_text(Seconds(number("run_time_s")))
                 : number_text(as_shown(number("time_per_trillion_tokens_s") / 86400, 3)),
          cost_of_answer(root, of_run), *root.member("plan_text")->as_string()};
}

}  // namespace

std::string study_table(const Study& study, const std::vector<StudyAnswer>& answers) {
  const bool of_run = has_runs(answers);
  const std::string per_amount = "/1 T " + unit_of_answers(answers);
  Table table{
      {text_column("variant"), text_column("step"), of_run ? "run" : "days" + per_amount,
       std::string(has_owned_clusters(answers) ? "cost" : "rent") + (of_run ? "" : per_amount),
       text_column("plan")}};
  for (const StudyAnswer& answer : answers) {
    std::vector<std::string>& cells = table.add(outcome(answer, of_run)).cells;
    cells.insert(cells.begin(), joined(study.changes(answer.number)));
  }
  return study.name + "\n  " + counted(std::ssize(answers), "variant") +
         "; each row shows the best plan for one variant\n\n" + to_text(table);
}

std::string study_csv(const Study& study, const std::vector<StudyAnswer>& answers) {
  std::vector<const char*> keys = {"step_time_s",
                                   "relative_sigma",
                                   "reserved_memory_bytes",
                                   "time_per_trillion_tokens_s",
                                   "rent_per_trillion_tokens_usd",
                                   "energy_per_trillion_tokens_j",
                                   "plan_text",
                                   "refused"};
  if (has_runs(answers)) keys.insert(keys.end() - 2, {"run_time_s", "run_rent_usd"});
  if (has_owned_clusters(answers)) {
    keys.insert(keys.end() - 2, "owned_cost_per_trillion_tokens_usd");
    if (has_runs(answers)) keys.insert(keys.end() - 2, "run_owned_cost_usd");
  }
  for (const char* const key : {"network_per_trillion_tokens_usd", "run_network_usd"})
    if (any_answer_has(answers, key)) keys.push_back(key);
  std::vector<std::string> cells;
  for (const std::string& change : study.changes(0))
    cells.push_back(change.substr(0, change.find('=')));
  cells.insert(cells.end(), keys.begin(), keys.end());
  std::string text = csv_line(cells);
  for (const StudyAnswer& answer : answers) {
    cells.clear();
    for (const std::string& change : study.changes(answer.number))
      cells.push_back(change.substr(change.find('=') + 1));
    const JsonValue root = parse_json(answer.answer.value_or("{}"), "answer").root();
    for (const char* const key : keys) {
      const std::optional<JsonValue> value = root.member(key);
      cells.push_back(value ? value->as_string().value_or(value->excerpt()) : "");
      if (!answer.answer && key == std::string_view("refused"))
        cells.back() = outcome(answer, false).front();
    }
    text += csv_line(cells);
  }
  return text;
}

std::string study_json(const Study& study, const std::vector<StudyAnswer>& answers) {
  std::string text = "{\n  \"schema\": \"stepcast.study/1\",\n  \"name\": ";
  append_json_string(text, study.name);
  text += ",\n  \"answers\": [";
  for (const StudyAnswer& answer : answers) {
    text += (text.back() == '[' ? "\n    {\"question\": " : ",\n    {\"question\": ");
    append_json_string(text, joined(study.changes(answer.number)));
    text += ", \"answer\": " + answer.answer.value_or("null") + "}";
  }
  return text + "\n  ]\n}\n";
}

}  // namespace stepcast

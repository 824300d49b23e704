#include "sim/apps/fit/validation/tables/row_scenario.h"

#include <utility>

#include "sim/base/json_writer.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/scenario/measured_json.h"

namespace stepcast {

RowOutcome parse_row(std::string json, std::vector<Note> assumptions, const RowLibrary& library) {
  try {
    Scenario scenario = parse_scenario(json, library.shipped(), "");
    return RowScenario{.json = std::move(json),
                       .scenario = std::move(scenario),
                       .assumptions = std::move(assumptions)};
  } catch (const Error& error) {
    Problem first = error.problems().front();
    // Drop positions in the generated JSON, which the user never sees.
    if (first.file.empty()) first.line = first.column = 0;
    return SkipReason{first.text()};
  }
}

void write_published(JsonWriter& json, Published published, const std::string& id) {
  if (published.source.empty()) published.source = "row " + id;
  write_measurements(json, published);
}

SkipReason unknown_cluster(const std::string& cluster) {
  return {"no topology file for cluster \"" + cluster +
          "\" (a shipped name, or a path relative to the table)"};
}

PublishedRun run_of(RowAnswer answer, RowOutcome outcome) {
  if (const auto* reason = std::get_if<SkipReason>(&outcome)) {
    answer.skipped = reason->text;
    return {.answer = std::move(answer)};
  }
  auto& row = std::get<RowScenario>(outcome);
  answer.assumptions = std::move(row.assumptions);
  answer.scenario_json = std::move(row.json);
  return {.answer = std::move(answer), .scenario = std::move(row.scenario)};
}

PublishedRun unreadable_run(const CsvTable& table, const CsvRecord& record, const Error& error) {
  RowAnswer answer;
  answer.id = CsvCells(table, record).text("id");
  answer.faulty_file = error.problems().front().file;
  return run_of(std::move(answer), SkipReason{error.what()});
}

}  // namespace stepcast

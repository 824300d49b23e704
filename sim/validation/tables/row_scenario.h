// A row of a table of measurements as a scenario. The rules of a table only write JSON, as a user
// would; the scenario parser reads it, so `predict` gives the same result for the written file.
#pragma once

#include <string>
#include <variant>
#include <vector>

#include "sim/validation/published_run.h"
#include "sim/validation/tables/row_library.h"

namespace stepcast {

class JsonWriter;

struct RowScenario {
  std::string json;
  Scenario scenario;                     ///< as parse_scenario() reads `json`
  std::vector<std::string> assumptions;  ///< "micro_batch_size 1 (not published)"
};

/// Why a row cannot be predicted, on one line.
struct SkipReason {
  std::string text;
};

using RowOutcome = std::variant<RowScenario, SkipReason>;

/// Parses the scenario of a row. The first error of the parser becomes the reason to skip the row.
RowOutcome parse_row(std::string json, std::vector<std::string> assumptions,
                     const RowLibrary& library);

/// Writes the member `published`. The row's id stands in for a source that the table omits.
void write_published(JsonWriter& json, const Published& published, const std::string& id);

/// Returns the reason to skip a row whose cluster has no topology file.
SkipReason unknown_cluster(const std::string& cluster);

/// Combines the id and labels of a row with its outcome.
PublishedRun run_of(RowAnswer answer, RowOutcome outcome);
/// Returns the skipped run of a record that has a cell that cannot be read.
PublishedRun unreadable_run(const CsvTable& table, const CsvRecord& record, const Error& error);

}  // namespace stepcast

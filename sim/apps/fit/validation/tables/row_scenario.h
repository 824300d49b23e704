// Converts a row of a measurement table into a scenario. Each converter writes scenario JSON, as a
// user would, and passes it to the regular parser. Running `stepcast predict` on that JSON
// therefore gives the same result.
#pragma once

#include <string>
#include <variant>
#include <vector>

#include "sim/apps/fit/validation/published_run.h"
#include "sim/apps/fit/validation/tables/row_library.h"
#include "sim/base/messages/note.h"

namespace stepcast {

class JsonWriter;

struct RowScenario {
  std::string json;
  Scenario scenario;  ///< the result of parsing `json`
  /// The values assumed where the row has none, such as "micro_batch_size 1 (not published)".
  std::vector<Note> assumptions;
};

/// Why a row of a measurement table cannot be predicted, on one line.
struct SkipReason {
  std::string text;
};

using RowOutcome = std::variant<RowScenario, SkipReason>;

/// Parses the scenario JSON generated for a row of a measurement table. The first error of the
/// parser becomes the reason to skip the row.
RowOutcome parse_row(std::string json, std::vector<Note> assumptions, const RowLibrary& library);

/// Writes a scenario's JSON member `published`, which holds the measurements. `id` is used as the
/// source if the measurement table gives none.
void write_published(JsonWriter& json, Published published, const std::string& id);

/// Returns the reason to skip a measurement whose cluster has no topology file.
SkipReason unknown_cluster(const std::string& cluster);

/// Builds the PublishedRun for a row of a measurement table from its id and labels (`answer`) and
/// its scenario or skip reason (`outcome`).
PublishedRun run_of(RowAnswer answer, RowOutcome outcome);
/// Returns a PublishedRun that is skipped because of `error`, for a CSV record with an unreadable
/// cell.
PublishedRun unreadable_run(const CsvTable& table, const CsvRecord& record, const Error& error);

}  // namespace stepcast

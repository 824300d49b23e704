// Supports measurement tables that give some settings as phrases in the free-text `notes` column,
// as documented by released versions of stepcast. A recognized phrase is equivalent to a value in
// the corresponding column.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "sim/apps/fit/validation/tables/step_row.h"
#include "sim/base/messages/note.h"

namespace stepcast {

/// Fills in the settings of `row`, a row of a measurement table, from phrases in its notes, such as
/// "FlashAttention 2". Lists those settings in StepRow::from_notes. A value in a table cell takes
/// precedence over a phrase, except for `dense_layers` and `micro_batch_size`, where the phrase
/// wins.
void fill_cells_from_notes(StepRow& row);

/// Warns the user about settings that were taken from a table's notes. Produces one warning per
/// phrase, regardless of how many rows contain the phrase.
class PhraseWarnings {
 public:
  void add(const StepRow& row);
  std::vector<Note> notes() const;

 private:
  struct Use {
    NotedCell first;
    int first_line = 0;
    std::int64_t rows = 0;
  };
  std::map<std::string, Use> uses_;  ///< keyed by phrase
};

}  // namespace stepcast

// Reads tables that state some settings as phrases in `notes`, the form that released versions
// documented. Each phrase only fills in the cell of a column.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "sim/base/note.h"
#include "sim/validation/tables/step_row.h"

namespace stepcast {

/// Fills in the settings of a row of a table of step times from phrases in its notes, such as
/// "FlashAttention 2", and lists them in StepRow::from_notes. A cell that the table gives takes
/// precedence, except for `dense_layers` and `micro_batch_size`, whose phrases correct the column.
void fill_cells_from_notes(StepRow& row);

/// Collects one warning for each phrase that has filled in a cell, however many rows have it.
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

// Finds out what each column of a vendor's quote holds, from the words of its heading and from its
// cells.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "sim/apps/choose/offers/quotes/quote_cells.h"
#include "sim/base/csv/csv.h"
#include "sim/base/messages/note.h"
#include "sim/scenario/gpus/gpu_catalog.h"

namespace stepcast {

enum class ColumnRole : std::uint8_t {
  kIgnored,
  kField,    ///< a column that is copied unchanged to a field of the offer
  kGpu,      ///< the column that names the GPU
  kProduct,  ///< a product description, which may give the GPU's form factor or memory
  kFormFactor,
  kGpuMemory,
  kSomeMemory,  ///< a memory size that may be the GPU's or the host's
  kPrice,
  kPriceUnit,  ///< the unit or the currency of the prices in its row
  kTerm,
  kRemark,        ///< free text, which may state a minimum rental period
  kCount,         ///< a number of GPUs or nodes, in one instance or in the whole offer
  kInstanceSize,  ///< the number of GPUs per instance
  kNetwork,
};

struct QuoteColumn {
  std::string name;  ///< the normalized column name, as in CsvTable::header
  QuoteWords words;  ///< the heading, split into words
  ColumnRole role = ColumnRole::kIgnored;
  std::string field = {};  ///< the offer field to which the cells are copied, or empty
};

struct QuoteSheet {
  CsvTable table;
  std::vector<QuoteColumn> columns;    ///< one entry per column of `table`
  GpuCatalog gpus = {};                ///< the known GPU models, for matching names in cells
  std::vector<MarkCounts> marks = {};  ///< the decimal marks of each column's amounts
  /// The titles, comments and footnotes, by line number.
  std::map<int, std::string> captions = {};
};

/// Reads the table in `path` and determines the role of each column. `fields` lists the valid JSON
/// keys of an offer, and `note` is called for each unrecognized column, for unused words in a
/// heading, and for unused captions. Throws the errors of read_csv_file(), and Error(kInput) if no
/// column names the GPU.
QuoteSheet read_quote_sheet(const std::string& path, const std::vector<std::string>& fields,
                            const Library& library, const NoteListener& note);

}  // namespace stepcast

// Finds out what each column of a vendor's quote holds, from the words of its heading and from its
// cells.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/base/csv/csv.h"
#include "sim/base/note.h"
#include "sim/offers/quote_cells.h"
#include "sim/scenario/gpu_catalog.h"

namespace stepcast {

enum class ColumnRole : std::uint8_t {
  kIgnored,
  kField,    ///< a field of an offer that needs no interpretation
  kGpu,      ///< the column that names the GPU
  kProduct,  ///< another description, which may add the form factor or the memory
  kFormFactor,
  kGpuMemory,
  kSomeMemory,  ///< a memory size that may be the GPU's or the host's
  kPrice,
  kPriceUnit,  ///< the unit or the currency of the prices in its row
  kTerm,
  kRemark,        ///< free text, which may state a commitment
  kCount,         ///< a number of GPUs or nodes, in one instance or in the whole offer
  kInstanceSize,  ///< the GPUs of one instance
  kNetwork,
};

struct QuoteColumn {
  std::string name;  ///< as in CsvTable::header
  QuoteWords words;  ///< the heading, split into words
  ColumnRole role = ColumnRole::kIgnored;
  std::string field = {};  ///< the offer's field that gets the cells unchanged, if any
};

struct QuoteSheet {
  CsvTable table;
  std::vector<QuoteColumn> columns;  ///< one for each of `table.header`
  GpuCatalog gpus = {};              ///< the GPUs that the cells can name
};

/// Reads the table in `path`. `fields` are the keys of an offer, and `note` gets a message for each
/// unknown column. Throws as read_csv_file() does, and Error(kInput) if no column names the GPU.
QuoteSheet read_quote_sheet(const std::string& path, const std::vector<std::string>& fields,
                            const Library& library, const NoteListener& note);

}  // namespace stepcast

// Reads the GPU, the size and the term in one row of a vendor's quote.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/offers/quote_columns.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// An instance has at most this many GPUs, even where NVLink joins a whole rack.
inline constexpr std::int64_t kMaxInstanceGpus = 16;

struct QuoteCell {
  const QuoteColumn* column = nullptr;
  std::string text = {};
};

/// A row of a sheet, which must outlive it.
class QuoteRow {
 public:
  QuoteRow(const QuoteSheet& sheet, const CsvRecord& record) : sheet_(&sheet), record_(&record) {}

  const CsvRecord& record() const { return *record_; }
  const GpuCatalog& known_gpus() const { return sheet_->gpus; }
  /// Returns the cells of the columns with `role` that are not empty.
  std::vector<QuoteCell> cells(ColumnRole role) const;
  /// Returns the text for the offer's field `name`, or "".
  std::string field(const std::string& name) const;
  /// Returns the error that `cell` breaks `rule`, which includes the fix.
  Error error(const QuoteCell& cell, const std::string& rule) const;

 private:
  const QuoteSheet* sheet_;
  const CsvRecord* record_;
};

struct QuotedGpu {
  QuoteCell cell = {};
  std::string label = {};     ///< the name without its vendor
  std::string topology = {};  ///< the value for Offer::topology
  std::string missing = {};   ///< why stepcast does not have this GPU, with the fix; or ""
  std::string reading = {};   ///< the GPU that was assumed, if the name has unknown words
  std::int64_t count = 0;     ///< the 8 of "8x H100", or that of a cloud's instance type
  bool is_machine = false;    ///< The name is that of a server.
  std::int64_t node_gpus = 8;
  double list_price = 0;  ///< the shipped USD per GPU hour; 0: unknown
};

QuotedGpu gpu_of_row(const QuoteRow& row, const Library& library);

struct QuotedSize {
  std::int64_t instance_gpus = 0;  ///< 0: not stated
  QuoteCell cell = {};             ///< the source of `count`
  QuotedCount count = {};          ///< the number of GPUs or nodes on offer
  QuotedCount least = {};          ///< the minimum, if the row also has a maximum in `count`
};

/// Reads how many GPUs or nodes the row offers. Throws Error(kInput) for a size that cannot be
/// read.
QuotedSize size_of_row(const QuoteRow& row, const QuotedGpu& gpu);

struct RowTerm {
  QuotedTerm quoted = {};
  QuoteCell cell = {};  ///< the most informative cell, which messages quote
};

/// Returns what the row's columns of terms and remarks say together. Throws Error(kInput) for a
/// term that cannot be read.
RowTerm term_of_row(const QuoteRow& row);

/// Returns the row's network for Offer::network, or "".
std::string network_of_row(const QuoteRow& row);

}  // namespace stepcast

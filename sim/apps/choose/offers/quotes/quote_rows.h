// Reads the GPU, the size, the term and the network from the declared cells of a quote's row. Each
// function throws Error(kInput) with the line and the value of a cell that it cannot read.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/apps/choose/offers/quotes/quote_columns.h"
#include "sim/scenario/gpus/gpu_catalog.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

struct QuoteCell {
  const QuoteColumn* column = nullptr;
  std::string text = {};
};

/// The declared cells of one row that are not empty. The sheet and the mapping must outlive it.
struct QuoteRow {
  const QuoteSheet* sheet = nullptr;
  int line = 0;
  std::vector<QuoteCell> cells = {};

  /// Returns the cells of the space-separated `fields`.
  std::vector<QuoteCell> of(std::string_view fields) const;
  /// Returns the text of the first of these cells, or "".
  std::string text(std::string_view fields) const;
  /// Returns an error with the place and the text of `cell`, followed by `rule`.
  Error error(const QuoteCell& cell, const std::string& rule) const;
};

struct QuotedGpu {
  std::string label = {};     ///< the GPU's name without a leading "NVIDIA" or "AMD"
  std::string topology = {};  ///< the name or path of its topology; empty if it is not shipped
  std::string device = {};
  bool has_unknown_words = false;
  std::int64_t count = 0;   ///< the GPU count in the name, such as 8 for "8x H100"
  bool is_machine = false;  ///< whether the name denotes a whole server or instance type
  std::int64_t node_gpus = 8;
  double list_price = 0;  ///< the catalog's price in USD per GPU hour; 0 if unknown
};

/// Identifies the GPUs of one sheet, and loads each topology once. `library` must outlive it.
class GpuFinder {
 public:
  explicit GpuFinder(const Library& library) : library_(library), catalog_(gpu_catalog(library)) {}

  const GpuCatalog& catalog() const { return catalog_; }
  /// Returns the GPU named `text`, with the form factor and memory in the other cells of `row`.
  QuotedGpu find(const std::string& text, const QuoteRow& row);

 private:
  const Topology& loaded(const std::string& topology);

  const Library& library_;
  GpuCatalog catalog_;
  std::map<std::string, Topology> topologies_;
};

/// The numbers of GPUs that a row states; each is 0 if it is not stated.
struct QuotedSize {
  std::int64_t instance = 0, fixed = 0, least = 0, most = 0;
};

/// Returns the unit of a bare number in `cell`. Throws Error(kInput) if its heading names both.
HeadingUnits units_of_heading(const QuoteRow& row, const QuoteCell& cell);

/// A "gpu_count" of at most one node is an instance, unless it is a commitment at a price per GPU.
QuotedSize size_of_row(const QuoteRow& row, const QuotedGpu& gpu, bool is_per_instance,
                       bool is_committed);

/// Returns the term in `cell`, whose heading may have the unit of a number, or say "spot".
QuotedTerm term_of_cell(const QuoteCell& cell);

/// Returns the term in the row's term columns, or else in its names, remarks or section's title.
QuotedTerm term_of_row(const QuoteRow& row);

/// Returns the cell that says that the row's offer cannot be had, if there is one.
std::optional<QuoteCell> sold_out_cell(const QuoteRow& row);

/// Throws if `available` or a remark leaves it unclear whether the row's offer can be had.
void require_clear_stock(const QuoteRow& row, bool is_day_first);

/// Returns the row's description of the network, such as "8x400G InfiniBand", or "" if it has none.
std::string network_of_row(const QuoteRow& row);

}  // namespace stepcast

// Reads the rows of a table whose header names its columns: CSV, TSV, Markdown or aligned text.
// Other output may precede the table and interrupt it.
#pragma once

#include "sim/apps/interop/timings/log_fields.h"

namespace stepcast {

class LogTable {
 public:
  /// Remembers `line` as the header of the next line, should that be a row.
  void offer_header(std::string_view line);
  /// Adds the cells of `line` to the empty `record` and returns true, if the line is a row.
  bool read_row(std::string_view line, FieldScanner& scanner, LogRecord& record);
  /// Returns whether each row has one metric, named by a cell, as in MLflow's exports. That metric
  /// is the record's last field.
  bool has_metric_column() const { return header_.metric && header_.value; }

 private:
  struct Header {
    std::string_view separator = {};
    std::vector<std::string> names = {};
    std::optional<std::size_t> metric = {}, value = {};
    std::vector<std::size_t> run = {};  ///< the columns that identify a run
  };

  bool read_cells(const Header& header, std::string_view line, FieldScanner& scanner,
                  LogRecord& record);

  Header header_;
  std::string offered_;
  std::vector<std::string_view> cells_;
};

}  // namespace stepcast

#include "sim/apps/fit/validation/tables/data_tables.h"

#include <fnmatch.h>

#include <deque>
#include <map>

#include "sim/base/embedded_file.h"

namespace stepcast {
namespace {

constexpr EmbeddedFile kDataTables[] = {
#include "validation_data.inc"
};

}  // namespace

const std::vector<CsvCells>& data_rows(std::string_view name) {
  static std::deque<CsvTable> tables;
  static const auto kRows = [] {
    std::map<std::string_view, std::vector<CsvCells>> rows;
    for (const EmbeddedFile& file : kDataTables) {
      const CsvTable& table =
          tables.emplace_back(parse_csv(std::string(file.text), std::string(file.name) + ".csv"));
      for (const CsvRecord& record : table.records) rows[file.name].emplace_back(table, record);
    }
    return rows;
  }();
  return kRows.at(name);
}

const CsvCells* find_data_row(std::string_view name, const std::string& text) {
  for (const CsvCells& row : data_rows(name))
    if (fnmatch(row.text("published").c_str(), text.c_str(), 0) == 0) return &row;
  return nullptr;
}

}  // namespace stepcast

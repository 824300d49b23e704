// Tables as spreadsheets save them, and every cell read in every way.
#include <cmath>

#include "sim/base/csv/csv.h"
#include "tests/fuzz/fuzz.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace stepcast;
  return feed(data, size, [](const std::string& text) {
    const CsvTable table = parse_csv(text, "x.csv");
    for (const CsvRecord& record : table.records) {
      STEPCAST_CHECK(record.fields.size() == table.header.size(), "a record has lost its cells");
      const CsvCells cells(table, record);
      for (const std::string& column : table.header) {
        const auto attempt = [&](auto read) {
          try {
            read();
          } catch (const Error&) {
          }
        };
        attempt([&] {
          const auto whole = cells.integer(column);
          const auto number = cells.number(column);
          STEPCAST_CHECK(whole.has_value() == number.has_value() &&
                             (!whole || static_cast<double>(*whole) == *number),
                         "one cell reads as two numbers");
        });
        attempt(
            [&] { STEPCAST_CHECK(std::isfinite(cells.number(column).value_or(0)), "not finite"); });
        attempt([&] { cells.flag(column); });
      }
    }
  });
}

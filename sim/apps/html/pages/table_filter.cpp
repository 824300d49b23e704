#include "sim/apps/html/pages/table_filter.h"

#include <array>
#include <charconv>
#include <map>

#include "sim/base/embedded_file.h"
#include "sim/base/xml_text.h"

namespace stepcast {
namespace {

// The filter's JavaScript. It stores the search text in the page's URL. A search term that exactly
// equals an entry in a cell matches only that entry, so that "tp 1" does not find "tp 16".
constexpr EmbeddedFile kFilterScript[] = {
#include "table_filter_js.inc"
};

/// Dictionary-encodes a table column for the filter script. Each cell is split into items at ", ".
/// The first output line lists the cells, separated by ";", each as comma-separated base-36 item
/// indices. The following lines are the dictionary, one item per line.
std::string packed_column(const std::vector<TableRow>& rows, std::size_t column) {
  std::map<std::string, std::size_t> numbers;
  std::string cells, words;
  for (const TableRow& row : rows) {
    const std::string& cell = row[column];
    for (std::size_t begin = 0, end = 0; end != std::string::npos; begin = end + 2) {
      end = cell.find(", ", begin);
      const auto [word, is_new] = numbers.emplace(cell.substr(begin, end - begin), numbers.size());
      if (is_new) words += "\n" + xml_escaped(word->first);
      if (!cells.empty()) cells += begin == 0 ? ';' : ',';
      std::array<char, 16> digits{};
      cells.append(digits.begin(),
                   std::to_chars(digits.begin(), digits.end(), word->second, 36).ptr);
    }
  }
  return cells + words;
}

}  // namespace

std::string table_filter(const std::string& label, const std::vector<TableRow>& rows) {
  std::string text = "<div id=\"filter\"><p><label hidden=\"\">" + xml_escaped(label) +
                     " <input type=\"search\" size=\"30\"/></label> <output>" +
                     std::to_string(std::min(rows.size(), kShownRows)) + " of " +
                     std::to_string(rows.size()) + " are shown</output></p>\n";
  for (std::size_t column = 0; column < rows.front().size(); ++column)
    text += "<pre hidden=\"\">" + packed_column(rows, column) + "</pre>\n";
  return text + "</div>\n";
}

std::string_view table_filter_script() { return kFilterScript->text; }

}  // namespace stepcast

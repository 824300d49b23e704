#include "sim/apps/html/pages/page.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <map>
#include <string_view>
#include <utility>

#include "sim/apps/html/drawing/chart.h"
#include "sim/base/embedded_file.h"
#include "sim/base/fingerprint.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/xml_text.h"

namespace stepcast {
namespace {

// A search field for HTML tables that are too long to show in full. A script shows only the rows
// that contain the typed words. The page stores a list of distinct words, and each row as indices
// into that list.

/// Number of rows that a long HTML table shows at once, even if JavaScript is disabled.
inline constexpr std::size_t kShownRows = 50;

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

/// Returns the HTML of the search field and the hidden, encoded rows. It must be placed directly
/// before the table. Each cell is split at ", " into the words that the filter matches, such as "tp
/// 4".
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

constexpr EmbeddedFile kPageStyle[] = {
#include "page_css.inc"
};

constexpr int kRowHeight = 24;

std::string swatch(std::size_t colour) {
  return printed("<span class=\"k\" style=\"background:var(--c%zu)\"></span>",
                 colour % kPageColours);
}

/// Returns `text` escaped for HTML, with no-break spaces that keep numbers and their units on one
/// line. A line break becomes a space.
std::string prose(std::string text) {
  std::ranges::replace(text, '\n', ' ');
  return xml_escaped(with_units_attached(text));
}

/// Returns the HTML of a table row. `before` is inserted at the start of the first cell. `labels`
/// has the column titles to show with the cells when a narrow screen displays the row as a card; it
/// may be empty.
std::string row_text(const TableRow& cells, const char* tag, const std::vector<bool>& is_text,
                     const std::string& before = "", const TableRow& labels = {},
                     bool is_chosen = false) {
  std::string text = is_chosen ? "<tr class=\"chosen\" aria-current=\"true\">" : "<tr>";
  for (std::size_t column = 0; column < cells.size(); ++column) {
    // Only long cells may wrap. Otherwise a narrow column could end up with one word per line.
    const bool is_long = is_long_cell(cells, column);
    text += printed("<%s%s", tag,
                    is_long           ? " class=\"long\""
                    : is_text[column] ? " class=\"t\""
                                      : "");
    const bool names_row = column == 0 || (column == 1 && is_text[column]);
    if (column < labels.size() && !names_row)
      text += " data-label=\"" + xml_escaped(labels[column]) + "\"";
    text += ">" + (column == 0 ? before : "") +
            (is_long ? prose(cells[column]) : xml_escaped(cells[column])) + "</" + tag + ">";
  }
  return text + "</tr>\n";
}

/// Returns the opening tag of a container that scrolls on small screens. It is focusable, so that
/// it can be scrolled with the keyboard.
std::string scrolling_region(const std::string& label) {
  return "<div class=\"wide\" tabindex=\"0\" role=\"region\" aria-label=\"" + xml_escaped(label) +
         "\">";
}

constexpr std::string_view kUnitsAfterNumbers =
    "% k M B T x USD ns us ms s min h hours days years KiB MiB GiB TiB kB MB GB TB Gb TFLOP PFLOP "
    "W kW MW Wh kWh MWh GWh GPU GPUs tokens";

constexpr std::string_view kStackingPrefix = "stacks-below-";

/// The CSS rules that show a table's rows as cards. "@" is replaced by the table's selector.
constexpr std::string_view kStackingRules =
    "@, @ tbody { display: block; } "
    "@ thead { position: absolute; width: 1px; height: 1px; overflow: hidden; "
    "clip-path: inset(50%); } "
    "@ tbody tr { display: flex; flex-wrap: wrap; gap: .15em .9em; padding: .5em .4em; "
    "border-bottom: 1px solid var(--line); } "
    "@ td { min-width: 0; padding: 0; border: 0; text-align: left; } "
    "@ td:first-child, @ td:first-child + .t { font-weight: 600; } "
    "@ tbody tr::before { content: ''; flex-basis: 100%; order: 1; } "
    "@ [data-label] { order: 2; } "
    "@ .long { flex: 1 0 12em; } "
    "@ td:empty { display: none; } "
    "@ [data-label]::before { content: attr(data-label); display: block; color: var(--quiet); "
    "font-size: .85em; }";

/// Returns the width in em that a cell needs in a wide font, such as DejaVu Sans.
double width_of_cell(const TableRow& cells, std::size_t column) {
  constexpr double kLetter = 0.6, kWrapped = 12;
  return is_long_cell(cells, column) ? kWrapped
                                     : kLetter * static_cast<double>(cells[column].size());
}

/// Returns the width in em that a column's title needs. A title is bold, and wraps between words.
double width_of_title(const std::string& title) {
  constexpr double kBoldLetter = 0.72;
  std::size_t longest = 0;
  for (const std::string& word : split_at(title, " ")) longest = std::max(longest, word.size());
  return kBoldLetter * static_cast<double>(longest);
}

}  // namespace

std::string svg_bar(double x, int y, double width, int height, std::size_t colour,
                    const std::string& title) {
  return printed("<rect x=\"%.1f\" y=\"%d\" width=\"%.1f\" height=\"%d\" fill=\"var(--c%zu)\">", x,
                 y, width, height, colour % kPageColours) +
         "<title>" + xml_escaped(title) + "</title></rect>\n";
}

std::string svg_dot(double x, double y, double radius, std::size_t colour,
                    const std::string& title) {
  return printed("<circle cx=\"%.1f\" cy=\"%.1f\" r=\"%.0f\" fill=\"var(--c%zu)\" ", x, y, radius,
                 colour) +
         "stroke=\"var(--ground)\"><title>" + xml_escaped(title) + "</title></circle>\n";
}

Page::Page(const std::string& title) : title_(title), headline_(title) {}

void Page::heading(const std::string& text) {
  end_section();
  const std::string markup = "<h2>" + xml_escaped(text) + "</h2>";
  body_ += (folds_ ? "<details><summary>" + markup + "</summary>" : markup) + "\n";
  is_in_section_ = folds_;
}

void Page::end_section() {
  if (std::exchange(is_in_section_, false)) body_ += "</details>\n";
}

void Page::paragraph(const std::string& text) { body_ += "<p>" + prose(text) + "</p>\n"; }

void Page::preformatted(const std::string& text) {
  body_ += "<pre>";
  // xml_escaped() replaces every control character, including a line break.
  for (std::string_view rest = text; !rest.empty();)
    body_ += xml_escaped(take_until('\n', rest)) + "\n";
  body_ += "</pre>\n";
}

void Page::lead(const std::string& text) {
  begin_group("lead");
  paragraph(text);
  end_group();
}

void Page::list(const std::vector<std::string>& items) {
  body_ += "<ul>\n";
  for (const std::string& item : items) body_ += "<li>" + prose(item) + "</li>\n";
  body_ += "</ul>\n";
}

void Page::begin_group(const std::string& name) { body_ += "<div class=\"" + name + "\">\n"; }

void Page::end_group() { body_ += "</div>\n"; }

void Page::labeled_lines(const std::vector<std::pair<std::string, std::string>>& lines) {
  body_ += "<dl>\n";
  for (const auto& [label, text] : lines)
    body_ += (label.empty() ? "" : "<dt>" + xml_escaped(label) + "</dt>") + "<dd>" + prose(text) +
             "</dd>\n";
  body_ += "</dl>\n";
}

void Page::cards(const std::vector<Card>& cards) {
  body_ += "<div class=\"cards\">\n";
  for (const Card& card : cards) {
    std::string note;
    for (const std::string& line : split_at(card.note, "\n"))
      note += (note.empty() ? "" : "\n") + prose(line);
    body_ += "<div><span>" + xml_escaped(card.label) + "</span><b>" + prose(card.value) +
             "</b><span>" + note + "</span></div>\n";
  }
  body_ += "</div>\n";
}

void Page::table(const TableRow& header, const std::vector<TableRow>& rows, std::size_t text_from,
                 const std::vector<std::size_t>& colours) {
  std::size_t columns = header.size();
  for (const TableRow& row : rows) columns = std::max(columns, row.size());
  std::vector<bool> is_text(std::min(text_from, columns), false);
  is_text.resize(columns, true);
  table(header, rows, is_text, colours);
}

void Page::table(const TableRow& header, const std::vector<TableRow>& rows,
                 const std::vector<bool>& is_text, const std::vector<std::size_t>& colours,
                 std::optional<std::size_t> chosen) {
  const std::string name = stacking_class(header, rows);
  if (!name.empty() && style_.find("." + name) == std::string::npos) style_ += stacking_style(name);
  body_ += scrolling_region(header.front()) +
           (name.empty() ? "<table>" : "<table class=\"" + name + "\">") + "<thead>" +
           row_text(header, "th", is_text) + "</thead><tbody>\n";
  const TableRow labels = name.empty() ? TableRow() : header;
  for (std::size_t row = 0; row < rows.size(); ++row)
    body_ += row_text(rows[row], "td", is_text, row < colours.size() ? swatch(colours[row]) : "",
                      labels, chosen == row);
  body_ += "</tbody></table></div>\n";
}

void Page::long_table(const std::string& label, const TableRow& header,
                      const std::vector<TableRow>& rows, std::size_t text_from) {
  body_ += table_filter(label, rows);
  const auto shown = static_cast<std::ptrdiff_t>(std::min(rows.size(), kShownRows));
  table(header, {rows.begin(), rows.begin() + shown}, text_from);
  script_ = table_filter_script();
}

void Page::bars(const std::vector<std::pair<std::string, std::vector<BarPart>>>& rows,
                const std::string& axis, double limit) {
  const double most = limit > 0 ? 100 / limit : 100;
  std::string shapes, title;
  int y = 0;
  for (const auto& [name, parts] : rows) {
    shapes += bar_name_label(y + 16, name);
    title += (title.empty() ? "" : "; ") + name;
    double x = kBarsLeft;
    for (const BarPart& part : parts) {
      const double width = part.share * kBarsLength;
      if (width < 0.05) continue;
      shapes += svg_bar(x, y + 2, width, kRowHeight - 5, part.colour,
                        part.name + printed(", %.1f %%", most * part.share));
      x += width;
    }
    y += kRowHeight;
  }
  if (limit > 0) {
    const double x = kBarsLeft + limit * kBarsLength;
    shapes += svg_line(x, 0, x, y, "class=\"limit\"");
  }
  for (const double tick : round_ticks(0, most, 6))
    if (tick <= most)
      shapes +=
          svg_text(kBarsLeft + tick / most * kBarsLength, y + 16, printed("%g %%", tick), "middle");
  shapes += svg_text(kBarsLeft + kBarsLength / 2.0, y + 36, axis, "middle");
  drawing(kDrawingWidth, y + kAxisHeight, title, shapes);
}

void Page::legend(const std::vector<std::pair<std::string, std::size_t>>& colours) {
  body_ += "<p class=\"legend\">";
  for (const auto& [name, colour] : colours)
    body_ += "<span>" + swatch(colour) + xml_escaped(name) + "</span>";
  body_ += "</p>\n";
}

void Page::drawing(int width, int height, const std::string& title, const std::string& svg) {
  body_ += printed("<svg viewBox=\"0 0 %d %d\" role=\"img\" aria-label=\"", width, height) +
           xml_escaped(title) + "\">\n" + svg + "</svg>\n";
}

void Page::picture(const std::string& svg, const std::string& says, bool detailed) {
  std::string address;
  for (const char c : svg)
    address += std::string_view("%#\"<>&\n").find(c) == std::string_view::npos
                   ? std::string(1, c)
                   : printed("%%%02X", static_cast<unsigned>(c));
  if (detailed) body_ += scrolling_region("drawing");
  body_ += "<img src=\"data:image/svg+xml," + address + "\" alt=\"" + xml_escaped(says) + "\"/>\n";
  if (detailed) body_ += "</div>\n";
}

std::string Page::text() const {
  std::string policy = "default-src 'none'; img-src data:; style-src 'unsafe-inline'";
  std::string body = "<main>\n<h1>" + prose(headline_) + "</h1>\n" + body_ + "</main>\n";
  if (!script_.empty()) {
    // The nonce is a hash of the page and not random, so that the same input gives the same bytes.
    const std::string nonce = std::to_string(fingerprint(body));
    policy += "; script-src 'nonce-" + nonce + "'";
    body += "<script nonce=\"" + nonce + "\">//<![CDATA[\n" + script_ + "//]]></script>\n";
  }
  return "<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\"/>\n"
         "<meta http-equiv=\"Content-Security-Policy\" content=\"" +
         policy +
         "\"/>\n"
         "<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\"/>\n<title>" +
         xml_escaped(title_) + "</title>\n<style>\n" + std::string(kPageStyle->text) + style_ +
         "</style>\n</head>\n<body>\n" + body + "</body>\n</html>\n";
}

bool is_long_cell(const TableRow& cells, std::size_t column) {
  constexpr std::size_t kLongCell = 36, kLongRemark = 20;  // characters
  return cells[column].size() > (column + 1 == cells.size() ? kLongRemark : kLongCell);
}

std::string with_units_attached(const std::string& text) {
  constexpr std::string_view kNoBreakSpace = "\xc2\xa0";
  std::string result;
  bool follows_number = false;
  for (std::size_t begin = 0; begin <= text.size();) {
    const std::size_t end = std::min(text.find(' ', begin), text.size());
    const std::string_view word = std::string_view(text).substr(begin, end - begin);
    const bool is_unit =
        follows_number && word.find_first_of("\"'") == std::string_view::npos &&
        is_listed(word.substr(0, word.find_first_of(".,;:)/")), kUnitsAfterNumbers);
    if (begin > 0) result += is_unit ? kNoBreakSpace : " ";
    result += word;
    // Treat a multiplier as part of the number, so that the unit in "73.3 k USD" is attached too.
    follows_number = (is_unit && is_listed(word, "k M B T")) ||
                     (!word.empty() && word.back() >= '0' && word.back() <= '9');
    begin = end + 1;
  }
  return result;
}

std::string bar_name_label(int y, const std::string& name) {
  constexpr double kLettersThatFit = 14, kLetterWidthInEm = 0.58, kUsualSize = 10.5;
  const auto letters = static_cast<double>(name.size());
  if (letters <= kLettersThatFit) return svg_text(0, y, name);
  const double size = std::min(kUsualSize, kBarsLeft / (kLetterWidthInEm * letters));
  return svg_text(0, y, name, "start", printed("style=\"font-size:%.1fpx\"", size));
}

std::string stacking_class(const TableRow& header, const std::vector<TableRow>& rows) {
  constexpr double kPadding = 1, kSwatch = 1.4, kNarrowestScreen = 24;
  // Widths are rounded up to a multiple of this many em, so that similar tables share one CSS
  // class.
  constexpr int kStep = 4;
  double width = kSwatch;
  for (std::size_t column = 0; column < header.size(); ++column) {
    double widest = width_of_title(header[column]);
    for (const TableRow& row : rows)
      if (column < row.size()) widest = std::max(widest, width_of_cell(row, column));
    width += widest + kPadding;
  }
  if (width <= kNarrowestScreen) return "";
  return std::string(kStackingPrefix) +
         std::to_string(kStep * static_cast<int>(std::ceil(width / kStep))) + "em";
}

std::string stacking_style(const std::string& name) {
  std::string rules;
  for (const char letter : kStackingRules)
    rules += letter == '@' ? "." + name : std::string(1, letter);
  return "@container (max-width: " + name.substr(kStackingPrefix.size()) + ") { " + rules + " }\n";
}

}  // namespace stepcast

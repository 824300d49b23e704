// Builds a self-contained HTML page that makes no network requests. Every chart also appears as a
// table, so that it can be read aloud, printed, searched and copied.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace stepcast {

/// A key number that an HTML page shows in a box, with a label and a note of one or more lines.
struct Card {
  std::string label, value, note;
};

/// A segment of a stacked bar chart. Each `colour` index keeps one meaning throughout an HTML page.
struct BarPart {
  std::string name;  ///< shown in the tooltip, with the fraction
  double share = 0;  ///< fraction of the bar's full length
  std::size_t colour = 0;
};

/// The width of SVG drawings, in viewBox units. Browsers scale drawings to the page, and at this
/// width their labels remain legible on a phone.
inline constexpr int kDrawingWidth = 640;
/// Where horizontal bars begin in a drawing, after their names, and their full length.
inline constexpr int kBarsLeft = 130, kBarsLength = kDrawingWidth - kBarsLeft - 30;

/// The number of colors in the palette. Most people can distinguish them, in both light and dark
/// mode.
inline constexpr std::size_t kPageColours = 10;

using TableRow = std::vector<std::string>;

/// The height that the ticks and the title of a horizontal axis take below a chart.
inline constexpr int kAxisHeight = 44;

/// These return SVG shapes in a color of the page's palette, with the tooltip `title`.
std::string svg_bar(double x, int y, double width, int height, std::size_t colour,
                    const std::string& title);
std::string svg_dot(double x, double y, double radius, std::size_t colour,
                    const std::string& title);

class Page {
 public:
  explicit Page(const std::string& title);

  /// Shows `text` at the top of the page in place of the title, which the browser's tab keeps.
  void set_headline(const std::string& text) { headline_ = text; }
  void heading(const std::string& text);
  /// Makes each later heading start a collapsed section (a <details> element), which the reader can
  /// expand.
  void fold_sections() { folds_ = true; }
  /// Ends the current collapsed section, so that the following content is always shown.
  void end_section();
  void paragraph(const std::string& text);
  /// Adds a prominent paragraph, such as the sentence that says what a chart shows.
  void lead(const std::string& text);
  void preformatted(const std::string& text);
  void list(const std::vector<std::string>& items);
  /// Wraps what is added until end_group() in an element of the CSS class `name`.
  void begin_group(const std::string& name);
  void end_group();
  /// Appends CSS rules to the page's style sheet.
  void add_style(std::string_view css) { style_ += css; }
  /// Adds a definition list of (label, text) pairs. A text with an empty label is listed under the
  /// previous label.
  void labeled_lines(const std::vector<std::pair<std::string, std::string>>& lines);
  void cards(const std::vector<Card>& cards);
  /// Adds a table. The first column and the columns from `text_from` on are text; the others are
  /// numbers. If `colours` is given, row i starts with a swatch of colours[i], to match it to a
  /// chart.
  void table(const TableRow& header, const std::vector<TableRow>& rows,
             std::size_t text_from = std::size_t(-1), const std::vector<std::size_t>& colours = {});
  /// Adds a table. Column i holds text if is_text[i] is true, and numbers otherwise. The row with
  /// the index `chosen` is highlighted.
  void table(const TableRow& header, const std::vector<TableRow>& rows,
             const std::vector<bool>& is_text, const std::vector<std::size_t>& colours,
             std::optional<std::size_t> chosen = {});
  /// Adds a table that shows only its first rows, with a search field labeled `label` to find the
  /// others. A page may have at most one such table, and `rows` must not be empty.
  void long_table(const std::string& label, const TableRow& header,
                  const std::vector<TableRow>& rows, std::size_t text_from);
  /// Adds a chart with one named horizontal bar per row, above a percent axis with the title
  /// `axis`. If `limit` is set, 100 % lies at that fraction of the full bar length and is marked by
  /// a line.
  void bars(const std::vector<std::pair<std::string, std::vector<BarPart>>>& rows,
            const std::string& axis, double limit = 0);
  /// Adds a color legend for the adjacent charts.
  void legend(const std::vector<std::pair<std::string, std::size_t>>& colours);
  /// Adds an inline SVG drawing. `svg` has its shapes, styled with the CSS classes of page.css;
  /// `title` describes them.
  void drawing(int width, int height, const std::string& title, const std::string& svg);

  /// Embeds an SVG document as an image, so that its styles do not affect the page. `says` is the
  /// alt text. If `detailed` is true, a narrow window scrolls the image instead of shrinking it,
  /// except on a phone.
  void picture(const std::string& svg, const std::string& says, bool detailed = false);

  std::string text() const;
  const std::string& body() const { return body_; }  ///< the content, without the headline

 private:
  std::string title_, headline_, body_, script_, style_;
  bool folds_ = false, is_in_section_ = false;
};

// Helpers that keep an HTML page readable on a narrow screen, without JavaScript.

/// Returns whether the cell in `column` is long enough to wrap. The last column, which holds
/// remarks, has a lower length threshold.
bool is_long_cell(const TableRow& cells, std::size_t column);

/// Returns `text` with a no-break space between each number and its unit. A unit followed by a
/// closing quote keeps its ordinary space, because the reader may copy the quoted value into a
/// scenario file.
std::string with_units_attached(const std::string& text);

/// Returns the SVG label of a horizontal bar. A long name gets a font that fits before the bar.
std::string bar_name_label(int y, const std::string& name);

/// Returns a CSS class such as "stacks-below-40em", which shows the table's rows as cards when less
/// than its estimated width is available. Returns "" if the table fits any screen.
std::string stacking_class(const TableRow& header, const std::vector<TableRow>& rows);

/// Returns the CSS rules for the class `name`, a result of stacking_class(). If the table is too
/// wide for its container, the rules show each row as a card. Cells without a data-label attribute
/// form the card's first line.
std::string stacking_style(const std::string& name);

}  // namespace stepcast

// A web page in one file, which makes no request to anywhere. What it draws it also says in a
// table, so that it can be read aloud, printed, searched and copied.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

namespace stepcast {

/// A figure that a reader wants first.
struct Card {
  std::string label, value, note;
};

/// A piece of a bar. Pieces of one `colour` mean the same on the whole page.
struct BarPart {
  std::string name;  ///< shown under the pointer, with the share
  double share = 0;  ///< of the bar's full length
  std::size_t colour = 0;
};

/// Of drawings; browsers scale them to the page.
inline constexpr int kDrawingWidth = 960;

/// Colours that most people can tell apart, in light and dark.
inline constexpr std::size_t kPageColours = 8;

using TableRow = std::vector<std::string>;

class Page {
 public:
  explicit Page(const std::string& title);

  void heading(const std::string& text);
  void paragraph(const std::string& text);
  void cards(const std::vector<Card>& cards);
  /// The first column is text, all others are figures, unless `text_from` says where text begins
  /// again. `colours`: of the pieces of bars that the rows stand for, if they do.
  void table(const TableRow& header, const std::vector<TableRow>& rows,
             std::size_t text_from = std::size_t(-1), const std::vector<std::size_t>& colours = {});
  /// Shows the first rows, and a field with this label that finds the others. A page has one such
  /// table at most, and that has a row at least.
  void long_table(const std::string& label, const TableRow& header,
                  const std::vector<TableRow>& rows, std::size_t text_from);
  /// One bar over the other, each with its name. A line stands at `limit`, where there is one.
  void bars(const std::vector<std::pair<std::string, std::vector<BarPart>>>& rows,
            double limit = 0);
  /// What the colours of the figures around it mean.
  void legend(const std::vector<std::pair<std::string, std::size_t>>& colours);
  /// `svg`: shapes of page.css's classes, drawn by the caller. `title` says what they show.
  void drawing(int width, int height, const std::string& title, const std::string& svg);

  /// A document of SVG, which keeps its style to itself. `says`: for who can't see it.
  void picture(const std::string& svg, const std::string& says);

  std::string text() const;

 private:
  std::string title_, body_, script_;
};

/// The same frame around a body of the caller's, with a script that runs by its `nonce`. What such
/// a page may load is for its server to say.
std::string page_with_script(const std::string& title, const std::string& body,
                             const std::string& script, const std::string& nonce);

}  // namespace stepcast

// A result as people read it. It is described once, and rendered as text (to_text()) or as a page
// (sim/html/pages/document_page.h).
//
//   Document document(Detail::kUsual);
//   document.title("Llama 3 70B");
//   document.line("step time", "6.5 s");
//   document.figure("timeline");  // Only a page draws it.
//   std::fputs(to_text(document).c_str(), stdout);
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "sim/base/document/table.h"
#include "sim/base/text/text_wrap.h"

namespace stepcast {

/// How much a document says. Each level has all that the one before it has.
enum class Detail : std::uint8_t {
  kUsual,
  kVerbose,  ///< adds the method
  kPage,     ///< adds headings, figures, and the warnings that a terminal gets on standard error
};

class Document {
 public:
  struct Title {
    std::string text;
  };
  struct Heading {
    std::string text;
  };
  struct Paragraph {
    std::string text;
    std::string_view separator;  ///< A line may break after it.
    std::size_t width;
  };
  struct Line {
    std::string label, text;
    std::string_view separator;
  };
  struct List {
    std::vector<std::string> items;
  };
  struct Figure {
    std::string name;
  };
  struct Group {
    std::string name;  ///< empty at its end
  };
  struct Gap {};
  using Block = std::variant<Title, Heading, Paragraph, Line, List, Table, Figure, Group, Gap>;

  /// A terminal's lines have `width` columns, and the texts of its labeled lines begin at `margin`.
  explicit Document(Detail detail, std::size_t width = kTextWidth, std::size_t margin = 18)
      : detail_(detail), width_(width), margin_(margin) {}

  bool shows(Detail detail) const { return detail <= detail_; }

  void title(std::string text) { blocks_.emplace_back(Title{std::move(text)}); }
  /// Adds a paragraph that belongs to the title, and is not indented.
  void subtitle(std::string text) { title(std::move(text)); }
  void heading(std::string text) { blocks_.emplace_back(Heading{std::move(text)}); }
  /// Adds a heading that a terminal does without.
  void page_heading(std::string text) {
    if (shows(Detail::kPage)) heading(std::move(text));
  }
  /// Adds nothing for an empty text.
  void paragraph(std::string text, std::string_view separator = " ") {
    if (!text.empty()) blocks_.emplace_back(Paragraph{std::move(text), separator, width_});
  }
  /// Adds a paragraph that people search for, so it stays on one line of the usual width.
  void sentence(std::string text) {
    blocks_.emplace_back(Paragraph{std::move(text), " ", kTextWidth});
  }
  /// Adds a labeled line. One with an empty label continues the line before it.
  void line(std::string label, std::string text, std::string_view separator = " ") {
    blocks_.emplace_back(Line{std::move(label), std::move(text), separator});
  }
  void lines(const std::vector<std::pair<std::string, std::string>>& labeled) {
    for (const auto& [label, text] : labeled) line(label, text);
  }
  void list(std::vector<std::string> items) {
    if (!items.empty()) blocks_.emplace_back(List{std::move(items)});
  }
  void table(Table table) { blocks_.emplace_back(std::move(table)); }
  /// Adds the warnings about a command's inputs.
  void input_warnings(const std::vector<std::string>& warnings) {
    for (const std::string& warning : warnings)
      if (shows(Detail::kPage)) paragraph("Warning: " + warning);
  }
  /// Reserves a place for what the page draws under this name.
  void figure(std::string name) { blocks_.emplace_back(Figure{std::move(name)}); }
  /// On a page, the blocks until end_group() have the CSS class `name`.
  void begin_group(std::string name) { blocks_.emplace_back(Group{std::move(name)}); }
  void end_group() { begin_group(""); }
  /// Adds an empty line in a terminal.
  void gap() { blocks_.emplace_back(Gap{}); }

  const std::vector<Block>& blocks() const { return blocks_; }
  std::size_t width() const { return width_; }
  std::size_t margin() const { return margin_; }

 private:
  Detail detail_;
  std::size_t width_, margin_;
  std::vector<Block> blocks_;
};

std::string to_text(const Document& document);

}  // namespace stepcast

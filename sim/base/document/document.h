// A human-readable report. A command builds it once, and it is then rendered as terminal text
// (to_text()) or as an HTML page (sim/apps/html/pages/document_page.h).
//
//   Document document(Detail::kUsual);
//   document.title("Llama 3 70B");
//   document.line("step time", "6.5 s");
//   document.figure("timeline");  // Drawn only in HTML.
//   std::fputs(to_text(document).c_str(), stdout);
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "sim/base/document/table.h"
#include "sim/base/messages/note.h"
#include "sim/base/text/text_wrap.h"

namespace stepcast {

/// The level of detail of a document. Each level includes the content of the previous ones.
enum class Detail : std::uint8_t {
  kUsual,    ///< the main result, which fits on one terminal screen (screen.h)
  kVerbose,  ///< adds details, and how the result was computed
  kPage,     ///< for HTML: adds headings, charts, and the warnings that a terminal has on stderr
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
    std::string_view separator;  ///< A line may break after this separator.
    std::size_t width;
  };
  struct Line {
    std::string label, text;
    std::string_view separator;
    std::size_t width;
  };
  struct List {
    std::vector<std::string> items;
    std::size_t width;
  };
  struct Command {
    std::string label;
    std::vector<std::string> words;  ///< shell-quoted arguments; a line may break between them
  };
  struct Verbatim {
    std::string text;  ///< whole lines
  };
  struct Figure {
    std::string name;
  };
  struct Group {
    std::string name;  ///< the CSS class; an empty name ends the current group
  };
  struct Gap {};
  struct Details {};
  using Block = std::variant<Title, Heading, Paragraph, Line, List, Command, Table, Verbatim,
                             Figure, Group, Gap, Details>;

  /// Creates an empty document. In a terminal, lines wrap at `width` columns, and the text after a
  /// line's label begins at column `margin`.
  explicit Document(Detail detail, std::size_t width = kTextWidth, std::size_t margin = 18)
      : detail_(detail), width_(width), margin_(margin) {}

  bool shows(Detail detail) const { return detail <= detail_; }

  /// Marks the next block as optional, so that to_screen() may omit it to fit the terminal, as in
  /// `document.optional(Need::kLow).paragraph(text)`.
  Document& optional(Need need) { return next_need_ = need, *this; }
  /// Ends the main result and begins the details. On an HTML page, each later heading starts a
  /// collapsible section. In a terminal, later lines wrap at `width` columns.
  void begin_details(std::size_t width = kTextWidth) {
    add(Details{});
    width_ = width;
  }

  void title(std::string text) { add(Title{std::move(text)}); }
  /// Adds a paragraph that belongs to the title, and is not indented. Adds nothing for an empty
  /// text.
  void subtitle(std::string text) {
    if (!text.empty()) title(std::move(text));
  }
  /// Adds the title that a page needs, for an answer whose text has none.
  void page_title(std::string text) {
    if (shows(Detail::kPage)) title(std::move(text));
  }
  void heading(std::string text) { add(Heading{std::move(text)}); }
  /// Adds a heading that appears on an HTML page but not in a terminal.
  void page_heading(std::string text) {
    if (shows(Detail::kPage)) heading(std::move(text));
  }
  /// Adds a paragraph whose lines may break after `separator`. Adds nothing if `text` is empty.
  void paragraph(std::string text, std::string_view separator = " ") {
    if (!text.empty()) add(Paragraph{std::move(text), separator, width_});
    next_need_ = Need::kEssential;
  }
  /// Adds a paragraph that wraps at the full kTextWidth even in a narrower document. Use it for
  /// text that users grep for, which should stay on one line.
  void sentence(std::string text) { add(Paragraph{std::move(text), " ", kTextWidth}); }
  /// Adds a line with a label and a text. If `label` is empty, the text appears under the previous
  /// line's label.
  void line(std::string label, std::string text, std::string_view separator = " ") {
    add(Line{std::move(label), std::move(text), separator, width_});
  }
  void lines(const std::vector<std::pair<std::string, std::string>>& labeled) {
    for (const auto& [label, text] : labeled) line(label, text);
  }
  void list(std::vector<std::string> items) {
    if (!items.empty()) add(List{std::move(items), width_});
    next_need_ = Need::kEssential;
  }
  /// Adds a shell command for the user to copy. `words` are its shell-quoted arguments.
  void command(std::string label, std::vector<std::string> words) {
    add(Command{std::move(label), std::move(words)});
  }
  void table(Table table) { add(std::move(table)); }
  /// Adds lines whose layout is fixed, such as a table that other programs parse.
  void verbatim(std::string text) {
    if (!text.empty()) add(Verbatim{std::move(text)});
  }
  /// Marks the place of the warnings, unless an earlier call has. By default, they precede the
  /// details and the ending; on a page, they follow the title.
  void place_warnings() {
    if (warnings_at_ == SIZE_MAX) warnings_at_ = blocks_.size(), warnings_width_ = width_;
  }
  /// Declares that the document states the notes with `code` in its own words.
  void explains(std::string code) { explained_.push_back(std::move(code)); }
  bool has_explained(const std::string& code) const;
  /// Inserts `texts` at the place of the warnings. A short answer has only the first few.
  void insert_warnings(const std::vector<std::string>& texts);
  /// Begins the advice on further commands, which only a terminal shows.
  void begin_ending() {
    ending_at_ = std::min(ending_at_, blocks_.size());
    gap();
  }
  void remove_ending();
  /// Inserts `sentences` before the title, such as the result of a check.
  void open_with(const std::vector<std::string>& sentences);
  /// Adds a placeholder for the chart called `name`, which only an HTML page draws.
  void figure(std::string name) { add(Figure{std::move(name)}); }
  /// Starts a group of blocks, which ends at end_group(). In HTML, the group has the CSS class
  /// `name`.
  void begin_group(std::string name) { add(Group{std::move(name)}); }
  void end_group() { begin_group(""); }
  /// Adds an empty line in a terminal.
  void gap() { add(Gap{}); }

  const std::vector<Block>& blocks() const { return blocks_; }
  /// Returns the priority of each block, in the order of blocks().
  const std::vector<Need>& needs() const { return needs_; }
  std::size_t margin() const { return margin_; }

 private:
  void add(Block block) {
    blocks_.push_back(std::move(block));
    needs_.push_back(std::exchange(next_need_, Need::kEssential));
  }

  Detail detail_;
  std::size_t width_, margin_;
  std::vector<Block> blocks_;
  std::vector<Need> needs_;
  Need next_need_ = Need::kEssential;
  std::size_t warnings_at_ = SIZE_MAX, ending_at_ = SIZE_MAX;  ///< indices into `blocks_`
  std::size_t warnings_width_ = kTextWidth;
  std::vector<std::string> explained_;
};

/// Renders one block as terminal text. In a labeled line, the text after the label starts at column
/// `margin`.
std::string to_text(const Document::Block& block, std::size_t margin);
std::string to_text(const Document& document);

}  // namespace stepcast

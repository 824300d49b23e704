#include "sim/apps/html/pages/document_page.h"

#include <algorithm>
#include <span>

#include "sim/base/error.h"
#include "sim/base/version.h"

namespace stepcast {
namespace {

class BlockWriter {
 public:
  BlockWriter(Page& page, const Charts& charts) : page_(page), charts_(charts) {}

  void write(const Document::Block& block) {
    if (!std::holds_alternative<Document::Line>(block)) end_lines();
    std::visit([&](const auto& kind) { add(kind); }, block);
  }

  /// Writes the pending labeled lines. Consecutive lines form one definition list.
  void end_lines() {
    if (!lines_.empty()) page_.labeled_lines(std::exchange(lines_, {}));
  }

 private:
  void add(const Document::Title& subtitle) { page_.lead(subtitle.text); }
  void add(const Document::Gap&) {}
  // Suggested shell commands are omitted from HTML pages, because the reader may not have the files
  // that the commands refer to.
  void add(const Document::Command&) {}
  void add(const Document::Details&) { page_.fold_sections(); }
  void add(const Document::Heading& heading) { page_.heading(heading.text); }
  void add(const Document::Paragraph& paragraph) { page_.paragraph(paragraph.text); }
  void add(const Document::Line& line) { lines_.emplace_back(line.label, line.text); }
  void add(const Document::List& list) { page_.list(list.items); }
  void add(const Document::Verbatim& lines) { page_.preformatted(lines.text); }
  void add(const Document::Group& group) {
    group.name.empty() ? page_.end_group() : page_.begin_group(group.name);
  }
  void add(const Document::Figure& figure) {
    if (charts_.empty()) return;
    STEPCAST_CHECK(charts_.contains(figure.name), "no figure is called " + figure.name);
    charts_.at(figure.name)(page_);
  }

  /// If the first column has no title and the second holds text, prepends the first column's cells
  /// (row markers) to the second and drops the first. Every column of an HTML table needs a header.
  static Table with_marks_joined(Table table) {
    if (table.columns.size() < 2 || !table.columns[0].title.empty() || !table.columns[1].is_text)
      return table;
    table.columns.erase(table.columns.begin());
    for (Table::Row& row : table.rows) {
      row.cells.at(1).insert(0, row.cells[0] + " ");
      row.cells.erase(row.cells.begin());
    }
    return table;
  }

  void add(const Table& given) {
    const Table table = with_marks_joined(given);
    TableRow header;
    std::vector<bool> is_text;
    for (const Table::Column& column : table.columns) {
      header.push_back(column.title);
      is_text.push_back(column.is_text);
    }
    std::vector<TableRow> rows, notes;
    std::vector<std::size_t> colours;
    std::size_t longest_note = 0;
    std::optional<std::size_t> chosen;
    for (const Table::Row& row : table.rows) {
      if (row.is_chosen) chosen = rows.size();
      TableRow& cells = rows.emplace_back(row.cells);
      cells.insert(cells.end() - 1, table.columns.size() - cells.size(), "-");
      if (row.colour) colours.push_back(*row.colour);
      std::string text;
      for (const std::string& note : row.notes) text += (text.empty() ? "" : "; ") + note;
      longest_note = std::max(longest_note, text.size());
      notes.push_back({cells.front(), cells.size() > 1 ? cells[1] : "", std::move(text)});
    }
    // Short notes become an extra column. Long notes would not fit next to the numbers, so they go
    // in a second table, which repeats the first two columns to identify the rows.
    constexpr std::size_t kLongestBeside = 70;
    const bool needs_second_table = longest_note > kLongestBeside && header.size() > 2;
    if (longest_note > 0 && !needs_second_table) {
      header.push_back(table.notes_title);
      is_text.push_back(true);
      for (std::size_t i = 0; i < rows.size(); ++i) rows[i].push_back(notes[i].back());
    }
    page_.table(header, rows, is_text, colours, chosen);
    if (needs_second_table)
      page_.table({header[0], header[1], table.notes_title}, notes, {false, is_text[1], true},
                  colours, chosen);
  }

  Page& page_;
  const Charts& charts_;
  std::vector<std::pair<std::string, std::string>> lines_;
};

void add_blocks(Page& page, std::span<const Document::Block> blocks, const Charts& charts) {
  BlockWriter writer(page, charts);
  for (const Document::Block& block : blocks) writer.write(block);
  writer.end_lines();
}

}  // namespace

void add_document(Page& page, const Document& document, const Charts& charts) {
  add_blocks(page, document.blocks(), charts);
}

std::string finished_page(Page& page) {
  page.end_section();
  page.paragraph("Predicted by stepcast " + std::string(stepcast_version()) + ".");
  return page.text();
}

std::string document_page(const Document& document, const Charts& charts,
                          const std::function<void(Page&)>& add_opening) {
  Page page(std::get<Document::Title>(document.blocks().front()).text);
  if (add_opening) add_opening(page);
  add_blocks(page, std::span(document.blocks()).subspan(1), charts);
  return finished_page(page);
}

std::string document_html(const Document& document) {
  Page page("");
  add_document(page, document, {});
  page.end_section();
  return page.body();
}

}  // namespace stepcast

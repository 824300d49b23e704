#include "sim/html/pages/document_page.h"

#include <algorithm>
#include <span>

#include "sim/base/error.h"
#include "sim/base/version.h"

namespace stepcast {
namespace {

class BlockWriter {
 public:
  BlockWriter(Page& page, const Figures& figures) : page_(page), figures_(figures) {}

  void write(const Document::Block& block) {
    if (!std::holds_alternative<Document::Line>(block)) end_lines();
    std::visit([&](const auto& kind) { add(kind); }, block);
  }

  /// Labeled lines that follow each other are one table.
  void end_lines() {
    if (!lines_.empty()) page_.labeled_lines(std::exchange(lines_, {}));
  }

 private:
  void add(const Document::Title& subtitle) { page_.paragraph(subtitle.text); }
  void add(const Document::Gap&) {}
  void add(const Document::Heading& heading) { page_.heading(heading.text); }
  void add(const Document::Paragraph& paragraph) { page_.paragraph(paragraph.text); }
  void add(const Document::Line& line) { lines_.emplace_back(line.label, line.text); }
  void add(const Document::List& list) { page_.list(list.items); }
  void add(const Document::Group& group) {
    group.name.empty() ? page_.end_group() : page_.begin_group(group.name);
  }
  void add(const Document::Figure& figure) {
    STEPCAST_CHECK(figures_.contains(figure.name), "no figure is called " + figure.name);
    figures_.at(figure.name)(page_);
  }

  void add(const Table& table) {
    const bool has_notes =
        std::ranges::any_of(table.rows, [](const Table::Row& row) { return !row.notes.empty(); });
    TableRow header;
    std::size_t text_from = 0;  // The columns after the last one of numbers are text.
    for (const Table::Column& column : table.columns) {
      header.push_back(column.title);
      if (!column.is_text) text_from = header.size();
    }
    if (has_notes) header.push_back(table.notes_title);
    std::vector<TableRow> rows;
    std::vector<std::size_t> colours;
    for (const Table::Row& row : table.rows) {
      TableRow& cells = rows.emplace_back(row.cells);
      cells.insert(cells.end() - 1, table.columns.size() - cells.size(), "-");
      if (has_notes) cells.emplace_back();
      for (const std::string& note : row.notes)
        cells.back() += (cells.back().empty() ? "" : "; ") + note;
      if (row.colour) colours.push_back(*row.colour);
    }
    page_.table(header, rows, text_from, colours);
  }

  Page& page_;
  const Figures& figures_;
  std::vector<std::pair<std::string, std::string>> lines_;
};

}  // namespace

std::string document_page(const Document& document, const Figures& figures,
                          std::string_view style) {
  Page page(std::get<Document::Title>(document.blocks().front()).text);
  page.add_style(style);
  BlockWriter writer(page, figures);
  for (const Document::Block& block : std::span(document.blocks()).subspan(1)) writer.write(block);
  writer.end_lines();
  page.paragraph("Predicted by stepcast " + std::string(stepcast_version()) + ".");
  return page.text();
}

}  // namespace stepcast

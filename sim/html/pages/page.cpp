#include "sim/html/pages/page.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "sim/base/fingerprint.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/xml_text.h"
#include "sim/html/drawing/chart.h"
#include "sim/html/pages/narrow_screens.h"
#include "sim/html/pages/table_filter.h"

namespace stepcast {
namespace {

constexpr std::string_view kStyle = R"css(
:root { color-scheme: light dark; --ground: #fff; --text: #1c1c1c; --quiet: #5a5a5a; --line: #d0d0d0; --card: #f4f5f7;
  --c0: #0067a5; --c1: #d98200; --c2: #00856a; --c3: #b5488a; --c4: #7a5cc7; --c5: #4aa3df; --c6: #8a8a8a; --c7: #c43c1e;
  --c8: #8fb339; --c9: #7d5a3c; }
@media (prefers-color-scheme: dark) { :root { --ground: #16181b; --text: #ececec; --quiet: #a9adb3; --line: #3d4147;
  --card: #22252a; --c0: #4f9fd8; --c1: #f0a93c; --c2: #35b898; --c3: #d982b5; --c4: #a48fe6; --c5: #8cc8f0; --c6: #9a9ea5; --c7: #ee7355;
  --c8: #b5d46a; --c9: #b08f70; } }
body { background: var(--ground); color: var(--text); font: 16px/1.5 system-ui, sans-serif; max-width: 62rem; margin: 2rem auto; padding: 0 1rem; }
h1 { font-size: 1.45rem; line-height: 1.3; margin-bottom: .4rem; overflow-wrap: anywhere; } h2 { font-size: 1.15rem; margin: 2.2rem 0 .6rem; }
details { border-top: 1px solid var(--line); margin-top: .6rem; } summary { cursor: pointer; padding: .6rem 0 0; } summary h2 { display: inline; margin: 0; font-size: 1rem; }
p { margin: .4rem 0; color: var(--quiet); } p, li { overflow-wrap: anywhere; } .lead p { color: var(--text); font-size: 1.05rem; }
.cards { display: flex; flex-wrap: wrap; gap: .8rem; margin: 1.2rem 0; }
.cards div { background: var(--card); border-radius: .5rem; padding: .7rem 1rem; flex: 1 1 11rem; }
.cards span { color: var(--quiet); font-size: .85rem; display: block; white-space: pre-line; } .cards b { font-size: 1.4rem; }
.wide { overflow-x: auto; margin: .6rem 0 1rem; container-type: inline-size; font-size: .88rem; }
table { border-collapse: collapse; font-variant-numeric: tabular-nums; width: 100%; font-size: 1em; } .chosen { background: var(--card); } .chosen > :is(:first-child, :first-child + .t) { font-weight: 700; }
th, td { text-align: right; padding: .3em .45em; border-bottom: 1px solid var(--line); vertical-align: top; } th { color: var(--quiet); font-weight: 600; }
td { white-space: nowrap; } th:first-child, td:first-child, .t, .long { text-align: left; } .t, .long { padding-left: .9em; } tr > :first-child { padding-left: .45em; }
.long { white-space: normal; overflow-wrap: anywhere; min-width: 12em; }
dl { display: grid; grid-template-columns: fit-content(30%) 1fr; gap: .25rem 1rem; font-size: .92rem; }
dt { grid-column: 1; color: var(--quiet); } dd { grid-column: 2; margin: 0; overflow-wrap: anywhere; }
img { max-width: 100%; height: auto; }
svg { width: 100%; max-width: 52rem; height: auto; display: block; margin: .6rem 0; }
svg rect { stroke: var(--ground); stroke-width: .5; } svg text { fill: var(--text); font: 10.5px system-ui, sans-serif; } .axis { stroke: var(--line); }
.limit { stroke: var(--text); stroke-width: 1.5; stroke-dasharray: 4 3; }
.k { display: inline-block; width: .8rem; height: .8rem; border-radius: .15rem; margin-right: .35rem; }
p > span { display: inline-block; margin-right: .9rem; }
@media (max-width: 760px) { svg text { font-size: 13px; } }
@media (max-width: 560px) { h1 { font-size: 1.25rem; } svg text { font-size: 15px; } .wide { font-size: .82rem; } }
@media (min-width: 761px) { .wide img { min-width: 60rem; } }
@media print { body { margin: 0; max-width: none; } h2 { break-after: avoid; } }
)css";

constexpr int kNameWidth = 150, kRowHeight = 24;

std::string swatch(std::size_t colour) {
  return printed("<span class=\"k\" style=\"background:var(--c%zu)\"></span>",
                 colour % kPageColours);
}

/// Returns the markup of a text that may wrap.
std::string prose(const std::string& text) { return xml_escaped(with_units_attached(text)); }

/// `before` is the markup that the first cell begins with. `labels` name the cells on a narrow
/// screen, and may be empty.
std::string row_text(TableRow cells, const char* tag, const std::vector<bool>& is_text,
                     const std::string& before = "", const TableRow& labels = {}) {
  const bool is_chosen = cells.front().starts_with("> ");  // See row_mark().
  if (is_chosen) cells.front().erase(0, 2);
  std::string text = is_chosen ? "<tr class=\"chosen\" aria-current=\"true\">" : "<tr>";
  for (std::size_t column = 0; column < cells.size(); ++column) {
    // Only long cells wrap, so that no column stacks single words.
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

/// Opens a region that scrolls on small screens, by keyboard too.
std::string scrolling_region(const std::string& label) {
  return "<div class=\"wide\" tabindex=\"0\" role=\"region\" aria-label=\"" + xml_escaped(label) +
         "\">";
}

/// `title` and `body` are markup.
std::string framed(const std::string& title, const std::string& policy, const std::string& body,
                   const std::string& style = "") {
  return "<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\"/>\n" + policy +
         "<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\"/>\n<title>" +
         title + "</title>\n<style>" + std::string(kStyle) + style + "</style>\n</head>\n<body>\n" +
         body + "</body>\n</html>\n";
}

}  // namespace

std::string centered_label(double x, int y, const std::string& text) {
  return printed("<text x=\"%.1f\" y=\"%d\" text-anchor=\"middle\">", x, y) + xml_escaped(text) +
         "</text>\n";
}

Page::Page(const std::string& title) : title_(title) {}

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
                 const std::vector<bool>& is_text, const std::vector<std::size_t>& colours) {
  const std::string name = stacking_class(header, rows);
  if (!name.empty() && style_.find("." + name) == std::string::npos) style_ += stacking_style(name);
  body_ += scrolling_region(header.front()) +
           (name.empty() ? "<table>" : "<table class=\"" + name + "\">") + "<thead>" +
           row_text(header, "th", is_text) + "</thead><tbody>\n";
  const TableRow labels = name.empty() ? TableRow() : header;
  for (std::size_t row = 0; row < rows.size(); ++row)
    body_ += row_text(rows[row], "td", is_text, row < colours.size() ? swatch(colours[row]) : "",
                      labels);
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
  const int length = kDrawingWidth - kNameWidth - 30;
  std::string shapes, title;
  int y = 0;
  for (const auto& [name, parts] : rows) {
    shapes += printed("<text x=\"0\" y=\"%d\">", y + 16) + xml_escaped(name) + "</text>\n";
    title += (title.empty() ? "" : "; ") + name;
    double x = kNameWidth;
    for (const BarPart& part : parts) {
      const double width = part.share * length;
      if (width < 0.05) continue;
      shapes +=
          printed(
              "<rect x=\"%.1f\" y=\"%d\" width=\"%.1f\" height=\"%d\" fill=\"var(--c%zu)\"><title>",
              x, y + 2, width, kRowHeight - 5, part.colour % kPageColours) +
          xml_escaped(part.name) + printed(", %.1f %%</title></rect>\n", 100 * part.share);
      x += width;
    }
    y += kRowHeight;
  }
  if (limit > 0) {
    const double x = kNameWidth + limit * length;
    shapes +=
        printed("<line class=\"limit\" x1=\"%.1f\" x2=\"%.1f\" y1=\"0\" y2=\"%d\"/>\n", x, x, y);
  }
  const double most = limit > 0 ? 100 / limit : 100;
  for (const double tick : round_ticks(0, most, 6))
    if (tick <= most)
      shapes += centered_label(kNameWidth + tick / most * length, y + 16, printed("%g %%", tick));
  shapes += centered_label(kNameWidth + length / 2.0, y + 36, axis);
  drawing(kDrawingWidth, y + kAxisHeight, title, shapes);
}

void Page::legend(const std::vector<std::pair<std::string, std::size_t>>& colours) {
  body_ += "<p>";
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
  std::string body = "<main>\n<h1>" + prose(title_) + "</h1>\n" + body_ + "</main>\n";
  if (!script_.empty()) {
    // The same input has to give the same bytes, so the nonce is made of the page.
    const std::string nonce = std::to_string(fingerprint(body));
    policy += "; script-src 'nonce-" + nonce + "'";
    body += "<script nonce=\"" + nonce + "\">" + script_ + "</script>\n";
  }
  return framed(xml_escaped(title_),
                "<meta http-equiv=\"Content-Security-Policy\" content=\"" + policy + "\"/>\n", body,
                style_);
}

}  // namespace stepcast

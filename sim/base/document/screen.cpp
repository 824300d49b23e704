#include "sim/base/document/screen.h"

#include <algorithm>
#include <limits>
#include <set>
#include <span>

#include "sim/base/plain_text.h"

namespace stepcast {
namespace {

/// A part of a document that may be omitted to save lines: a block, or one row of a table.
struct OptionalPart {
  static constexpr std::size_t kWholeBlock = std::numeric_limits<std::size_t>::max();
  Need need;
  std::size_t block, row;
  auto operator<=>(const OptionalPart&) const = default;
};

/// Returns the blocks and table rows that may be omitted, highest priority first.
std::vector<OptionalPart> optional_parts(const Document& document) {
  std::vector<OptionalPart> parts;
  for (std::size_t block = 0; block < document.blocks().size(); ++block) {
    parts.push_back({document.needs()[block], block, OptionalPart::kWholeBlock});
    if (const auto* const table = std::get_if<Table>(&document.blocks()[block]))
      for (std::size_t row = 0; row < table->rows.size(); ++row)
        parts.push_back({table->rows[row].need, block, row});
  }
  std::erase_if(parts, [](const OptionalPart& part) { return part.need == Need::kEssential; });
  std::ranges::sort(parts, std::less<>());
  return parts;
}

std::string text_without(const Document& document, std::span<const OptionalPart> omitted) {
  std::set<std::pair<std::size_t, std::size_t>> places;
  for (const OptionalPart& part : omitted) places.emplace(part.block, part.row);
  std::string text;
  for (std::size_t index = 0; index < document.blocks().size(); ++index) {
    if (places.contains({index, OptionalPart::kWholeBlock})) continue;
    Document::Block block = document.blocks()[index];
    if (auto* const table = std::get_if<Table>(&block)) {
      std::vector<Table::Row> rows = std::exchange(table->rows, {});
      for (std::size_t row = 0; row < rows.size(); ++row)
        if (!places.contains({index, row})) table->rows.push_back(std::move(rows[row]));
    }
    const std::string part = to_text(block, document.margin());
    if (part != "\n" || !text.ends_with("\n\n")) text += part;
  }
  if (text.ends_with("\n\n")) text.pop_back();
  return text;
}

}  // namespace

std::size_t screen_lines_of(const std::string& text) {
  auto lines = static_cast<std::size_t>(std::ranges::count(text, '\n'));
  for (const std::string& line : split_at(text, "\n")) lines += (line.size() - 1) / kTextWidth;
  return lines + (text.empty() || text.ends_with('\n') ? 0 : 1);
}

std::string to_screen(const Document& document, std::size_t lines) {
  const std::vector<OptionalPart> parts = optional_parts(document);
  // Omit more and more optional parts until the text fits. Each part takes at least one line, so at
  // most `lines` of them can be kept.
  for (std::size_t kept = std::min(parts.size(), lines);; --kept) {
    std::string text = text_without(document, std::span(parts).subspan(kept));
    if (kept == 0 || screen_lines_of(text) <= lines) return text;
  }
}

}  // namespace stepcast

#include "sim/base/document/document.h"

#include <fmt/format.h>

#include "sim/base/document/screen.h"

namespace stepcast {
namespace {

struct BlockText {
  std::size_t margin;

  std::string operator()(const Document::Title& title) const { return wrap_text(title.text, 0); }
  std::string operator()(const Document::Heading& heading) const {
    return "\n" + wrap_text(heading.text, 0);
  }
  std::string operator()(const Document::Paragraph& paragraph) const {
    return "  " + wrap_text(paragraph.text, 2, paragraph.separator, paragraph.width);
  }
  /// Renders a labeled line. If the label extends to column `margin`, the text starts on the next
  /// line.
  std::string operator()(const Document::Line& line) const {
    const std::string label = "  " + line.label;
    const std::size_t hanging = line.text.starts_with("- ") ? 2 : 0;
    return label +
           (label.size() < margin ? std::string(margin - label.size(), ' ')
                                  : "\n" + std::string(margin, ' ')) +
           line.text.substr(0, hanging) +
           wrap_text(line.text.substr(hanging), margin + hanging, line.separator, line.width);
  }
  std::string operator()(const Document::List& list) const {
    std::string text;
    for (const std::string& item : list.items) text += "  " + wrap_text(item, 4, " ", list.width);
    return text;
  }
  std::string operator()(const Document::Command& command) const {
    std::string text, line = command.label + ":";
    for (const std::string& word : command.words) {
      if (line.size() + word.size() + 3 > kTextWidth) text += std::exchange(line, "   ") + " \\\n";
      line += " " + word;
    }
    return text + line + "\n";
  }
  std::string operator()(const Document::Details&) const { return "\n"; }
  std::string operator()(const Table& table) const { return to_text(table); }
  std::string operator()(const Document::Verbatim& lines) const { return lines.text; }
  std::string operator()(const Document::Figure&) const { return ""; }
  std::string operator()(const Document::Group&) const { return ""; }
  std::string operator()(const Document::Gap&) const { return "\n"; }
};

}  // namespace

bool Document::has_explained(const std::string& code) const {
  return std::ranges::count(explained_, code) > 0;
}

void Document::insert_warnings(const std::vector<std::string>& texts) {
  constexpr std::size_t kMaxLines = 6;
  if (texts.empty()) return;
  const bool has_labels = !shows(Detail::kPage) && margin_ > std::string_view("  warning").size();
  std::vector<Block> added;
  std::size_t lines = 0;
  for (const std::string& text : texts) {
    lines += screen_lines_of(wrap_text(text, margin_));
    if (!added.empty() && lines > kMaxLines && !shows(Detail::kVerbose)) {
      added.emplace_back(Line{"warning",
                              fmt::format("--verbose shows {} more", texts.size() - added.size()),
                              " ", warnings_width_});
      break;
    }
    added.push_back(has_labels ? Block(Line{"warning", text, " ", warnings_width_})
                               : Block(Paragraph{"Warning: " + text, " ", warnings_width_}));
  }
  if (shows(Detail::kPage)) {
    added.emplace(added.begin(), Group{"cautions"});
    added.emplace_back(Group{""});
  }
  const auto begins_details = [](const Block& block) {
    return std::holds_alternative<Details>(block);
  };
  const auto details =
      static_cast<std::size_t>(std::ranges::find_if(blocks_, begins_details) - blocks_.begin());
  const std::size_t usual = std::min(details, shows(Detail::kPage) ? 1 : ending_at_);
  const auto at = static_cast<std::ptrdiff_t>(warnings_at_ == SIZE_MAX ? usual : warnings_at_);
  blocks_.insert(blocks_.begin() + at, added.begin(), added.end());
  needs_.insert(needs_.begin() + at, added.size(), Need::kEssential);
  if (ending_at_ != SIZE_MAX) ending_at_ += added.size();
}

void Document::remove_ending() {
  blocks_.resize(std::min(ending_at_, blocks_.size()));
  needs_.resize(blocks_.size());
}

void Document::open_with(const std::vector<std::string>& sentences) {
  for (std::ptrdiff_t at = 0; const std::string& sentence : sentences)
    blocks_.emplace(blocks_.begin() + at++, Title{sentence});
  needs_.insert(needs_.begin(), sentences.size(), Need::kEssential);
  for (std::size_t* const index : {&warnings_at_, &ending_at_})
    if (*index != SIZE_MAX) *index += sentences.size();
}

std::string to_text(const Document::Block& block, std::size_t margin) {
  return std::visit(BlockText{margin}, block);
}

std::string to_text(const Document& document) {
  std::string text;
  for (const Document::Block& block : document.blocks()) text += to_text(block, document.margin());
  return text;
}

}  // namespace stepcast

#include "sim/base/document/document.h"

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
  std::string operator()(const Document::Figure&) const { return ""; }
  std::string operator()(const Document::Group&) const { return ""; }
  std::string operator()(const Document::Gap&) const { return "\n"; }
};

}  // namespace

std::string to_text(const Document::Block& block, std::size_t margin) {
  return std::visit(BlockText{margin}, block);
}

std::string to_text(const Document& document) {
  std::string text;
  for (const Document::Block& block : document.blocks()) text += to_text(block, document.margin());
  return text;
}

}  // namespace stepcast

#include "sim/base/text/script_template.h"

#include <algorithm>

#include "sim/base/error.h"

namespace stepcast {
namespace {

std::string_view script_section(std::string_view text, std::string_view section) {
  const std::string marker = "\n#: " + std::string(section) + "\n";
  const std::size_t start = text.find(marker);
  STEPCAST_CHECK(start != std::string_view::npos,
                 "a script has no section " + std::string(section));
  text.remove_prefix(start + marker.size());
  const std::size_t end = text.find("\n#:");
  return end == std::string_view::npos ? text : text.substr(0, end + 1);
}

}  // namespace

std::string script_text(std::span<const EmbeddedFile> files, std::string_view name,
                        ScriptValues values) {
  const std::size_t colon = name.find(':');
  const auto file = std::ranges::find(files, name.substr(0, colon), &EmbeddedFile::name);
  STEPCAST_CHECK(file != files.end(), "there is no script " + std::string(name));
  std::string_view rest = file->text;
  if (colon != std::string_view::npos) rest = script_section(rest, name.substr(colon + 1));
  std::string text;
  for (const auto& [placeholder, value] : values) {
    const std::size_t at = rest.find(placeholder);
    STEPCAST_CHECK(at != std::string_view::npos,
                   "the script " + std::string(name) + " lacks " + std::string(placeholder));
    text.append(rest.substr(0, at)).append(value);
    rest.remove_prefix(at + placeholder.size());
  }
  return text.append(rest);
}

}  // namespace stepcast

#include "sim/base/text/text_wrap.h"

namespace stepcast {

std::string wrap_text(const std::string& text, std::size_t column, std::string_view separator,
                      std::size_t width) {
  const std::string next_line = "\n" + std::string(column, ' ');
  std::string page;
  std::size_t used = column;
  for (std::size_t at = 0; at < text.size();) {
    std::size_t found = text.find(separator, at);
    // Do not break the line between a number and its percent sign.
    while (found != std::string::npos && text.compare(found, 2, " %") == 0)
      found = text.find(separator, found + 1);
    const std::size_t end =
        found == std::string::npos ? text.size() : found + separator.find_last_not_of(' ') + 1;
    const bool first = at == 0;
    if (!first && used + 1 + end - at > width) {
      page += next_line;
      used = column;
    } else if (!first) {
      page += ' ';
      ++used;
    }
    page += text.substr(at, end - at);
    used += end - at;
    at = found == std::string::npos ? text.size() : found + separator.size();
  }
  return page + "\n";
}

}  // namespace stepcast

// The captures of tests/capture/scripts/untuned.py.
#pragma once

#include <algorithm>
#include <string>
#include <vector>

#include "sim/apps/choose/advice/rule.h"
#include "sim/base/file_io.h"
#include "sim/base/plain_text.h"
#include "sim/stepcast.h"

namespace stepcast {

inline Scenario stored_script(const std::string& name) {
  return load_scenario(STEPCAST_SOURCE_DIR "/tests/advice/records/" + name + ".json",
                       Library{STEPCAST_SOURCE_DIR});
}

inline const advice::Rule& rule_named(std::string_view name) {
  const auto& all = advice::rules();
  return all.at(
      static_cast<std::size_t>(std::ranges::find(all, name, &advice::Rule::name) - all.begin()));
}

/// Returns the lines of the script whose comment names `rule`.
inline std::vector<std::string> marked_lines(std::string_view rule) {
  std::vector<std::string> lines;
  const std::string text =
      read_text_file(STEPCAST_SOURCE_DIR "/tests/capture/scripts/untuned.py", 1 << 20);
  for (std::size_t at = text.find("  # "); at != std::string::npos; at = text.find("  # ", at + 1))
    if (is_listed(rule, text.substr(at, text.find('\n', at) - at)))
      lines.push_back("untuned.py:" +
                      std::to_string(1 + std::ranges::count(text.substr(0, at), '\n')));
  return lines;
}

inline std::string marked_line(std::string_view rule) { return marked_lines(rule).at(0); }

}  // namespace stepcast

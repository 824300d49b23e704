#include "sim/apps/interop/importers/torchtitan/exported_script.h"

#include <string_view>

namespace stepcast {

std::string exported_titan_config(const std::string& script) {
  constexpr std::string_view kStart = "\ncat > \"$RUN_DIR/job.toml\" <<'EOF'\n";
  const std::size_t start = script.find(kStart);
  if (start == std::string::npos) return "";
  const std::size_t first = start + kStart.size(), end = script.find("\nEOF\n", first);
  if (end == std::string::npos) return "";
  std::string config = script.substr(0, first);
  std::erase_if(config, [](char letter) { return letter != '\n'; });
  return config + script.substr(first, end + 1 - first);
}

}  // namespace stepcast

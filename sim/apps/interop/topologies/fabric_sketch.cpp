#include "sim/apps/interop/topologies/fabric_sketch.h"

#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"

namespace stepcast {

std::string_view fabric_format_of(std::string_view text) {
  // Ignore shell scripts, which may contain lines of a topology file that they generate.
  if (text.starts_with("#!")) return "";
  for (const std::string& line : split_at(text, "\r\n")) {
    const std::vector<std::string> words = split_at(lower_case(line), " \t");
    if (words.size() < 2) continue;
    // Join two tokens, because Slurm allows spaces around "=".
    const std::string setting = words[0] + words[1];
    if (is_listed(setting, "switchname=* blockname=* ringname=*") ||
        (words[0] == "-" && words[1] == "topology:"))
      return "slurm-topology";
    const bool is_record = words.size() > 2 && is_listed(words[0], "switch ca hca") &&
                           words[1].find_first_not_of("0123456789") == std::string::npos &&
                           words[2].starts_with('"');
    if (is_record ||
        (words.size() > 5 && is_listed(words[0], "sw ca") && words[3].starts_with("0x")))
      return "ibnetdiscover";
  }
  return "";
}

}  // namespace stepcast

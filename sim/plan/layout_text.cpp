#include "sim/plan/layout_text.h"

#include <algorithm>

namespace stepcast {

std::string layout_text(const std::vector<PartLayers>& stages, std::int64_t mtp_layers) {
  const auto repeated = [](const std::string& item, std::int64_t times) {
    return times == 0 ? "" : item + (times > 1 ? "*" + std::to_string(times) : "");
  };
  std::string text;
  for (auto stage = stages.begin(); stage != stages.end();) {
    const auto next = std::find_if(stage, stages.end(), [&](auto& s) { return s != *stage; });
    const std::string letters = (stage->embedding ? "E" : "") + repeated("t", stage->layers) +
                                (stage->head ? repeated("m", mtp_layers) + "L" : "|");
    text += next - stage > 1 ? repeated("(" + letters + ")", next - stage) : letters;
    stage = next;
  }
  return text;
}

}  // namespace stepcast

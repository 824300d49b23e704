// Shipped models and topologies, for tests of modules below sim/scenario, which resolves "like".
#pragma once

#include <string>

#include "sim/base/json_document.h"

namespace stepcast {

/// Returns FOLDER/NAME.json, merged over the file that its "like" key names.
inline JsonValue shipped_json(const std::string& folder, const std::string& name) {
  const JsonValue root =
      read_json_file(STEPCAST_SOURCE_DIR "/" + folder + "/" + name + ".json").root();
  const auto like = root.member("like");
  std::vector<std::string> hidden = {"like"};
  if (root.member("price_per_gpu_hour") && !root.member("price_low"))
    hidden.insert(hidden.end(), {"price_low", "price_high"});
  return like ? root.over(shipped_json(folder, like->as_string().value()), hidden) : root;
}

}  // namespace stepcast

// Builds the scenarios of the tests of framework rules and exports.
#pragma once

#include <string>

#include "sim/predict/load/load_scenario.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// A scenario on 64 GPUs. `plan`, `training` and `switches` are JSON members without braces.
struct ExportCase {
  std::string model;
  std::string plan;
  std::string training = {};
  std::string switches = {};  ///< overrides of the stack's options
  std::string topology = "dgx-h100";
  int num_gpus = 64;

  Scenario under(const std::string& stack) const {
    const auto more = [](const std::string& members) {
      return members.empty() ? "" : ", " + members;
    };
    return parse_scenario(
        R"({"model": ")" + model + R"(", "topology": ")" + topology + R"(", "num_gpus": )" +
            std::to_string(num_gpus) + R"(, "stack": {"like": ")" + stack + "\"" + more(switches) +
            R"(}, "plan": {)" + plan +
            R"(}, "training": {"global_batch_size": 384, "seq_len": 1024)" + more(training) + "}}",
        Library{.root = STEPCAST_SOURCE_DIR});
  }
};

}  // namespace stepcast

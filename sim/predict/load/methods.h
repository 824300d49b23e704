// Loads a comparison of training methods. Each method is a set of overrides that is applied to two
// scenarios: a small scenario that is actually trained, and a scenario on the target cluster whose
// speed is predicted. tools/manual/scenario.md describes the file format.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

struct Method {
  std::string name;                     ///< unique in the comparison
  Scenario trained;                     ///< small scenario that is really trained on this machine
  Scenario asked;                       ///< scenario on the target cluster, which is predicted
  std::optional<double> learning_rate;  ///< overrides the optimizer's default
};

struct MethodComparison {
  std::string file, name;
  std::vector<Method> methods;
};

/// Loads a file that compares training methods. Throws Error with all problems of the file, or with
/// the name and problems of the first method whose scenarios are invalid.
MethodComparison load_methods(const std::string& path, const Library& library);

}  // namespace stepcast

// Expresses the difference between two scenarios as values of --set.
#pragma once

#include <string>
#include <vector>

#include "sim/base/json_document.h"

namespace stepcast {

/// Returns the overrides, such as "training.loss=plain", that turn the scenario `from` into `to`.
std::vector<std::string> changes_between(const JsonValue& from, const JsonValue& to);

}  // namespace stepcast

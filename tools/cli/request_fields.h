// Applies the "fields" of a worker's request, which hold the dicts among Python's keywords.
#pragma once

#include <string>
#include <vector>

#include "sim/base/json_document.h"

namespace stepcast::cli {

/// Adds the values of --set that merge the object `fields` into the scenario of the command line
/// `words`, which follows its "--". The flags and --set of `words` take precedence.
void add_request_fields(const JsonValue& fields, std::vector<std::string>& words);

}  // namespace stepcast::cli

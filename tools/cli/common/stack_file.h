// Writes the JSON file of a software stack that was fitted to measurements. The file has the traits
// of the original stack and the fitted costs.
#pragma once

#include <map>
#include <span>
#include <string>

#include "sim/stepcast.h"

namespace stepcast::cli {

/// Returns the JSON of `stack` with its costs replaced by `costs`. `stack` is a built-in name, a
/// path or JSON text. `source` describes where the costs come from. `by_generation` maps a GPU
/// generation to costs that override `costs` for that generation.
std::string stack_file_text(const std::string& stack, const StackProfile& costs,
                            const std::string& source, const Library& library,
                            const std::map<std::string, StackProfile>& by_generation = {},
                            std::span<const Observation> runs = {});

}  // namespace stepcast::cli

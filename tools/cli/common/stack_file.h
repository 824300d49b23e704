// Writes the stack file of a fit: the traits of the original stack, with new costs.
#pragma once

#include <map>
#include <span>
#include <string>

#include "sim/stepcast.h"

namespace stepcast::cli {

/// Returns the JSON of `stack` with the new `costs`. `stack` is a shipped name, a path or JSON
/// text. `source` says where the costs come from. `by_generation` replaces `costs` on some GPU
/// generations.
std::string stack_file_text(const std::string& stack, const StackProfile& costs,
                            const std::string& source, const Library& library,
                            const std::map<std::string, StackProfile>& by_generation = {},
                            std::span<const Observation> runs = {});

}  // namespace stepcast::cli

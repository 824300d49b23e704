// Slurm's hostlist expressions, and the order of host names.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace stepcast {

/// Returns the names of a list such as "gpu[01-04,07],rack[1-2]-n[1-8]". Throws Error(kInput),
/// without a file location, if it is malformed or has more than `most` names.
std::vector<std::string> expand_hostlist(std::string_view list, std::size_t most);

/// Returns whether `a` comes before `b` if digits are compared as numbers: "n2" before "n10".
bool is_before_by_numbers(std::string_view a, std::string_view b);

}  // namespace stepcast

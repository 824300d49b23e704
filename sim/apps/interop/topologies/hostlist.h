// Expands Slurm hostlist expressions, and compares host names in natural order.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace stepcast {

/// Expands a Slurm hostlist such as "gpu[01-04,07],rack[1-2]-n[1-8]" into host names. Throws
/// Error(kInput), without a file location, if the list is malformed or has more than `most` names.
std::vector<std::string> expand_hostlist(std::string_view list, std::size_t most);

/// Returns whether `a` comes before `b` if digits are compared as numbers: "n2" before "n10".
bool is_before_by_numbers(std::string_view a, std::string_view b);

}  // namespace stepcast

// Finds the name of a value that is no number, such as NaN, by reading backward from it.
#pragma once

#include <string>
#include <string_view>

namespace stepcast {

/// Returns the last word of the name at the end of `text`, in lower case and without qualifiers
/// such as "(avg)". Returns "" if the word before it makes it a record or the result of an
/// evaluation. "time cost" and "cross entropy" keep both words.
std::string metric_name_in(std::string_view text);

}  // namespace stepcast

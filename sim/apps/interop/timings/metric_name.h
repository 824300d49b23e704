// Finds the name of a value that is no number, such as NaN, by reading backward from it.
#pragma once

#include <string>
#include <string_view>

namespace stepcast {

/// Returns the last word of the name that ends `text`, from at most 256 bytes, in lower case and
/// without qualifiers such as "(avg)". "time cost" and "cross entropy" keep both words. Returns ""
/// if the word before it makes it a best value so far or the result of an evaluation.
std::string metric_name_in(std::string_view text);

/// Returns whether a NaN or an infinity after `text` is no current value, as in "loss (excluding
/// NaN)" and "loss from nan to 3.1".
bool ends_within_phrase(std::string_view text);

/// Returns whether `text` ends with the report of a better loss, as in "loss decreased (".
bool ends_with_improvement(std::string_view text);

/// Returns whether the last field of `text` names a training loss that has no value yet, as in
/// "loss on rank 0: ". The value after `text` may be that loss, or belong to another name.
bool has_loss_without_value(std::string_view text);

}  // namespace stepcast

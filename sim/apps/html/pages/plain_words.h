// Replaces the command-line flags and scenario settings in a sentence with plain English, for
// readers of an HTML page who do not use the command line. The replacement is only cosmetic, and
// unrecognized text is left unchanged.
#pragma once

#include <span>
#include <string>
#include <string_view>

namespace stepcast {

struct Wording {
  std::string_view technical, plain;
};

/// Returns the table of settings that have a hand-written description. For example,
/// "training.batching=padding_free" is described as "padding-free batches".
std::span<const Wording> named_settings();

/// Returns a plain-English description of a `setting` of the form "path=value". If named_settings()
/// has no entry for it, the description is derived from the field name and value:
/// "plan.zero_stage=2" gives "zero stage 2".
std::string setting_words(std::string_view setting);

/// Returns `sentence`, which comes from a comparison of price offers, with its command-line flags
/// and commands reworded in plain English or removed.
std::string in_plain_words(std::string_view sentence);

}  // namespace stepcast

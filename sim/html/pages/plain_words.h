// Replaces the flags and scenario settings in a sentence by plain words, for readers who have no
// terminal. Only the displayed text depends on a match: an unknown phrase stays as it is.
#pragma once

#include <span>
#include <string>
#include <string_view>

namespace stepcast {

struct Wording {
  std::string_view technical, plain;
};

/// Returns the settings that have a name of their own, such as "training.batching=padding_free".
std::span<const Wording> named_settings();

/// Returns the name of a `setting` of the form "path=value". One that named_settings() lacks is
/// spelled out: "plan.zero_stage=2" gives "zero stage 2".
std::string setting_words(std::string_view setting);

/// Returns a sentence of a comparison of offers without its flags and commands.
std::string in_plain_words(std::string_view sentence);

}  // namespace stepcast

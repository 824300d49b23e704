// Names the settings of a scenario in plain English, for pages.
#pragma once

#include <span>
#include <string>
#include <string_view>

namespace stepcast {

struct NamedSetting {
  std::string_view technical, plain;
};

/// Returns the table of settings that have a hand-written description. For example,
/// "training.batching=padding_free" is described as "padding-free batches".
std::span<const NamedSetting> named_settings();

/// Returns a plain-English description of a `setting` of the form "path=value". If named_settings()
/// has no entry for it, the description is derived from the field name and value:
/// "plan.zero_stage=2" gives "zero stage 2".
std::string setting_words(std::string_view setting);

}  // namespace stepcast

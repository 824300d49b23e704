// An "economy" is a training setting that saves memory in fine-tuning, such as a chunked loss or
// 8-bit Adam. The plan search and the out-of-memory suggestions (memory_remedies.h) try these
// settings before sharding and offloading.
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sim/predict/repair/plan_repair.h"

namespace stepcast {

struct Economy {
  std::string_view field;  ///< path of the scenario field to change, such as "training.loss"
  /// Enables the setting in `scenario`. Returns false if the setting is not applicable or is
  /// already enabled. The changed scenario may fail check_plan().
  bool (*apply)(Scenario& scenario);
  /// Whether the setting also saves time, and still computes the same loss on the same samples.
  bool is_harmless = false;
};

/// Returns all memory-saving settings. The settings that do not change the numerics come first.
std::span<const Economy> economies();

/// Returns `scenario` with the memory-saving settings that `settings` list. `settings` must come
/// from settings_between().
Scenario with_economies(Scenario scenario, const std::vector<std::string>& settings);

/// Formats `settings` as command-line options: " --set A --set B".
std::string set_options(const std::vector<std::string>& settings);

/// Returns the text " use --set ...; they are ...", which lists the memory-saving `settings` and
/// explains why they are needed. Callers prepend a subject such as "The plans on 8 GPUs".
std::string economies_text(const std::vector<std::string>& settings);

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

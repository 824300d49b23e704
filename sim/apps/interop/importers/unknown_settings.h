// Handles settings in an imported file that the importer does not recognize. They may change the
// run, so they stop the import unless the user allows them with --accept.
#pragma once

#include <functional>
#include <span>
#include <string>
#include <vector>

#include "sim/apps/interop/settings/flag_list.h"

namespace stepcast {

struct UnknownSetting {
  std::string name = {};  ///< the setting's name, as spelled in the file
  std::string file = {};
  int line = 0;  ///< 0: not known
};

/// Appends to `unknown` each setting that the importer never looked up and for which `is_harmless`
/// returns false. Call it after all settings have been read.
void add_unknown_settings(FlagList& settings, const std::function<bool(const Flag&)>& is_harmless,
                          std::vector<UnknownSetting>& unknown);

/// Throws Error(kUnsupported) if `unknown` has settings that are not in `accepted`, the names given
/// with --accept. The error lists all such settings. Names are compared without leading dashes and
/// with `_` equal to `-`. The name "all" accepts every setting.
void require_accepted(std::span<const UnknownSetting> unknown,
                      std::span<const std::string> accepted);

/// Removes from `unknown`, and returns, the settings whose names suggest no effect on a training
/// step. This is meant for logs: a log prints every setting of its framework release, so most
/// unknown settings in it are just new options at their defaults.
std::vector<UnknownSetting> take_settings_beside_step(std::vector<UnknownSetting>& unknown);

/// Returns the names, separated by commas.
std::string listed_names(std::span<const UnknownSetting> unknown);

/// Returns `error` with a line that names the `unknown` settings, if any, as a possible cause.
Error with_unknown_causes(const Error& error, std::span<const UnknownSetting> unknown);

}  // namespace stepcast

// Restates errors about an imported scenario as errors about the file that the user wrote.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "sim/interop/settings/flag_list.h"

namespace stepcast {

/// The setting that a field of the scenario comes from.
struct FieldSource {
  std::string field = {};    ///< the scenario field, such as "plan.tp"
  std::string setting = {};  ///< as the user's file spells it
  int line = 0;              ///< 0: the file lacks the setting, or has no lines
};

/// Maps a scenario field to the framework settings that it can be imported from.
struct FieldSettings {
  std::string_view field;
  std::string_view settings;  ///< separated by spaces; the first that the file has is the source
};

/// Returns the source of the row's field among `settings`.
FieldSource source_of_field(FlagList& settings, const FieldSettings& row);

/// Returns `error` restated for the user's input. Problems located in the generated file
/// `scenario`, which the user has not seen, are changed to name the imported `file` and the
/// corresponding settings.
Error in_terms_of_settings(const Error& error, const std::string& scenario, const std::string& file,
                           const std::vector<FieldSource>& sources);

}  // namespace stepcast

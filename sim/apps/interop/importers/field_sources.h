// Restates errors about an imported scenario as errors about the file that the user wrote.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "sim/apps/interop/settings/flag_list.h"

namespace stepcast {

/// Identifies the setting in the user's config file from which a scenario field was imported.
struct FieldSource {
  std::string field = {};    ///< the scenario field, such as "plan.tp"
  std::string setting = {};  ///< the setting's name as written in the user's file
  /// The setting's line number, or 0 if the setting is absent or its line is unknown.
  int line = 0;
};

/// Maps a scenario field to the framework settings that it can be imported from.
struct FieldSettings {
  std::string_view field;
  /// Space-separated setting names. The field comes from the first name that is present in the
  /// file.
  std::string_view settings;
};

/// Returns the name and line of the setting in `settings` from which `row.field` was imported.
FieldSource source_of_field(FlagList& settings, const FieldSettings& row);

/// Returns `error` restated for the user's input. Problems located in the generated file
/// `scenario`, which the user has not seen, are changed to name the imported `file` and the
/// corresponding settings.
Error in_terms_of_settings(const Error& error, const std::string& scenario, const std::string& file,
                           const std::vector<FieldSource>& sources);

}  // namespace stepcast

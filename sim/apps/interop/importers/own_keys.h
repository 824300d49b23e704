// Words advice in the keys of the framework from which a scenario was imported.
#pragma once

#include <string>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// Returns one line that applies `settings`, overrides such as "plan.tp=4", to the files from which
/// `before` was imported: "in nanotron: parallelism.tp: 4, ...". It keeps the global batch, and
/// ends with the settings that have no known key. Returns "" if `before.imported_from` names no
/// known framework, if the stack is of another framework, or if nothing has to change.
///
/// The wording of a setting is the first row of KeyTables::advice that matches it:
/// - `what` lists fields, or patterns of "field=value" with "_" for a space.
/// - `when` lists such patterns that must all hold for the advised run; "!" negates one. The
///   prefix "old." selects a field of `before`.
/// - `keys` lists the edits, separated by commas. "{}" is the value, "{field}" that of another
///   field, and "{source}" the first key in KeyTables::sources. "+field" adds the edits of another
///   field. "-" means that no key is needed, and "?" that none is known.
std::string in_imported_keys(const Scenario& before, const std::vector<std::string>& settings);

/// Like in_imported_keys(), but `current` is the scenario `file` with overrides. The imported files
/// lack those, so the line also has the overrides of the plan.
std::string in_keys_of_file(const std::string& file, const Library& library,
                            const Scenario& current, const std::vector<std::string>& settings);

/// Loads a scenario like load_changed_scenario(), and adds that line to an error's nearest plan.
Scenario load_with_imported_keys(const std::string& name_or_path, const Library& library,
                                 const std::vector<std::string>& changes);

}  // namespace stepcast

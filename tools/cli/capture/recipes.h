// Remembers how each record was captured.
//
// A scenario may come from a stranger, so it never says what to run. `stepcast capture` keeps each
// record's command in the user's cache, and only such a command is run again.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "tools/cli/capture/recorder.h"

namespace stepcast::cli {

/// Remembers `recipe` for the record in `file`, or says why it cannot.
void remember_recipe(CaptureRecipe recipe, const std::string& file);

/// Returns the recipe of the record in `file` if this user has captured it on this machine.
std::optional<CaptureRecipe> remembered_recipe(const std::string& file);

/// Prints a warning if `scenario` was captured here, and its script has changed since.
void warn_if_outdated(const Scenario& scenario);

std::string recipe_json(const CaptureRecipe& recipe);

std::uint64_t fingerprint_of_record(const std::string& file);

}  // namespace stepcast::cli

// Stores the recipe of each capture record: the command line and options that produced it.
//
// A scenario file may come from an untrusted source, so it never specifies a command to run.
// Instead, `stepcast capture` saves each record's command in the user's cache, and only commands
// from that cache are run again.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "tools/cli/capture/recorder.h"

namespace stepcast::cli {

/// Saves `recipe` in the user's cache for the record in `file`. On failure, prints the reason to
/// stderr instead of throwing.
void remember_recipe(CaptureRecipe recipe, const std::string& file);

/// Returns the recipe of the record in `file` if this user has captured it on this machine.
std::optional<CaptureRecipe> remembered_recipe(const std::string& file);

/// Prints a warning if `scenario` was captured here, and its script has changed since.
void warn_if_outdated(const Scenario& scenario);

std::string recipe_json(const CaptureRecipe& recipe);

std::uint64_t fingerprint_of_record(const std::string& file);

}  // namespace stepcast::cli

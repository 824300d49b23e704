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

/// Saves `recipe`, the command and options that produced the capture record in `file`, in the
/// user's cache. On failure, prints the reason to stderr instead of throwing.
void remember_recipe(CaptureRecipe recipe, const std::string& file);

/// Returns the command and options that produced the capture record in `file`. Returns nullopt
/// unless this user made the capture on this machine.
std::optional<CaptureRecipe> remembered_recipe(const std::string& file);

/// Prints a warning if `scenario` was captured on this machine and its training script has changed
/// since.
void warn_if_outdated(const Scenario& scenario);

std::string recipe_json(const CaptureRecipe& recipe);

std::uint64_t fingerprint_of_record(const std::string& file);

}  // namespace stepcast::cli

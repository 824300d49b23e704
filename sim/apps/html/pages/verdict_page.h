// HTML page for `stepcast validate`: the verdict on a measured run, with its chart.
#pragma once

#include <span>
#include <string>

#include "sim/apps/judge/verdict/assessment.h"
#include "sim/base/messages/note.h"

namespace stepcast {

/// Returns the page about the first run of `all`, which must not be empty. `warnings` are those
/// about the command's inputs.
std::string verdict_page(std::span<const Assessment> all, const std::vector<Note>& warnings);

}  // namespace stepcast

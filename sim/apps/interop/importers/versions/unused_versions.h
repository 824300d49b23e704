// Tells the user which entries of --versions have no effect on an import.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "sim/base/messages/note.h"

namespace stepcast {

/// Returns a note for each value of --versions that gives no version, for each package of a list
/// whose releases are not modeled, and for each line of a file that names a modeled package without
/// an exact version. versions_of_option() must have accepted `values`.
std::vector<Note> unused_version_notes(std::span<const std::string> values);

}  // namespace stepcast

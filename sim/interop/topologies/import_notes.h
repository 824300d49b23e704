// The warnings and assumptions of an imported topology, for the terminal and for its comment.
#pragma once

#include <string>
#include <vector>

#include "sim/base/note.h"

namespace stepcast {

/// Returns the first few of `names`, separated by commas, and the number of the others.
std::string abridged_names(const std::vector<std::string>& names);

/// Returns the sentences as one comment, and adds them as labeled lines to `messages` unless that
/// is null.
std::string comment_of_import(const std::vector<Note>& warnings, const std::vector<Note>& notes,
                              std::vector<Note>* messages);

}  // namespace stepcast

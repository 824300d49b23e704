// Protects the files that an imported run uses and the import does not read, such as its program
// and its vocabulary.
#pragma once

#include <string>

#include "sim/apps/interop/importers/run_import.h"

namespace stepcast::cli {

/// Throws OutputIsInput if the run names the existing file `output`. The run's folders may be
/// unknown, so the file's name decides. A scenario can be replaced, since a script may name the
/// result of an earlier import.
void protect_files_of_run(const RunInput& input, const std::string& log, const std::string& output);

}  // namespace stepcast::cli

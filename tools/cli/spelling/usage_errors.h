// Words the error for a command line that cannot be parsed, with what to write instead.
#pragma once

#include <string>
#include <vector>

#include "sim/base/error.h"
#include "tools/cli/common/parser.h"

namespace stepcast::cli {

/// Returns the problem to report when parsing the command line `words` has failed with `error`. It
/// includes suggestions for an unknown subcommand or option.
Problem usage_problem(const std::string& error, const std::vector<std::string>& words,
                      const std::deque<Command>& commands);

}  // namespace stepcast::cli

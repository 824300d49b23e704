// Accepts common misspellings of commands and options, and suggests the right name for others.
#pragma once

#include <string>
#include <vector>

#include "tools/cli/common/parser.h"

namespace stepcast::cli {

/// Returns the arguments with "help" as --help, "--seq_len" as "--seq-len" and "gpus=8" as
/// "--gpus=8". `words` begins with the program and the command. Values of options stay as they are.
std::vector<std::string> respelled(std::vector<std::string> words,
                                   const std::deque<Command>& commands);

/// Returns the message for the parser's `error` about `words`, with advice on an unknown command
/// or option.
std::string usage_text(const std::string& error, const std::vector<std::string>& words,
                       const std::deque<Command>& commands);

}  // namespace stepcast::cli

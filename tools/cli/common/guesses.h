// Accepts common misspellings of commands and options, and suggests the right name for others.
#pragma once

#include <string>
#include <vector>

#include "tools/cli/common/parser.h"

namespace stepcast::cli {

/// Normalizes alternative spellings in a command line: "help" becomes "--help", "--seq_len" becomes
/// "--seq-len", and "gpus=8" becomes "--gpus=8". `words` begins with the program and the
/// subcommand. Option values are unchanged, except that spell_out_cluster() resolves GPU names.
std::vector<std::string> respelled(std::vector<std::string> words,
                                   const std::deque<Command>& commands);

/// Returns the message to print when parsing the command line `words` has failed with `error`. It
/// includes suggestions for an unknown subcommand or option.
std::string usage_text(const std::string& error, const std::vector<std::string>& words,
                       const std::deque<Command>& commands);

}  // namespace stepcast::cli

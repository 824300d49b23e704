// What a package has beside the program, written from what the commands declare.
#pragma once

#include <deque>
#include <string>

#include "tools/cli/common/parser.h"

namespace stepcast::cli {

/// A page for `man`.
std::string manual_page(const About& about, const std::deque<Command>& commands);

/// A script that completes command lines, for "bash", "zsh" or "fish".
std::string completion(const std::string& shell, const std::deque<Command>& commands);

/// Adds the commands that print the two. They refer to `commands`.
void add_manuals(const About& about, std::deque<Command>& commands);

}  // namespace stepcast::cli

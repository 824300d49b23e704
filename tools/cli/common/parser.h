// The words of a command line, held against what the commands declare.
#pragma once

#include <deque>
#include <functional>
#include <string>

#include "tools/cli/common/options.h"

namespace stepcast::cli {

struct Command {
  std::string name, description;
  Options options;
  std::function<int()> run;  ///< returns the exit code
};

/// What the program is, around its commands.
struct About {
  const char *description, *version, *footer;
};

struct Parsed {
  Command* command = nullptr;  ///< null: `text` is all that is to be said
  std::string text;            ///< help or version, or what is wrong with the words
  bool wrong = false;
};

/// Fills the variables of the command that the words name.
Parsed parse(const About& about, std::deque<Command>& commands, int argc, char** argv);

}  // namespace stepcast::cli

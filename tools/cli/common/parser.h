// Parses a command line against the options that the commands declare.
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

/// Program-level text for the help and the man page.
struct About {
  const char *description, *version, *footer;
};

struct Parsed {
  Command* command = nullptr;  ///< null: only print `text`
  std::string text;            ///< help, version or usage error
  bool wrong = false;
};

/// Parses the arguments into the variables of the command that they name.
Parsed parse(const About& about, std::deque<Command>& commands, int argc, char** argv);

}  // namespace stepcast::cli

// Runs a helper program as a filter, such as a script in the user's Python.
#pragma once

#include <filesystem>
#include <string>
#include <string_view>
#include <vector>

namespace stepcast {

struct ProgramOutput {
  static constexpr int kKilled = -1, kNoTemporaryFile = -2, kNotStarted = 127;
  int code = 0;           ///< the program's exit code, or one of the values above
  std::string text = {};  ///< its standard output
};

/// Returns the interpreter that $STEPCAST_PYTHON names, or "python3".
std::string user_python();
/// Returns ~/.cache/stepcast or its equivalent, or an empty path if the user has no home.
std::filesystem::path user_cache();

/// Runs the program `words[0]`, which is looked up in PATH, with `input` as its standard input, and
/// waits for it. Its standard error is discarded.
ProgramOutput run_program(std::vector<std::string> words, std::string_view input);

}  // namespace stepcast

// Keeps a command from overwriting a file that it reads.
//
// The readers of sim/base report every file to note_input(), and the writers ask
// require_not_an_input() first, so a command is protected without code of its own. Files are
// compared by device and inode, which covers symbolic links, hard links and other spellings of a
// path. All functions are thread-safe, and do nothing unless an InputGuard exists.
#pragma once

#include <memory>
#include <stdexcept>
#include <string>

namespace stepcast {

/// The exception thrown when a command would overwrite one of its input files. It does not derive
/// from Error, because parsers that collect the errors of referenced files would report it as an
/// error in a file, or continue.
class OutputIsInput : public std::runtime_error {
 public:
  OutputIsInput(const std::string& output, const std::string& input);
};

/// Tracks the files that one command reads and writes, so that it cannot overwrite an input. An
/// inner guard suspends the outer one.
class InputGuard {
 public:
  InputGuard();
  ~InputGuard();
  InputGuard(const InputGuard&) = delete;
  InputGuard& operator=(const InputGuard&) = delete;

  struct Files;

 private:
  std::unique_ptr<Files> files_;
  Files* outer_;
};

/// Records that the running command reads the file `path`. Throws OutputIsInput if
/// announce_output() has declared that file as an output.
void note_input(const std::string& path);

/// Checks that writing `path` would not overwrite a file that the running command has read. Throws
/// OutputIsInput if it would.
void require_not_an_input(const std::string& path);

/// Records that the command will write `path`. Throws OutputIsInput if the command has read it;
/// a later attempt to read it throws as well.
void announce_output(const std::string& path);

/// Allows the running command to overwrite the input file `path`, which it reads in order to update
/// it (a checkpoint, for example).
void allow_update(const std::string& path);

/// Returns whether both paths lead to the same file, or would once it is created.
bool is_same_file(const std::string& a, const std::string& b);

}  // namespace stepcast

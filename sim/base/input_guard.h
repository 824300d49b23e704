// Prevents a command from overwriting a file that it reads.
//
// The file readers in sim/base call note_input(), and the file writers call require_not_an_input(),
// so every command is protected automatically. Files are compared by device and inode, which covers
// symbolic links, hard links and other spellings of a path. All functions are thread-safe, and do
// nothing unless an InputGuard exists.
#pragma once

#include <memory>
#include <set>
#include <stdexcept>
#include <string>

namespace stepcast {

/// The exception thrown when a command would overwrite one of its input files. It deliberately does
/// not derive from Error: parsers catch Error while they read referenced files, and would misreport
/// this exception as a problem in such a file, or carry on.
class OutputIsInput : public std::runtime_error {
 public:
  OutputIsInput(const std::string& output, const std::string& input);
};

/// Tracks the files that one command reads and writes, so that the command cannot overwrite an
/// input. If guards are nested, only the innermost one is active.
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
std::set<std::string> noted_inputs();

/// While it exists, note_input() records nothing on this thread. Use it to look something up in
/// files that the command may still overwrite.
class UnnotedReads {
 public:
  UnnotedReads();
  ~UnnotedReads();
  UnnotedReads(const UnnotedReads&) = delete;
  UnnotedReads& operator=(const UnnotedReads&) = delete;
};

/// Checks that writing `path` would not overwrite a file that the running command has read. Throws
/// OutputIsInput if it would.
void require_not_an_input(const std::string& path);

/// Records that the command will write `path`. Throws OutputIsInput if the command has read it;
/// a later attempt to read it throws as well.
void announce_output(const std::string& path);
std::set<std::string> announced_outputs();

/// Allows the running command to overwrite the input file `path`, which it reads in order to update
/// it (a checkpoint, for example).
void allow_update(const std::string& path);

/// Returns whether both paths lead to the same file, or would once it is created.
bool is_same_file(const std::string& a, const std::string& b);

/// Returns whether `path`, or the file that it links to, is at any depth of `folder`.
bool is_in_folder(const std::string& path, const std::string& folder);

}  // namespace stepcast

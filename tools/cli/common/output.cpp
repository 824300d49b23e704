#include "tools/cli/common/output.h"

#include <cerrno>
#include <cstdio>
#include <cstring>

#include "sim/base/error.h"
#include "sim/base/file_io.h"
#include "tools/cli/commands.h"

namespace stepcast::cli {
namespace {

PrintedText* kept = nullptr;

/// Thrown when standard output is a pipe whose reader has closed it, as `head` does. The command
/// then exits with code 5 and prints no message.
class ReaderGone : public Error {
 public:
  ReaderGone() : Error(ErrorKind::kIo, "") {}
};

}  // namespace

PrintedText::PrintedText() {
  STEPCAST_CHECK(kept == nullptr, "two keep what is printed");
  kept = this;
}

PrintedText::~PrintedText() { kept = nullptr; }

void PrintedText::record(const Note& note) {
  if (kept != nullptr) kept->notes_.push_back(note);
}

void print(const std::string& text) {
  if (kept != nullptr) {
    kept->text_ += text;
    return;
  }
  if (std::fwrite(text.data(), 1, text.size(), stdout) == text.size() && std::fflush(stdout) == 0)
    return;
  if (errno == EPIPE) throw ReaderGone();
  throw Error(ErrorKind::kIo, std::string("standard output: ") + std::strerror(errno));
}

void write_output(const std::string& file, const std::string& text) {
  file == "-" ? print(text) : write_text_file_atomically(file, text);
}

}  // namespace stepcast::cli

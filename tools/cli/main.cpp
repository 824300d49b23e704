// stepcast: the command line. Data goes to standard output, talk to standard error; what a command
// throws becomes lines on standard error and an exit code (sim/base/error.h).
#include <fcntl.h>
#include <unistd.h>

#include <csignal>
#include <exception>

#include "tools/cli/common/failure.h"
#include "tools/cli/spelling/typed_flags.h"

namespace stepcast::cli {
namespace {

/// Opens what is closed of standard input, output and error, so that no file of ours gets their
/// numbers. Output that nobody reads fails when it is written: the descriptor is read-only.
void reserve_standard_descriptors() {
  for (int number = STDIN_FILENO; number <= STDERR_FILENO; ++number)
    if (::fcntl(number, F_GETFD) < 0) [[maybe_unused]]
      const int opened = ::open("/dev/null", O_RDONLY);
}

}  // namespace
}  // namespace stepcast::cli

int main(int argc, char** argv) {
  using namespace stepcast;
  cli::reserve_standard_descriptors();
  std::signal(SIGPIPE, SIG_IGN);     // a reader that went away is a failed write, exit code 5
  std::signal(SIGXFSZ, [](int) {});  // So is a file size limit. Children do not inherit a handler.
  try {
    return cli::run_naming_flags(argc, argv);
  } catch (...) {
    return cli::say(cli::failure_of(std::current_exception()));
  }
}

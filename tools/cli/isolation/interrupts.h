// Turns Ctrl-C and SIGTERM into an exception, so that a command can clean up before it ends.
#pragma once

#include <csignal>
#include <iterator>

namespace stepcast::cli {

/// While this object exists, the signals in kSignals set a flag (see was_interrupted()) instead of
/// terminating the process.
class DeferInterrupts {
 public:
  DeferInterrupts();
  ~DeferInterrupts();
  DeferInterrupts(const DeferInterrupts&) = delete;

 private:
  static constexpr int kSignals[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT};
  struct sigaction before_[std::size(kSignals)]{};
};

/// Returns whether a deferred signal has arrived. The process must then end.
bool was_interrupted();

/// Throws Abort if was_interrupted().
void abort_if_interrupted();

}  // namespace stepcast::cli

// Lets a profile save its times when it is interrupted or its terminal is closed.
#pragma once

#include <array>
#include <atomic>
#include <csignal>
#include <string>

namespace stepcast::cli {

/// While it exists, SIGINT, SIGTERM and SIGHUP only set flag(). A SIGHUP that is ignored, as under
/// nohup, stays ignored. SIGQUIT still ends a process whose kernel hangs.
class StopOnSignal {
 public:
  StopOnSignal();
  ~StopOnSignal();
  StopOnSignal(const StopOnSignal&) = delete;
  StopOnSignal& operator=(const StopOnSignal&) = delete;

  static const std::atomic<bool>& flag();
  /// Returns the name of the signal that has set flag().
  static std::string name();
  /// Raises a SIGTERM or SIGHUP that was deferred, so that a script or a scheduler does not take
  /// the run for finished. Call it when no StopOnSignal exists any more.
  static void end_if_terminated();

 private:
  static constexpr std::array<int, 3> kSignals = {SIGINT, SIGTERM, SIGHUP};
  std::array<struct sigaction, kSignals.size()> before_{};
};

}  // namespace stepcast::cli

// Lets `stepcast profile` save its timings when it is interrupted or its terminal is closed.
#pragma once

#include <array>
#include <atomic>
#include <csignal>
#include <string>

namespace stepcast::cli {

/// While this object exists, SIGINT, SIGTERM and SIGHUP set flag() instead of terminating the
/// process. If SIGHUP is ignored, as under nohup, it stays ignored. SIGQUIT is not caught, so it
/// can still terminate a process that hangs in a GPU kernel.
class StopOnSignal {
 public:
  StopOnSignal();
  ~StopOnSignal();
  StopOnSignal(const StopOnSignal&) = delete;
  StopOnSignal& operator=(const StopOnSignal&) = delete;

  static const std::atomic<bool>& flag();
  /// Returns the name of the signal that has set flag().
  static std::string name();
  /// Re-raises a deferred SIGTERM or SIGHUP, so that a calling script or scheduler does not mistake
  /// the run for a completed one. Call it after all StopOnSignal objects are destroyed.
  static void end_if_terminated();

 private:
  static constexpr std::array<int, 3> kSignals = {SIGINT, SIGTERM, SIGHUP};
  std::array<struct sigaction, kSignals.size()> before_{};
};

}  // namespace stepcast::cli

#include "tools/cli/profile/stop_on_signal.h"

namespace stepcast::cli {
namespace {

std::atomic<bool> g_stop = false;
std::atomic<int> g_stop_signal = 0;

}  // namespace

StopOnSignal::StopOnSignal() {
  struct sigaction stopping {};
  stopping.sa_handler = [](int signal) {
    g_stop_signal = signal;
    g_stop = true;
  };
  stopping.sa_flags = SA_RESTART;
  for (std::size_t i = 0; i < kSignals.size(); ++i) {
    sigaction(kSignals[i], nullptr, &before_[i]);
    const bool is_under_nohup = kSignals[i] == SIGHUP && before_[i].sa_handler == SIG_IGN;
    if (!is_under_nohup) sigaction(kSignals[i], &stopping, nullptr);
  }
}

StopOnSignal::~StopOnSignal() {
  for (std::size_t i = 0; i < kSignals.size(); ++i) sigaction(kSignals[i], &before_[i], nullptr);
}

const std::atomic<bool>& StopOnSignal::flag() { return g_stop; }

std::string StopOnSignal::name() {
  if (g_stop_signal == SIGINT) return "Ctrl-C";
  return g_stop_signal == SIGTERM ? "SIGTERM" : "SIGHUP";
}

void StopOnSignal::end_if_terminated() {
  if (g_stop && g_stop_signal != SIGINT) std::raise(g_stop_signal);
}

}  // namespace stepcast::cli

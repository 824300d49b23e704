#include "tools/cli/isolation/interrupts.h"

#include "tools/cli/common/abort.h"

namespace stepcast::cli {
namespace {

volatile std::sig_atomic_t g_was_interrupted = 0;

}  // namespace

DeferInterrupts::DeferInterrupts() {
  struct sigaction noting {};
  noting.sa_handler = [](int) { g_was_interrupted = 1; };
  noting.sa_flags = SA_RESTART;
  for (std::size_t i = 0; i < std::size(kSignals); ++i) {
    sigaction(kSignals[i], nullptr, &before_[i]);
    const bool is_under_nohup = kSignals[i] == SIGHUP && before_[i].sa_handler == SIG_IGN;
    if (!is_under_nohup) sigaction(kSignals[i], &noting, nullptr);
  }
}

DeferInterrupts::~DeferInterrupts() {
  for (std::size_t i = 0; i < std::size(kSignals); ++i)
    sigaction(kSignals[i], &before_[i], nullptr);
}

bool was_interrupted() { return g_was_interrupted != 0; }

void abort_if_interrupted() {
  if (was_interrupted()) throw Abort(ErrorKind::kIo, "interrupted");
}

}  // namespace stepcast::cli

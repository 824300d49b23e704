#include "tests/emulation/gpu/instruction_counter.h"

#include <ucontext.h>

#include <atomic>
#include <csignal>

#ifdef __x86_64__
#include <x86intrin.h>
#endif

namespace stepcast::emulation {
namespace {

std::atomic<std::int64_t> instructions_left{0};

#ifdef __x86_64__
constexpr bool kHasTrapFlag = true;
constexpr unsigned long long kTrapFlag = 0x100;

/// Sets or clears the trap flag, and returns whether it was set. The flags pass through the stack,
/// so this must not be inlined into a function that keeps variables in the red zone.
[[gnu::noinline]] bool set_stepping(bool on) {
  const unsigned long long flags = __readeflags();
  const bool was_on = (flags & kTrapFlag) != 0;
  if (on != was_on) __writeeflags(flags ^ kTrapFlag);
  return was_on;
}

void on_step(int /*signal*/, siginfo_t* /*info*/, void* context) {
  if (--instructions_left > 0) return;
  instructions_left = 0;
  static_cast<ucontext_t*>(context)->uc_mcontext.gregs[REG_EFL] &= ~static_cast<greg_t>(kTrapFlag);
}
#else
constexpr bool kHasTrapFlag = false;
bool set_stepping(bool /*on*/) { return false; }
void on_step(int /*signal*/, siginfo_t* /*info*/, void* /*context*/) {}
#endif

}  // namespace

bool can_count_instructions() { return kHasTrapFlag; }

std::int64_t count_instructions(std::int64_t limit, const std::function<void()>& body) {
  struct sigaction action {};
  action.sa_sigaction = on_step;
  action.sa_flags = SA_SIGINFO;
  ::sigaction(SIGTRAP, &action, nullptr);
  instructions_left = limit;
  set_stepping(true);
  try {
    body();
  } catch (...) {
    set_stepping(false);
    throw;
  }
  set_stepping(false);
  return limit - instructions_left;
}

UncountedInstructions::UncountedInstructions() : was_stepping_(set_stepping(false)) {}

UncountedInstructions::~UncountedInstructions() { set_stepping(was_stepping_); }

}  // namespace stepcast::emulation

// The boundary between the code under test and the stand-ins for NVIDIA's libraries.
#pragma once

#include <optional>

#include "tests/emulation/gpu/fault.h"
#include "tests/emulation/gpu/instruction_counter.h"

namespace stepcast::emulation {

/// Keeps the fault for last_fault(). Prints it too, unless it repeats the previous one, because
/// destructors ignore the status of their calls.
void report(const Fault& fault);
/// Returns the fault of the calling thread's latest call that failed with one.
const std::optional<Fault>& last_fault();
/// Returns the message of last_fault(), for the libraries' error strings.
const char* last_fault_text();

/// Runs the body of a library function, which returns a status. If it throws a Fault, reports that
/// and returns `failure`.
template <typename Status, typename Body>
Status host_call(Status failure, Body body) {
  const UncountedInstructions uncounted;
  try {
    return body();
  } catch (const Fault& fault) {
    report(fault);
    return failure;
  }
}

}  // namespace stepcast::emulation

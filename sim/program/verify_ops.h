// The slow path of verify(Program), which checks every op of every call in order. It produces the
// error messages, and is the reference implementation for the fast path in verify_calls.h.
#pragma once

#include "sim/program/findings.h"
#include "sim/program/program.h"

namespace stepcast {

/// Checks the buffer accesses and events of a program op by op, in issue order, and adds errors to
/// `findings`. It tracks the state of every instance of each buffer and event. All ids in the
/// program must be in range.
void check_ops(const Program& program, Findings& findings);

}  // namespace stepcast

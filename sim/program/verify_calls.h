// The fast path of verify(Program). A step calls a few blocks many times, so the buffer accesses
// within each block are checked only once. For each call, only a short summary of its block is
// checked against the earlier calls. The slower op-by-op check, which produces the error messages,
// runs only if the fast path fails.
#pragma once

#include <span>

#include "sim/program/program.h"

namespace stepcast {

/// Quickly checks a program's buffer accesses and events. Returns true only if the op-by-op check
/// (verify_ops.h) would find no error. A result of false is inconclusive, because this check treats
/// accesses to different rows of one buffer as conflicts. All IDs in the program must be in range.
bool calls_are_sound(const Program& program);
/// Quickly checks the buffer accesses and events of all `programs`, and returns true if every one
/// passes. Consecutive programs with the same buffer access pattern, such as the middle stages of a
/// pipeline, share the analysis of their blocks.
bool calls_are_sound(std::span<const Program> programs);

}  // namespace stepcast

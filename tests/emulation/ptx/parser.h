// Reads the PTX that nvcc writes. It is no general assembler: it relies on nvcc's layout of lines,
// and refuses calls of functions and variables in global or constant memory.
#pragma once

#include <string_view>

#include "tests/emulation/ptx/kernel.h"

namespace stepcast::emulation::ptx {

/// Decodes the `.entry` called `name` of a module. Throws Fault(kNotInterpreted) if the module has
/// none, and for an unknown instruction or variable.
Kernel parse_kernel(std::string_view module, std::string_view name);

}  // namespace stepcast::emulation::ptx

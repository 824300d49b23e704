// The kernels in the objects that nvcc has compiled, which register themselves at start-up.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

namespace stepcast::emulation {

std::size_t compiled_kernel_count();

/// Returns the demangled names of the kernels that this process has not launched, sorted.
std::vector<std::string> unlaunched_kernels();

}  // namespace stepcast::emulation

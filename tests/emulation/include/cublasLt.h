// The one call of cuBLASLt outside of its GEMMs, for a build without cuBLASLt's header.
#pragma once

#include <cstddef>

std::size_t cublasLtGetVersion();  // NOLINT(readability-identifier-naming)

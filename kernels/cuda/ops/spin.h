// A kernel that busy-waits.
#pragma once

#include "kernels/cuda/wrappers/stream.h"

namespace stepcast::cuda {

/// Launches a busy-wait kernel that occupies `stream` for `seconds`. The duration assumes a GPU
/// clock of 2 GHz, and is longer at a lower clock.
void spin(double seconds, StreamHandle stream);

}  // namespace stepcast::cuda

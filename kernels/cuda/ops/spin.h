// A kernel that busy-waits.
#pragma once

#include "kernels/cuda/wrappers/stream.h"

namespace stepcast::cuda {

/// Keeps the stream busy for `seconds`, at a clock of 2 GHz; for longer at a lower one.
void spin(double seconds, StreamHandle stream);

}  // namespace stepcast::cuda

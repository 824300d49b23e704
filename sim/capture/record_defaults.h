// Supplies what a record leaves out, and corrects what an earlier recorder got wrong.
#pragma once

#include "sim/capture/record.h"

namespace stepcast {

/// Completes a record in two ways. A copy to or from the host that lacks the argument `pinned`
/// counts as pinned, unless the CPU waits for it. And release d5d8a3f8 recorded cuDNN's attention
/// on every GPU from Hopper on; its records get the kernel that PyTorch 2.10 chooses, and a
/// warning.
void complete_record(Record& record);

}  // namespace stepcast

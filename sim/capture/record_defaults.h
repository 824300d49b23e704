// Fills in values that a record omits, and corrects known errors in records from earlier releases.
#pragma once

#include "sim/capture/record.h"

namespace stepcast {

/// Applies two fixes to the capture `record`:
///
/// 1. If a copy to or from the host has no `pinned` argument, its host memory is marked as pageable
/// if the CPU waits for the copy, and as pinned otherwise.
///
/// 2. stepcast release d5d8a3f8 recorded cuDNN attention on Hopper and all later GPUs, although
/// that is not PyTorch 2.10's default. In records from that release, the operator is replaced by
/// PyTorch's default one, and a warning is added.
void complete_record(Record& record);

}  // namespace stepcast

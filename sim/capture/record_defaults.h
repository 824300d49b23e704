// Fills in values that a record omits, and corrects known errors in records from earlier releases.
#pragma once

#include "sim/capture/record.h"

namespace stepcast {

/// Applies two fixes to `record`:
///
/// 1. A copy to or from the host without a `pinned` argument is marked as pageable if the CPU waits
/// for it, and as pinned otherwise.
///
/// 2. Release d5d8a3f8 recorded cuDNN attention on Hopper and all later GPUs. In its records, that
/// operator is replaced by the one that PyTorch 2.10 chooses, and a warning is added.
void complete_record(Record& record);

}  // namespace stepcast

// Fills in values that a record omits, and corrects known errors in records from earlier releases.
#pragma once

#include "sim/capture/record.h"

namespace stepcast {

/// Migrates `record`, as parse_record() returns it, to what the current recorder writes. Infers
/// pinned memory, the codes of warnings, the source lines of operators and a double backward pass
/// where they are missing, and replaces an attention kernel that was recorded by mistake. Fixes of
/// older records belong here, so that no other code has to know their history.
void complete_record(Record& record);

}  // namespace stepcast

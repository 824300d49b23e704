// Writes the program of one captured rank. Its CUDA streams and events become those of the program,
// so the engine finds the overlap that the script has arranged.
#pragma once

#include <cstddef>

#include "sim/capture/record.h"
#include "sim/capture/recorded_channels.h"
#include "sim/cost/timed_operators.h"

namespace stepcast {

/// Returns the program of `record.ranks[index]`. Throws Error(kInput) for an operator whose tensors
/// do not fit its name.
Program recorded_program(const Record& record, std::size_t index, const RecordedChannels& channels,
                         const TimedOperators& timed);

}  // namespace stepcast

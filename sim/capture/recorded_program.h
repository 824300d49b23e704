// Converts the record of one captured rank to a program for the simulator. The recorded CUDA
// streams and events are preserved, so the simulation reproduces the script's overlap of compute
// and communication.
#pragma once

#include <cstddef>

#include "sim/capture/record.h"
#include "sim/capture/recorded_channels.h"
#include "sim/cost/timed_operators.h"

namespace stepcast {

/// Returns the program of `record.ranks[index]`. Throws Error(kInput) if an operator has the wrong
/// number of tensors or invalid shapes.
Program recorded_program(const Record& record, std::size_t index, const RecordedChannels& channels,
                         const TimedOperators& timed);

}  // namespace stepcast

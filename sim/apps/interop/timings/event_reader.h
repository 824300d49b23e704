// Reads the scalars of TensorBoard's event files: TFRecord files of `Event` protocol buffers.
#pragma once

#include "sim/base/input/byte_stream.h"

namespace stepcast {

class TimesRecorder;

/// Returns whether `bytes` begin with a TFRecord. Consumes nothing.
bool is_event_stream(ByteStream& bytes);
/// Returns the date of the first event in seconds since 1970, or 0. Consumes nothing.
double first_event_date(ByteStream& bytes);

/// Passes each scalar to `recorder`, and calls `after_record` after each record. Reading ends at a
/// corrupt record, which the recorder notes, or at the incomplete last record of a running job.
void record_events(ByteStream bytes, TimesRecorder& recorder,
                   const std::function<void()>& after_record = {});

}  // namespace stepcast

// States what the fields of widely used programs mean where their names do not. A program is
// recognized by the names in its records.
#pragma once

#include "sim/apps/interop/timings/record_series.h"

namespace stepcast {

/// Returns the readings that hold for the program that wrote `series`. Unlike the user's, they only
/// complete a field's unit, and do not select the field.
std::vector<StatedReading> known_readings(const RecordSeries& series);

/// Returns whether `field` counts the steps whose loss was not finite. Megatron-LM logs such a
/// count in place of the loss.
bool counts_nan_steps(const FieldMeaning& field);

}  // namespace stepcast

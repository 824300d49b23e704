// Converts a prediction to TensorBoard scalars, for comparison with those of a live run.
#pragma once

#include <string>
#include <vector>

#include "sim/predict/result/step_report.h"
#include "sim/report/event_file.h"

namespace stepcast {

/// Returns the TensorBoard tag for the time spent waiting on a communicator, such as "wait/pipeline
/// transfers". The text after the slash is the communicator's name in Report::idle.
std::string wait_tag(const ChannelRow& channel);
/// Returns the TensorBoard tag for the bytes sent on a communicator, such as
/// "bytes_sent/data-parallel communication".
std::string bytes_tag(const ChannelRow& channel);

/// Returns the predicted TensorBoard scalars `step_time_s`, `expected_step_time_s`, `tokens_per_s`,
/// `wait/...` and `bytes_sent/...`, as means over ranks.
std::vector<EventScalar> predicted_scalars(const Job& job, const Report& report);

}  // namespace stepcast

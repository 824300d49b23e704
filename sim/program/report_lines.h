// The values of ChannelRow::report_line that several modules use. Reports merge entries with equal
// labels, so each label is defined once.
#pragma once

namespace stepcast {

inline constexpr const char* kDataParallelLine = "data-parallel communication";
inline constexpr const char* kGradientNormLine = "gradient norm";

}  // namespace stepcast

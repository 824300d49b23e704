// Formats values for the JSON of a Chrome trace.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "sim/base/json_writer.h"
#include "sim/base/printed.h"

namespace stepcast {

inline std::string json_quoted(std::string_view text) {
  std::string out;
  append_json_string(out, text);
  return out;
}

/// Formats a time in microseconds, the unit of Chrome traces, with three decimals.
inline std::string micros(std::int64_t nanoseconds) {
  return printed("%lld.%03lld", static_cast<long long>(nanoseconds / 1000),
                 static_cast<long long>(nanoseconds % 1000));
}

}  // namespace stepcast

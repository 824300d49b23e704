// Formats values for the JSON of a Chrome trace.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "sim/base/json_writer.h"

namespace stepcast {

inline std::string json_quoted(std::string_view text) {
  std::string out;
  append_json_string(out, text);
  return out;
}

/// Appends a non-negative time as microseconds with three decimals. Chrome traces use microseconds.
inline void append_micros(std::string& out, std::int64_t nanoseconds) {
  char text[24];
  char* const end = text + sizeof text;
  char* first = end;
  for (int digit = 0; digit < 4 || nanoseconds > 0; ++digit, nanoseconds /= 10) {
    if (digit == 3) *--first = '.';
    *--first = static_cast<char>('0' + nanoseconds % 10);
  }
  out.append(first, static_cast<std::size_t>(end - first));
}

/// Returns the text that append_micros() appends.
inline std::string micros(std::int64_t nanoseconds) {
  std::string text;
  append_micros(text, nanoseconds);
  return text;
}

/// Returns the fields of a metadata event for a process, or for its `track` unless that is -1.
inline std::string metadata_fields(const std::string& key, const std::string& value,
                                   std::int64_t process, int track) {
  return std::string(R"("ph":"M","name":")") + (track < 0 ? "process_" : "thread_") + key +
         "\",\"pid\":" + std::to_string(process) +
         (track < 0 ? "" : ",\"tid\":" + std::to_string(track)) + ",\"args\":{\"" + key +
         "\":" + value + "}";
}
inline std::string name_fields(std::int64_t process, std::string_view name, int track = -1) {
  return metadata_fields("name", json_quoted(name), process, track);
}
inline std::string sort_index_fields(std::int64_t process, std::int64_t index, int track = -1) {
  return metadata_fields("sort_index", std::to_string(index), process, track);
}

}  // namespace stepcast

// The values of Problem::code that are used in more than one file. They are documented for users in
// tools/manual/json-output.md, so the meaning of a released code must not change.
#pragma once

#include <string_view>

namespace stepcast::problem_code {

inline constexpr std::string_view kMissing = "missing";  ///< A required field is absent.
inline constexpr std::string_view kUnknownKey = "unknown_key";
/// A value has the wrong type or unit, or is outside its range.
inline constexpr std::string_view kBadValue = "bad_value";
/// Two features cannot be combined. The problem is reported at the field of one feature, and
/// Problem::related names the field of the other.
inline constexpr std::string_view kIncompatible = "incompatible";
/// The layers do not divide evenly among the pipeline stages. The problem's "rule" field holds the
/// error message without the suggested fix.
inline constexpr std::string_view kUnevenStages = "uneven_stages";
/// The entry is not an error but advice, such as the nearest feasible plan. It follows the errors
/// of a plan that cannot run.
inline constexpr std::string_view kNearestPlan = "nearest_plan";
inline constexpr std::string_view kOutOfMemory = "out_of_memory";
inline constexpr std::string_view kOutOfHostMemory = "out_of_host_memory";

}  // namespace stepcast::problem_code

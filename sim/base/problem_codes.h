// The values of Problem::code that several files set or compare. tools/manual/json-output.md lists
// them for users, so a released code keeps its meaning.
#pragma once

#include <string_view>

namespace stepcast::problem_code {

inline constexpr std::string_view kMissing = "missing";  ///< A required field is absent.
inline constexpr std::string_view kUnknownKey = "unknown_key";
/// A value has the wrong type or unit, or is outside its range.
inline constexpr std::string_view kBadValue = "bad_value";
/// Two features exclude each other. Problem::related has the field of the second one.
inline constexpr std::string_view kIncompatible = "incompatible";
/// The layers do not divide evenly among the pipeline stages. The field "rule" has the message
/// without its fix.
inline constexpr std::string_view kUnevenStages = "uneven_stages";
/// Marks the advice, such as the nearest feasible plan, that follows the errors of a plan that
/// cannot run.
inline constexpr std::string_view kNearestPlan = "nearest_plan";
inline constexpr std::string_view kOutOfMemory = "out_of_memory";
inline constexpr std::string_view kOutOfHostMemory = "out_of_host_memory";

}  // namespace stepcast::problem_code

// The memory traffic of a recorded operator that is not a GEMM, an attention or a convolution.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "sim/capture/record.h"
#include "sim/compute/operator_kernel.h"

namespace stepcast {

/// How an operator touches its tensors.
struct TrafficRule {
  enum class Reads : std::uint8_t {
    kAll,
    kAllButFirst,  ///< The operator overwrites its first argument, or uses only its shape.
    kGathered,     ///< The operator reads as many bytes of its first argument as it writes.
    kScattered,  ///< The operator updates as much of its first argument as it reads of the others.
    kNothing,    ///< The operator fills its result, and reads almost nothing.
    kIntoLast,   ///< The operator copies its other arguments into a slice of its last.
    kNoKernel,
  };
  std::string_view names;  ///< space-separated patterns for bare_operator_name()
  std::string_view report_class;
  Reads reads = Reads::kAll;
  double passes = 1;  ///< how many times the operator reads its inputs
  /// PyTorch vectorizes such an operator if all its tensors have the same shape and layout.
  bool is_pointwise = true;
};

/// Returns the name of an operator without "aten." and a final "_", as the tables of rules have it.
std::string_view bare_operator_name(std::string_view name);

/// Returns the rule for an operator such as "aten.add_".
const TrafficRule& traffic_rule_of(std::string_view name);

/// Returns the work of `op`, or nothing if it launches no kernel. OperatorWork::pass is not set.
std::optional<OperatorWork> traffic_of(const RecordedOperator& op, const TrafficRule& rule);

KernelPass pass_of(const RecordedOperator& op);

inline double real(std::int64_t count) { return static_cast<double>(count); }

/// Returns a count of bytes or FLOPs as an integer. Throws Error(kInput) above 10^17.
std::int64_t checked_work(double count);

}  // namespace stepcast

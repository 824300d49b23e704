// Translates the operators of a record into kernels.
#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "sim/capture/operator_traffic.h"
#include "sim/capture/record.h"
#include "sim/cost/timed_operators.h"

namespace stepcast {

struct CpuRule;
struct CudaRule;
struct ShapedOperator;

struct LaunchedKernels {
  std::vector<Kernel> kernels;
  /// The operator's CPU time beyond one launch for each of `kernels`, in multiples of a launch's
  /// time.
  double further_launches = 0;
};

class RecordedKernels {
 public:
  /// Keeps references to both arguments.
  RecordedKernels(const RankRecord& rank, const TimedOperators& timed);

  /// Returns the work of `op` as device-independent kernels. Throws Error(kInput), without file and
  /// line, if the tensors are invalid for that operator.
  std::vector<Kernel> of(const RecordedOperator& op);
  /// Returns the kernels that PyTorch launches for `op` on the rank's device, or one kernel with
  /// the measured time if the operator was timed. Call it in the order of the step. Throws as of().
  LaunchedKernels launched(const RecordedOperator& op);
  /// Returns a collective as a kernel with its measured time, if a profile has timed it on CPU
  /// ranks, where it occupies the rank's own core.
  std::optional<Kernel> as_timed(const RecordedTransfer& transfer) const;

 private:
  struct Rule {
    const ShapedOperator* by_shape = nullptr;
    const TrafficRule* by_bytes = nullptr;
    const CudaRule* on_gpu = nullptr;
    const CpuRule* on_host = nullptr;
  };

  const Rule& rule_of(const RecordedOperator& op);

  const RankRecord& rank_;
  const TimedOperators& timed_;
  std::vector<Rule> rules_;   // a cache, by the index of the operator's name in the string table
  std::uint32_t module_ = 0;  // the module of the operator that was launched last
};

/// Returns the name under which profiles know the fused attention of the operator `name`, such as
/// "cuDNN", or "" for the memory-efficient kernel and for any other operator.
std::string_view attention_implementation_of(std::string_view name);

/// Returns whether the operator `name` is timed by its bytes although its arithmetic may take
/// longer, as that of an unknown extension may.
bool has_uncounted_arithmetic(std::string_view name);

}  // namespace stepcast

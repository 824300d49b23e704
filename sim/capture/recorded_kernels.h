// Translates the PyTorch operators recorded from a training script into kernels.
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
  /// The operator's additional CPU time, beyond one launch per element of `kernels`. The unit is
  /// the CPU time of one kernel launch.
  double further_launches = 0;
};

class RecordedKernels {
 public:
  /// Keeps references to both arguments.
  RecordedKernels(const RankRecord& rank, const TimedOperators& timed);

  /// Returns the work of `op` as device-independent kernels. Throws Error(kInput), without file and
  /// line, if the tensors are invalid for that operator.
  std::vector<Kernel> of(const RecordedOperator& op);
  /// Returns whether `op` is a GEMM, attention or a convolution.
  bool is_shaped(const RecordedOperator& op) { return rule_of(op).by_shape != nullptr; }
  /// Returns the kernels that PyTorch launches for `op` on the rank's device, or a single kernel
  /// with the measured time if the operator was profiled. Operators must be passed in execution
  /// order, because the CPU time depends on the previous operator's module. Throws the same errors
  /// as of().
  LaunchedKernels launched(const RecordedOperator& op);
  /// If the device profile has a measured time for the collective `transfer`, returns a compute
  /// kernel of that duration; otherwise nullopt. Such times come from CPU ranks, where a collective
  /// runs on the same core as the computation.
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
  // Caches the rules of each operator, indexed by RecordedOperator::name.
  std::vector<Rule> rules_;
  std::uint32_t module_ = 0;  // the module of the operator that was launched last
};

/// Returns the name that device profiles use for the attention backend of the operator `name`:
/// "cuDNN", "FA2" or "FA3". Returns "" for the memory-efficient backend, and for operators other
/// than fused attention.
std::string_view attention_implementation_of(std::string_view name);

/// Returns whether the operator `name` may be compute-bound although its time is estimated from
/// memory traffic alone. An operator from an unknown extension is an example.
bool has_uncounted_arithmetic(std::string_view name);

}  // namespace stepcast

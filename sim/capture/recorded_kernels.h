// Translates the operators of a record into kernels. GEMMs, attention and convolutions become
// kernels of the catalog, which profiles time by their shapes.
#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "sim/capture/operator_traffic.h"
#include "sim/capture/record.h"
#include "sim/cost/timed_operators.h"

namespace stepcast {

class RecordedKernels {
 public:
  /// Keeps references to both arguments.
  RecordedKernels(const RankRecord& rank, const TimedOperators& timed);

  /// Returns the kernels that `op` launches. Throws Error(kInput), without a place, if its tensors
  /// do not fit its name.
  std::vector<Kernel> of(const RecordedOperator& op);
  /// Returns the same, or one kernel with the measured time if the operator was timed.
  std::vector<Kernel> as_timed(const RecordedOperator& op);
  /// Returns the kernel of a collective that a CPU was timed to run on its own core, if it was.
  std::optional<Kernel> as_timed(const RecordedTransfer& transfer) const;

 private:
  struct Rule {
    std::vector<Kernel> (*by_shape)(const RecordedOperator&, const RankHeader&) = nullptr;
    const TrafficRule* by_bytes = nullptr;
  };

  const RankRecord& rank_;
  const TimedOperators& timed_;
  std::vector<Rule> rules_;  // by the text of the operator's name, once it was seen
};

/// Returns the name under which profiles know the fused attention of the operator `name`, such as
/// "cuDNN", or "" for any other operator.
std::string_view attention_implementation_of(std::string_view name);

/// Returns whether the operator `name` is timed by its bytes although its arithmetic may take
/// longer, as that of an unknown extension may.
bool has_uncounted_arithmetic(std::string_view name);

}  // namespace stepcast

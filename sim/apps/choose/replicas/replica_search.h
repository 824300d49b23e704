// Chooses the cluster and the number of data-parallel replicas for a captured training script. All
// other parallelism is determined by the script and is not searched.
//
// A capture takes far longer than a prediction. The search therefore ranks all choices with the
// records that it has, and estimates those that no record covers. It captures the script for a
// choice only if that choice can win, and then ranks them again.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/apps/choose/offers/compare_offers.h"

namespace stepcast {

/// A callback that captures the script again for `gpus` GPUs of `topology`, and returns the path of
/// the new capture file. `label` names the capture in progress messages, as in "capture 2 of 3".
using CaptureOnGpus = std::function<std::string(const Topology& topology, std::int64_t gpus,
                                                const std::string& label)>;

/// The Problem::code of the Error that CaptureOnGpus throws if the script cannot use several GPUs.
inline constexpr std::string_view kNoProcessGroupCode = "no_process_group";

/// What a script's source code shows about its behavior on other GPUs, which a record does not.
struct ScriptTraits {
  bool queries_capability = false;  ///< It may select other kernels or dtypes on a newer GPU.
  bool queries_memory = false;      ///< It may fit its batch to the GPU's memory.
  bool may_change_dtype = true;     ///< It may use another dtype on a GPU that lacks its own.
  bool may_be_distributed = true;   ///< If this is false, it cannot start a process group.
};

struct ReplicaOptions {
  double headroom = 0;  ///< the fraction of GPU memory that must stay free
  /// Whether to capture the script for every choice that no record covers, even if it cannot win.
  bool is_exhaustive = false;
  /// Captures the script again for another cluster or GPU count. If this callback is not set,
  /// configurations that would need a new capture are rejected.
  CaptureOnGpus capture = {};
  ScriptTraits traits = {};
};

/// The counterpart of compare_offers() for a captured script: ranks the offers by varying only the
/// number of data-parallel replicas. The first row comes from a capture for its GPU generation, and
/// other rows may be estimates (is_estimated()).
OfferComparison compare_replica_offers(const OfferQuestion& question, const ReplicaOptions& options,
                                       const Library& library);

/// Replaces the estimate in `comparison.plans[row]` with the prediction from a new capture, so that
/// the row can be saved as a scenario. Ranks the rows again, and returns the row's new index.
/// Throws Error(kInfeasible) if the capture fails, or shows that the choice cannot run.
std::size_t capture_estimated_row(const OfferQuestion& question, const ReplicaOptions& options,
                                  const Library& library, std::size_t row,
                                  OfferComparison& comparison);

/// Returns overrides for the captured scenario `base` that make it run on `gpus` GPUs and use the
/// capture `file`, which was recorded with `captured` ranks.
std::vector<std::string> changes_to_record(const Scenario& base, const std::string& file,
                                           std::int64_t captured, std::int64_t gpus);

}  // namespace stepcast

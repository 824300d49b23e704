// Chooses the cluster and the number of data-parallel replicas for a captured training script. All
// other parallelism is determined by the script and is not searched.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "sim/offers/compare_offers.h"

namespace stepcast {

/// A callback that captures the script again for `gpus` GPUs of `topology`, and returns the path of
/// the new capture file.
using CaptureOnGpus = std::function<std::string(const Topology& topology, std::int64_t gpus)>;

struct ReplicaOptions {
  double headroom = 0;  ///< the fraction of GPU memory that must stay free
  /// Captures the script again for another cluster or GPU count. If this callback is not set,
  /// configurations that would need a new capture are rejected.
  CaptureOnGpus capture = {};
};

/// The counterpart of compare_offers() for a captured script: ranks the offers by varying only the
/// number of data-parallel replicas. sim/offers/README.md describes the method.
OfferComparison compare_replica_offers(const OfferQuestion& question, const ReplicaOptions& options,
                                       const Library& library);

/// Returns overrides for the captured scenario `base` that make it run on `gpus` GPUs and use the
/// capture `file`, which was recorded with `captured` ranks.
std::vector<std::string> changes_to_record(const Scenario& base, const std::string& file,
                                           std::int64_t captured, std::int64_t gpus);

}  // namespace stepcast

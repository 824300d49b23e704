// Chooses the cluster and the number of replicas for a captured script. The script fixes the rest
// of its parallelism.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "sim/offers/compare_offers.h"

namespace stepcast {

/// Captures the script again, and returns the file of the record.
using CaptureOnGpus = std::function<std::string(const Topology& topology, std::int64_t gpus)>;

struct ReplicaOptions {
  double headroom = 0;  ///< the share of a GPU's memory that a choice must leave free
  /// If this is empty, choices that need a new capture are rejected.
  CaptureOnGpus capture = {};
};

/// Works like compare_offers(). sim/offers/README.md describes the method.
OfferComparison compare_replica_offers(const OfferQuestion& question, const ReplicaOptions& options,
                                       const Library& library);

/// Returns the changes that give `base`, a captured scenario, the record `file` of `captured`
/// ranks, and `gpus` GPUs.
std::vector<std::string> changes_to_record(const Scenario& base, const std::string& file,
                                           std::int64_t captured, std::int64_t gpus);

}  // namespace stepcast

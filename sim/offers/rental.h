// What a comparison assumes about a rental where neither the offer nor the user states it.
#pragma once

#include <cstdint>

#include "sim/run/offer.h"
#include "sim/topology/topology.h"
#include "sim/workload/step_facts.h"

namespace stepcast {

/// Returns `run` with defaults for the setup time and the minimum billed time of a job with `facts`
/// on `gpus` GPUs. Values that are already set are kept.
RunSettings as_rented(RunSettings run, const WorkloadFacts& facts, std::int64_t gpus);

/// Returns the multiple in which `gpus` GPUs of `topology` are billed under `offer`: the stated
/// one, or whole nodes if the job needs several.
std::int64_t billing_unit(const Offer& offer, const Topology& topology, std::int64_t gpus);

}  // namespace stepcast

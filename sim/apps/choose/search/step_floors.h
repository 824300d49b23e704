// Lower bounds on the step time that hold for every plan. They let a comparison of clusters discard
// a cluster without running a plan search.
#pragma once

#include "sim/apps/choose/search/search.h"

namespace stepcast {

/// Returns a lower bound on the total GPU time of one step under any plan. It is the kernel time on
/// a single GPU with unlimited memory, using the best of a few microbatch sizes, and excluding
/// recomputation, communication and the optimizer. `scenario` must have one GPU. Returns 0 if no
/// single-GPU plan is valid.
Seconds kernel_floor(Scenario scenario, const SearchOptions& options);

/// Returns the smallest lower bound on the step time over all plans that may fit in the GPU memory
/// of `scenario`, with or without the memory-saving settings in options.economies. Returns infinity
/// if no plan can fit. Enumerating all plans is affordable only for frameworks limited to data
/// parallelism, so the result is 0 for other frameworks.
Seconds plan_floor(const Scenario& scenario, const SearchOptions& options);

}  // namespace stepcast

// Lower bounds on a described job's step, with which a cluster is ruled out without a search.
#pragma once

#include "sim/search/search.h"

namespace stepcast {

/// Returns the time of the kernels of one step on one GPU with unlimited memory: without
/// recomputation, communication or the optimizer, and with the best of a few microbatch sizes. A
/// parallel plan only adds to that. Returns 0 if no such plan is valid. `scenario` has one GPU.
Seconds kernel_floor(Scenario scenario, const SearchOptions& options);

/// Returns the least time bound of the plans that may fit on the GPUs of `scenario`, with any of
/// the economies of `options`, or infinity if none may. Returns 0 unless the framework has only
/// data parallelism, since it bounds every plan.
Seconds plan_floor(const Scenario& scenario, const SearchOptions& options);

}  // namespace stepcast

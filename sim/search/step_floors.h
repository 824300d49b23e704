// Lower bounds on the step time of all plans, which rule out a cluster without a plan search.
#pragma once

#include "sim/search/search.h"

namespace stepcast {

/// Returns the time of the kernels of one step on one GPU with unlimited memory: without
/// recomputation, communication or the optimizer, and with the best of a few microbatch sizes. A
/// parallel plan only adds to that. Returns 0 if no such plan is valid. `scenario` has one GPU.
Seconds kernel_floor(Scenario scenario, const SearchOptions& options);

/// Returns the lowest time bound of the plans that may fit on the GPUs of `scenario`, with any of
/// the economies of `options`, or infinity if none may. It enumerates all plans, which is only
/// affordable if the framework has data parallelism alone; otherwise it returns 0.
Seconds plan_floor(const Scenario& scenario, const SearchOptions& options);

}  // namespace stepcast

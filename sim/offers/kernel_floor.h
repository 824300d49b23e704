// The least GPU time of a described job's step, with which a cluster is ruled out without a search.
#pragma once

#include "sim/search/search.h"

namespace stepcast {

/// Returns the time of the kernels of one step on one GPU with unlimited memory: without
/// recomputation, communication or the optimizer, and with the best of a few microbatch sizes. A
/// parallel plan only adds to that. Returns 0 if no such plan is valid. `scenario` has one GPU.
Seconds kernel_floor(Scenario scenario, const SearchOptions& options);

}  // namespace stepcast

// `stepcast prune` derives a model file with fewer layers, fewer heads or smaller widths.
#pragma once

#include <functional>

#include "tools/cli/common/options.h"

namespace stepcast::cli {

void add_prune(Options& options, std::function<int()>& run);

}  // namespace stepcast::cli

// stepcast prune: a model file with fewer layers, heads or widths.
#pragma once

#include <functional>

#include "tools/cli/common/options.h"

namespace stepcast::cli {

void add_prune(Options& options, std::function<int()>& run);

}  // namespace stepcast::cli

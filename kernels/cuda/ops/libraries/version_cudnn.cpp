#include <cudnn.h>

#include "kernels/cuda/ops/libraries/cudnn_version.h"

namespace stepcast::cuda {

std::optional<std::string> cudnn_version() { return std::to_string(cudnnGetVersion()); }

}  // namespace stepcast::cuda

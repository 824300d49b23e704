// Stubs of the functions in nccl_library.h for builds without NCCL. In such builds, ranks
// communicate through host memory.
#include "kernels/cuda/device/nccl_library.h"
#include "sim/base/error.h"

namespace stepcast {

std::string nccl_version() { return {}; }

std::unique_ptr<Exchange> nccl_exchange(const Job& /*job*/, const RankContext& /*context*/,
                                        const LiveRank& /*rank*/) {
  throw InternalError("NCCL was chosen in a build without it");
}

}  // namespace stepcast

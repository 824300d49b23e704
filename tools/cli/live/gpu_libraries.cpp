#include "tools/cli/live/gpu_libraries.h"

#include <cstdio>
#include <string>
#include <variant>

#include "sim/base/error.h"

namespace stepcast::cli {

void require_convolutions(const GpuModule& module, const Job& job) {
  if (module.has_convolutions()) return;
  for (const Program& program : job.programs)
    for (const Block& block : program.blocks)
      for (const Op& op : block.ops)
        if (const auto* const compute = std::get_if<Compute>(&op.what);
            compute != nullptr && compute->kernel.kind == KernelKind::kConvolutionForward)
          throw Error(ErrorKind::kUnsupported,
                      "the model's convolutions need cuDNN on a GPU, but this build has none: " +
                          why_gpu_module_lacks("cuDNN"));
}

bool communicates_through_host(const GpuModule& module, const DeviceChoice& choice,
                               const GpuPlacement& placement, bool speaks) {
  if (choice.through_host || module.has_nccl()) return choice.through_host;
  if (placement.ranks() == 1 || !placement.each_has_its_own()) return true;
  const std::string why = why_gpu_module_lacks("NCCL");
  if (choice.compare)
    throw Error(ErrorKind::kUnsupported,
                "--compare cannot measure NCCL, because this build has none: " + why +
                    ". Add --through-host to measure communication through host memory instead");
  if (speaks)
    std::fprintf(stderr,
                 "warning: ranks communicate through host memory, which is slower, because this "
                 "build has no NCCL: %s\n",
                 why.c_str());
  return true;
}

}  // namespace stepcast::cli

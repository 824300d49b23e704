#include "sim/workload/recorded_step.h"

#include "sim/program/kernel_sum.h"

namespace stepcast {
namespace {

Flops flops_of_rank(const Program& program) {
  return sum_over_kernels<Flops>(program, [](const Compute& op) {
    if (info(op.kernel.kind).family == KernelFamily::kMemoryBound) return Flops();
    return flops_of(op.kernel) * static_cast<double>(op.mean_share);
  });
}

}  // namespace

Flops executed_flops(const Job& job) {
  std::vector<double> ranks(job.programs.size());
  for (const RankPlace& place : job.ranks) ++ranks[place.program];
  Flops sum;
  for (std::size_t p = 0; p < job.programs.size(); ++p)
    sum += flops_of_rank(job.programs[p]) * ranks[p];
  return sum;
}

}  // namespace stepcast

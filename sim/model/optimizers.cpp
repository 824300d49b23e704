#include "sim/model/optimizers.h"

#include "sim/base/named_table.h"

namespace stepcast {
namespace {

constexpr Optimizer kOptimizers[] = {
    {"adam", KernelKind::kAdam, 2, 1e-3, "Adam: a first and a second moment [Kingma and Ba 2015]"},
    {"adamw", KernelKind::kAdam, 2, 1e-3,
     "Adam with decoupled weight decay, of the same cost [Loshchilov and Hutter 2019]"},
    {"adam_8bit", KernelKind::kAdam8Bit, 0, 1e-3,
     "Adam with 8-bit moments and a scale per 256 elements [Dettmers et al. 2022]"},
    {"adafactor", KernelKind::kFactorDirection, 0, 1e-2,
     "second moments factored into row and column sums [Shazeer and Stern 2018]"},
    {"muon", KernelKind::kMomentum, 0, 1e-3,
     "orthogonalized momentum for the layers' matrices, Adam for the rest [Jordan et al. 2024]"},
    {"lamb", KernelKind::kLambDirection, 2, 1e-2,
     "Adam with a per-tensor trust ratio, for large batches [You et al. 2020]"},
    {"sgd", KernelKind::kSgd, 1, 1e-1, "SGD with momentum, as in torch.optim.SGD"},
};

}  // namespace

std::span<const Optimizer> optimizer_table() { return kOptimizers; }

const Optimizer& find_optimizer(std::string_view name) {
  return find_row(optimizer_table(), name, "optimizer");
}

}  // namespace stepcast

#include "sim/validation/tables/decoded_images.h"

#include <algorithm>
#include <string_view>

namespace stepcast {
namespace {

struct Host {
  std::string_view cluster;
  double cores = 0;    ///< of a node [its user guide]
  double workers = 0;  ///< of each GPU [DeepLearningExamples, ConvNets/configs.yml]
};
constexpr Host kHosts[] = {
    {"dgx1-v100-16g", 40, 8},    {"dgx1-v100-32g", 40, 8},  {"dgx2-v100-32g", 48, 8},
    {"a100-40g-8x200", 128, 10}, {"dgx-a100-80g", 128, 10}, {"dgx-h100", 112, 10},
};

/// Images of ImageNet that a core decodes, crops and resizes in a second when all are busy. Single
/// GPUs and whole nodes of ResNet-50 and EfficientNet-B0 come to 194 to 217, on V100 and A100.
constexpr double kImagesPerCore = 200;
/// How much faster a core's clock is when it works alone.
constexpr double kBoost = 0.2;

}  // namespace

double decoded_images_per_s(const std::string& cluster, std::int64_t gpus) {
  const auto* const host = std::ranges::find(kHosts, cluster, &Host::cluster);
  if (host == std::end(kHosts)) return 0;
  const double busy = std::min(host->cores, host->workers * static_cast<double>(gpus));
  return busy * kImagesPerCore * (1 + kBoost * (1 - busy / host->cores));
}

}  // namespace stepcast

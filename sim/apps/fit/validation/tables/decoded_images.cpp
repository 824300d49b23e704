#include "sim/apps/fit/validation/tables/decoded_images.h"

#include <algorithm>

#include "sim/apps/fit/validation/tables/data_tables.h"

namespace stepcast {
namespace {

/// The ImageNet images per second that a CPU core decodes, crops and resizes when all cores are
/// busy. Runs of ResNet-50 and EfficientNet-B0 on single GPUs and whole nodes of V100 and A100
/// imply 194 to 217.
constexpr double kImagesPerCore = 200;
/// The fraction by which a CPU core's clock rises when the other cores are idle.
constexpr double kBoost = 0.2;

}  // namespace

double decoded_images_per_s(const std::string& cluster, std::int64_t gpus) {
  const CsvCells* const host = find_data_row("hosts", cluster);
  if (!host) return 0;
  const double cores = host->number("cores").value();
  const double busy = std::min(cores, host->number("workers").value() * static_cast<double>(gpus));
  return busy * kImagesPerCore * (1 + kBoost * (1 - busy / cores));
}

}  // namespace stepcast

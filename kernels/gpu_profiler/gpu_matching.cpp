#include "kernels/gpu_profiler/gpu_matching.h"

#include <cmath>
#include <cstdlib>
#include <string>
#include <string_view>

#include "sim/base/text_encoding.h"

namespace stepcast {
namespace {

/// Drivers keep some of the memory for themselves, and round otherwise than datasheets.
constexpr double kMemoryWithin = 0.08;

enum class FormFactor : std::uint8_t { kModule, kPcie, kNvl };

/// Drivers name the form of a card where a chip has several: "A100 80GB PCIe", "V100-PCIE-16GB",
/// "H100 NVL". A module may say SXM or nothing.
FormFactor form_factor_of(const std::string& name) {
  const std::string lower = lower_case(name) + " ";
  for (const char* const word : {" nvl ", "-nvl ", "-nvl-"})
    if (lower.find(word) != std::string::npos) return FormFactor::kNvl;
  return lower.find("pcie") != std::string::npos ? FormFactor::kPcie : FormFactor::kModule;
}

double memory_difference(const GpuFacts& gpu, const Device& device) {
  const auto here = static_cast<double>(gpu.memory_bytes);
  return std::abs(here / static_cast<double>(device.memory_capacity.value()) - 1);
}

}  // namespace

bool may_be(const GpuFacts& gpu, const Device& device) {
  return has_chip_of(gpu.name, device) && gpu.num_sms == device.num_sms &&
         form_factor_of(gpu.name) == form_factor_of(device.name);
}

const Device* match_gpu(const GpuFacts& gpu, const std::vector<Device>& devices) {
  const Device* best = nullptr;
  for (const Device& device : devices)
    if (may_be(gpu, device) &&
        (best == nullptr || memory_difference(gpu, device) < memory_difference(gpu, *best)))
      best = &device;
  return best != nullptr && memory_difference(gpu, *best) <= kMemoryWithin ? best : nullptr;
}

}  // namespace stepcast

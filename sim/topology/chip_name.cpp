#include "sim/topology/chip_name.h"

#include <algorithm>

#include "sim/topology/device_naming.h"

namespace stepcast {
namespace {

/// Returns the chip name at the start of a device name: "H100" for "H100-SXM-80GB". The brands RTX
/// and GTX cover many chips, so their chip names include the model number: "RTX-5090",
/// "RTX-PRO-6000".
std::string chip_of(const std::string& device) {
  const bool is_brand = device.starts_with("RTX-") || device.starts_with("GTX-");
  return device.substr(0, device.find('-', is_brand ? device.find_first_of("0123456789") : 0));
}

/// Returns the name with a dash before and after every word.
std::string dashed(std::string name) {
  std::ranges::replace(name, ' ', '-');
  return "-" + name + "-";
}

}  // namespace

bool has_chip_of(const std::string& gpu, const Device& device) {
  for (const std::string& alias : device.own_aliases)
    if (dashed(plain_gpu_words(gpu)).find(dashed(alias)) != std::string::npos) return true;
  return dashed(gpu).find(dashed(chip_of(device.name))) != std::string::npos;
}

}  // namespace stepcast

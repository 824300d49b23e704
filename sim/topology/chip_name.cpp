#include "sim/topology/chip_name.h"

#include <algorithm>

#include "sim/topology/device_naming.h"

namespace stepcast {
namespace {

/// Returns the words at the beginning of a device's name that name its chip: "H100" of
/// "H100-SXM-80GB". RTX and GTX are brands of many chips, so the model number belongs to the name:
/// "RTX-5090", "RTX-PRO-6000".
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

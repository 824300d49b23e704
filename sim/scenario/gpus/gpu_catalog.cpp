#include "sim/scenario/gpus/gpu_catalog.h"

#include <algorithm>
#include <map>
#include <string>
#include <tuple>
#include <utility>

#include "sim/base/input_guard.h"
#include "sim/scenario/resolve.h"

namespace stepcast {
namespace {

GpuCatalog gpu_catalog_with(const std::map<std::string, std::string>& added_files) {
  // A command that only looks up a GPU name must still be able to overwrite a device file.
  const UnnotedReads unnoted;
  const std::span<const DeviceNaming> shipped = shipped_device_namings();
  GpuCatalog catalog(shipped.begin(), shipped.end());
  for (const auto& [device, file] : added_files) {
    DeviceNaming naming;
    try {
      naming = naming_of_device(device, read_json_file(file).root());
    } catch (const Error&) {
      continue;
    }
    // Skip a device whose `usual_cluster` (its default topology) is that of a different shipped
    // device. This happens if a user copies a shipped device file and leaves that field unchanged.
    const bool has_foreign_cluster = std::ranges::any_of(shipped, [&](const DeviceNaming& other) {
      return other.usual_cluster == naming.usual_cluster && other.device != naming.device;
    });
    if (naming.aliases.empty() || has_foreign_cluster) continue;
    std::erase_if(catalog,
                  [&](const DeviceNaming& other) { return other.device == naming.device; });
    catalog.push_back(std::move(naming));
  }
  std::ranges::sort(catalog, {}, [](const DeviceNaming& naming) {
    return std::tuple(!is_shipped_device(naming.device), naming.variant_order,
                      std::string_view(naming.device));
  });
  return catalog;
}

}  // namespace

std::map<std::string, std::string> added_device_files(const Library& library) {
  const std::string& shipped_root = library.further.empty() ? library.root : library.further.back();
  const std::string shipped_devices = shipped_root + "/topologies/devices/";
  auto files = shipped_files(library, &Library::device_file);
  std::erase_if(files, [&](const auto& entry) {
    return entry.second.starts_with(shipped_devices) && is_shipped_device(entry.first);
  });
  return files;
}

GpuCatalog gpu_catalog(const Library& library) {
  static const GpuCatalog kShipped = gpu_catalog_with({});
  const auto added = added_device_files(library);
  return added.empty() ? kShipped : gpu_catalog_with(added);
}

}  // namespace stepcast

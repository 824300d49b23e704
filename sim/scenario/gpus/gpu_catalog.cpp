#include "sim/scenario/gpus/gpu_catalog.h"

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <map>
#include <string>
#include <tuple>
#include <utility>

#include "sim/scenario/resolve.h"

namespace stepcast {
namespace {

/// Maps a device name to the contents of its JSON file.
using DeviceTexts = std::map<std::string, std::string>;

/// Returns the contents of `file`, or "" if it is missing or too large. Does not use
/// read_text_file(), because stepcast refuses to overwrite any file that was read with that
/// function. A command that only looks up a GPU name must still be able to overwrite a device file.
std::string peek_at_device_file(const std::string& file) {
  std::error_code failed;
  const std::uintmax_t size = std::filesystem::file_size(file, failed);
  if (failed || size > kMaxJsonBytes) return "";
  std::string text(size, '\0');
  std::ifstream(file, std::ios::binary).read(text.data(), static_cast<std::streamsize>(size));
  return text;
}

DeviceTexts added_device_texts(const Library& library) {
  DeviceTexts texts;
  for (const auto& [device, file] : added_device_files(library))
    texts.emplace(device, peek_at_device_file(file));
  return texts;
}

GpuCatalog gpu_catalog_with(const DeviceTexts& added) {
  const std::span<const DeviceNaming> shipped = shipped_device_namings();
  GpuCatalog catalog(shipped.begin(), shipped.end());
  for (const auto& [device, text] : added) {
    DeviceNaming naming;
    try {
      naming = parse_device_naming(device, text);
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
  // The user's device files can change while stepcast runs as a server, so read them on every call.
  // Parse them again only if their contents have changed.
  thread_local DeviceTexts parsed;
  thread_local GpuCatalog catalog;
  if (DeviceTexts added = added_device_texts(library); catalog.empty() || added != parsed) {
    catalog = gpu_catalog_with(added);
    parsed = std::move(added);
  }
  return catalog;
}

}  // namespace stepcast

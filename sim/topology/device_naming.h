// The fields of a device file by which a name such as "H100 PCIe 80GB" leads to the device and to a
// cluster of it. sim/scenario/gpu_names.h parses such names.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/json_fields.h"

namespace stepcast {

/// How users name one device. Devices that share an alias are variants of one GPU model, and differ
/// in form factor or memory.
struct DeviceNaming {
  std::string device = {};  ///< the name of the device's file, without ".json"
  /// Other names of the GPU, normalized to lower-case words by plain_gpu_words().
  std::vector<std::string> aliases = {};
  std::string usual_cluster = {};  ///< the topology that an alias stands for
  std::string desktop = {};  ///< for a consumer card: the topology with one card; otherwise empty
  std::vector<std::string> form_factors = {};  ///< "sxm", "pcie" or "nvl"; empty: any matches
  std::int64_t gigabytes = 0;                  ///< the advertised memory
  std::int64_t variant_order = 1;  ///< Among the variants that match a name, the lowest is chosen.

  /// Returns whether `word` is one of the aliases, written without spaces.
  bool has_alias(std::string_view word) const;
};

/// Returns the runs of letters and digits in `text`, in lower case and separated by single spaces:
/// "rtx 6000 ada" for "RTX-6000 (Ada)".
std::string plain_gpu_words(const std::string& text);

/// Reads the naming fields of a device object, and leaves DeviceNaming::device empty. `capacity` is
/// the default of the advertised memory.
DeviceNaming read_device_naming(Fields& fields, Bytes capacity);

/// Reads only the naming fields from the text of the file of `device`. Throws Error(kInput) if the
/// JSON or one of these fields is invalid.
DeviceNaming parse_device_naming(const std::string& device, std::string text);

/// Returns the naming of each shipped device that has aliases. The build embeds their files, so the
/// aliases also work with a library whose copies of these files lack them.
std::span<const DeviceNaming> shipped_device_namings();

/// Returns whether a device called `name` was shipped when the program was built.
bool is_shipped_device(std::string_view name);

/// Returns the keys that can be omitted without effect when `device` is inlined into a scenario.
/// Snapshots and study stores identify a scenario by its inlined text, which therefore must not
/// change when a shipped device gains an alias.
std::vector<std::string> redundant_device_keys(const JsonValue& device);

}  // namespace stepcast

// Reads the fields of a device file that map a user-supplied GPU name, such as "H100 PCIe 80GB", to
// a device and to its default cluster topology. sim/scenario/gpus/gpu_names.h parses such names.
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
  std::string usual_cluster = {};  ///< the default topology when the user names only the GPU
  /// The name of the single-GPU topology of a consumer card; empty for other devices.
  std::string desktop = {};
  /// The form factors ("sxm", "pcie" or "nvl") that select this device in a GPU name. If empty,
  /// every form factor matches.
  std::vector<std::string> form_factors = {};
  std::int64_t gigabytes = 0;  ///< the advertised memory
  /// If several variants of a GPU match a name, the variant with the lowest value is chosen.
  std::int64_t variant_order = 1;

  /// Returns whether `word` equals one of the aliases after the spaces are removed from that alias.
  bool has_alias(std::string_view word) const;
};

/// Returns the runs of letters and digits in `text`, in lower case and separated by single spaces:
/// "rtx 6000 ada" for "RTX-6000 (Ada)".
std::string plain_gpu_words(const std::string& text);

/// Reads the naming fields of a device's JSON object, and leaves DeviceNaming::device empty. The
/// advertised memory defaults to `capacity`.
DeviceNaming read_device_naming(Fields& fields, Bytes capacity);

/// Reads only the naming fields from `root`, the JSON file of `device`. Throws Error(kInput) if one
/// of them is invalid.
DeviceNaming naming_of_device(const std::string& device, const JsonValue& root);

/// Returns the naming fields of each built-in device that has aliases. These device files are
/// compiled into the program, so the aliases work even if the device files on disk do not list
/// them.
std::span<const DeviceNaming> shipped_device_namings();

/// Returns whether `name` is one of the built-in devices, whose files are compiled into the
/// program.
bool is_shipped_device(std::string_view name);

/// Returns the keys of `device`, such as "aliases", that can be omitted without effect when the
/// device is inlined into a scenario. Saved snapshots and study results identify a scenario by its
/// inlined text. Omitting these keys keeps that text stable when a built-in device gains an alias.
std::vector<std::string> redundant_device_keys(const JsonValue& device);

}  // namespace stepcast

// Reads the names of GPUs as vendors and users write them: "NVIDIA H100 80GB SXM5", "4x3090".
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/scenario/gpus/gpu_catalog.h"

namespace stepcast {

struct DescribedGpu {
  std::string model;  ///< such as "h100" or "4060ti"; empty if not recognized
  std::string form;   ///< "sxm", "pcie" or "nvl"; empty: not stated
  /// Every memory size in the name, in GB. A size may be per GPU or the total of all GPUs.
  std::vector<double> memory = {};
  std::int64_t count = 0;   ///< number of GPUs, as in "8x H100"; 0 if not stated
  bool is_machine = false;  ///< True if the name describes a server, such as "HGX H100".
  /// True if the name describes a fraction of a GPU, a derived model such as "4090 D", or two
  /// different models. Such a name matches no device.
  bool is_other_product = false;
  bool has_unknown_words = false;
  std::string unread_count = {};  ///< a number before the model, such as 4 in "4 nodes of 8x H100"
  GpuCatalog variants = {};       ///< the devices that have `model` as an alias
};

/// Parses the name of a GPU. The known models are the aliases in `catalog`.
DescribedGpu read_gpu_name(const std::string& text, const GpuCatalog& catalog);

/// Returns the first of `name.variants` that has the stated form factor and memory, or null.
const DeviceNaming* variant_of(const DescribedGpu& name);

/// Returns the name of the GPU's default topology, or "" if no device has the stated model, form
/// factor and memory. If several variants match, the most common variant is chosen.
std::string cluster_of(const DescribedGpu& name);

/// Returns whether the most common variant of the GPU model is a PCIe card. Without a count, the
/// name of such a card selects one GPU, whereas the name of any other model selects a full node.
bool is_card(const DescribedGpu& name);

/// Returns the name of a topology for `gpus` GPUs of the type `name`, or "" if no device matches.
/// This is normally the GPU's default topology. For a PCIe card, it is a single-GPU machine if
/// `gpus` is 1, and a machine with up to 8 cards if the default server has fewer than `gpus`.
std::string machine_of(const DescribedGpu& name, std::int64_t gpus);

/// Lists the known data-center variants of the GPU model, such as "SXM 80 GB, PCIe 80 GB". Returns
/// "" if there are none.
std::string variants_of(const DescribedGpu& name);

}  // namespace stepcast

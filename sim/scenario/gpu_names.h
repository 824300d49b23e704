// Reads the names of GPUs as vendors and users write them: "NVIDIA H100 80GB SXM5", "4x3090".
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/scenario/gpu_catalog.h"

namespace stepcast {

struct DescribedGpu {
  std::string model;                ///< such as "h100" or "4060ti"; empty: no known model is named
  std::string form;                 ///< "sxm", "pcie" or "nvl"; empty: not stated
  std::vector<double> memory = {};  ///< each stated size in GB, of one GPU or of all
  std::int64_t count = 0;           ///< the 8 of "8x H100"; 0: not stated
  bool is_machine = false;          ///< The name is that of a server, such as "HGX H100".
  /// The name means a fraction of a GPU, a derived model such as "4090 D", or two different models.
  bool is_other_product = false;
  bool has_unknown_words = false;
  GpuCatalog variants = {};  ///< the devices that have `model` as an alias
};

/// Parses the name of a GPU. The known models are the aliases in `catalog`.
DescribedGpu read_gpu_name(const std::string& text, const GpuCatalog& catalog);

/// Returns the first of `name.variants` that has the stated form factor and memory, or null.
const DeviceNaming* variant_of(const DescribedGpu& name);

/// Returns the usual cluster of the GPU, or "" if no device has the model, the form
/// factor and the memory. The most common variant fills in what `name` leaves open.
std::string cluster_of(const DescribedGpu& name);

/// Returns whether the model's usual variant is a PCIe card, so that its name means one GPU. The
/// name of any other model means a node.
bool is_card(const DescribedGpu& name);

/// Returns the name of the topology for `gpus` such GPUs. For a card, that is a machine with one,
/// its usual server, or one with up to 8 if the usual server has too few.
std::string machine_of(const DescribedGpu& name, std::int64_t gpus);

/// Returns the known variants of a data-center model, as in "SXM 80 GB, PCIe 80 GB", or "".
std::string variants_of(const DescribedGpu& name);

}  // namespace stepcast

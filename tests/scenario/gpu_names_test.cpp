#include "sim/scenario/gpus/gpu_names.h"

#include <gtest/gtest.h>

#include "sim/scenario/spellings.h"

namespace stepcast {
namespace {

const Library kGpuNameLibrary{.root = STEPCAST_SOURCE_DIR};

TEST(GpuNames, ModelFormFactorAndMemorySelectTheCluster) {
  for (const auto& [name, cluster] : std::initializer_list<std::pair<const char*, const char*>>{
           {"NVIDIA H100 80GB SXM5", "dgx-h100"},
           {"NVIDIA HGX B200", "dgx-b200"},
           {"h200sxm141gb", "dgx-h200"},
           {"H-100", "dgx-h100"},
           {"H100 NVL PCIe", "h100-nvl-8"},
           {"DGX A100 320GB", "a100-40g-8x200"},
           {"AMD Instinct MI300X", "mi300x-8x400"},
           {"8 x GeForce RTX 4090 24GB", "rtx4090-8"},
           {"A100 PCIe 40GB", ""},
           {"RTX 4060 Ti 8GB", ""},
           {"RTX 4090 D", ""},
           {"l4048gb", ""},
           {"RTX A4000", ""},
           {"GH200 144GB", ""},
           {"H100 or H200", ""}})
    EXPECT_EQ(cluster_of(read_gpu_name(name, gpu_catalog(kGpuNameLibrary))), cluster) << name;
}

TEST(GpuNames, NoShippedDeviceIsReadAsAnother) {
  for (const auto& [device, file] : shipped_files(kGpuNameLibrary, &Library::device_file)) {
    const DescribedGpu gpu = read_gpu_name(device, gpu_catalog(kGpuNameLibrary));
    const std::string cluster = cluster_of(gpu);
    if (cluster.empty() || gpu.has_unknown_words) continue;
    // Variants with the same memory, such as SXM2 and SXM3, share a cluster.
    const Device found = load_topology(cluster, kGpuNameLibrary).device;
    EXPECT_EQ(found.memory_capacity, load_device(device, kGpuNameLibrary).memory_capacity)
        << device;
    EXPECT_EQ(read_gpu_name(found.name, gpu_catalog(kGpuNameLibrary)).model, gpu.model);
  }
}

TEST(GpuNames, EveryCardHasAMachineOfEachSize) {
  for (const char* card :
       {"t4", "l4", "l40s", "a10", "a10g", "a40", "a6000", "rtx-pro-6000", "4090", "3060"}) {
    const auto node_gpus = [&](std::int64_t gpus) {
      return load_topology(machine_for(card, gpus, kGpuNameLibrary), kGpuNameLibrary).node.gpus;
    };
    EXPECT_EQ(node_gpus(1), 1) << card;
    for (const std::int64_t gpus : {2, 5, 8}) EXPECT_GE(node_gpus(gpus), gpus) << card;
  }
}

}  // namespace
}  // namespace stepcast

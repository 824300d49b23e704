// What the GPUs of a generation can do. The data is topologies/generations/generations.json, which
// the build embeds; a device file may override it.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/json_fields.h"

namespace stepcast {

/// A limit of zero is unknown, and is not checked.
struct Capabilities {
  bool block_scaling = false;     ///< Tensor cores multiply MXFP8 and NVFP4.
  bool transposed_copies = true;  ///< FP8 GEMMs read one layout only.
  bool sparse_gemms = false;      ///< 2:4 sparse GEMMs are faster.
  std::int64_t nvlinks = 0;
  BytesPerSec nvlink_bandwidth{}, pcie_bandwidth{};  ///< of one link and a slot, per direction
  double flops_per_clock = 0;                        ///< of one SM, in dense 16-bit GEMMs

  BytesPerSec all_nvlinks() const { return nvlink_bandwidth * static_cast<double>(nvlinks); }
  bool operator==(const Capabilities&) const = default;
};

struct GpuGeneration {
  std::string name;
  std::int64_t lowest_capability = 0, highest_capability = 0;  ///< CUDA's: 90 is sm_90
  Capabilities capabilities = {};
  /// NCCL's search takes this share of an NVLink's rate, and tries rings of these GB/s. The lists
  /// are empty where NCCL does not run.
  double nvlink_share = 0;
  std::vector<double> node_speeds = {}, net_speeds = {};
};

/// Returns NVIDIA's generations from the oldest on, then the others.
std::span<const GpuGeneration> gpu_generations();
/// Returns a generation without capabilities for an unknown name.
const GpuGeneration& find_generation(std::string_view name);

/// Returns `defaults` with the fields that are given.
Capabilities read_capabilities(Fields& fields, Capabilities defaults);

}  // namespace stepcast

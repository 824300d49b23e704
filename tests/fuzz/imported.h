// Converts an imported node to a topology file and reads it back. stepcast must accept every file
// that it writes.
#pragma once

#include "sim/apps/interop/topologies/node_sketch.h"

namespace stepcast {

inline void read_back(const NodeSketch& sketch) {
  const auto device_file = [](const std::string& name) {
    return read_json_file(std::string(STEPCAST_SOURCE_DIR "/topologies/devices/") + name + ".json");
  };
  for (const char* name : {"A100-SXM-80GB", "A100-PCIe-80GB", "L40S"}) {
    ImportOptions options;
    options.name = "imported";
    options.device = name;
    options.device_profile = "a100-80g";
    options.network_profile = "nccl-ib";
    options.num_nodes = 1;
    options.host_power = "1000 W";
    options.nic_bandwidth = "100 Gb/s";
    options.pcie_bandwidth = "31.5 GB/s";
    std::string text;
    try {
      Problems problems;
      text = topology_text(sketch, options, read_device(device_file(name).root(), problems));
    } catch (const Error&) {
      continue;
    }
    Problems problems;
    read_topology(parse_json(text, "imported.json").root(), problems, device_file);
    STEPCAST_CHECK(problems.empty(), "we refuse what we wrote: " + problems.all().front().text());
  }
}

}  // namespace stepcast

// Topologies for the tests of parts lists, read from JSON as a user's file is.
#pragma once

#include <string>

#include "sim/base/json_document.h"
#include "sim/topology/parts/parts_list.h"

namespace stepcast {

struct DescribedNetwork {
  std::int64_t nodes = 2;
  std::string fabric = R"("kind": "rail_optimized")";  ///< the members of the object
  std::string hardware{};                              ///< JSON members for the network hardware
  std::int64_t nics = 8;                               ///< NICs per node, and also GPUs per node
  std::int64_t nic_gbps = 400;
  std::string profile = "nccl-ib";

  std::string text() const {
    return R"({"name": "test", "device": "H100-SXM-80GB", "num_nodes": )" + std::to_string(nodes) +
           R"(, "node": {"intra": "nvswitch", "intra_bandwidth": "450 GB/s", "host_power": "1 W",)" +
           R"( "gpus": )" + std::to_string(nics) + R"(, "nics": )" + std::to_string(nics) +
           R"(, "nic_bandwidth": ")" + std::to_string(nic_gbps) + R"( Gb/s"}, "fabric": {)" +
           fabric + R"(}, "network_hardware": {)" + hardware + R"(}, "network_profile": ")" +
           profile + "\"}";
  }

  /// Throws the errors of the file.
  Topology topology() const {
    static const JsonDocument kDevice =
        read_json_file(STEPCAST_SOURCE_DIR "/topologies/devices/H100-SXM-80GB.json");
    Problems problems;
    Topology result = read_topology(parse_json(text(), "network.json").root(), problems,
                                    [](const std::string&) { return kDevice; });
    problems.raise_if_any();
    return result;
  }

  PartsList parts() const { return list_parts(topology(), nodes * nics); }
};

}  // namespace stepcast

// NVLink domains of several hosts, such as NVL72 racks. A file lists their hosts, whereas a node of
// a topology is a whole domain.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/base/json_document.h"
#include "sim/base/json_writer.h"
#include "sim/interop/topologies/fabric_sketch.h"

namespace stepcast {

/// The number of GPUs per host (compute tray) in a multi-host NVLink domain, as in NVL72.
inline constexpr std::int64_t kGpusOfTray = 4;

/// Merges the hosts into NVLink domains of up to `size` hosts, keeping all their ports. Membership
/// is inferred from host names, or else from leaf switches, or else from host order; a note records
/// which rule was used.
void join_into_domains(std::size_t size, FabricSketch& sketch);

/// The NICs of each host of a domain.
struct TrayNics {
  std::int64_t count = 0;
  BytesPerSec bandwidth{};
};

/// Writes `num_nodes` and `node`, or `node_groups`, for domains with the given numbers of `hosts`.
/// Each domain gets a proportional share of the host resources of `node`, whose JSON is `written`.
void write_domain_nodes(JsonWriter& json, const std::vector<std::int64_t>& hosts, TrayNics nics,
                        const Node& node, const JsonValue& written);

}  // namespace stepcast

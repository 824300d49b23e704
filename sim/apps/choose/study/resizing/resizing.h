// Adapts the rest of a topology when a sweep changes one of its fields, so that each variant is a
// network that someone would build. This is needed because the leaf sizes and quoted prices in a
// topology file are valid only for the switches and link speeds of that file.
#pragma once

#include <cstdint>
#include <string>

#include "sim/apps/choose/study/resizing/network_edit.h"
#include "sim/topology/network_kinds.h"

namespace stepcast {

/// The settings of a network variant that are not plain overrides of topology fields.
struct NetworkVariant {
  const NetworkKind* kind = nullptr;  ///< the network technology; null keeps the topology's
  std::string nvlink_domain = {};     ///< GPUs per node, as command-line text; empty: unchanged
  std::int64_t num_gpus = 0;          ///< the job's GPUs; 0: all GPUs of the topology
};

/// Applies the network technology and NVLink domain size of `variant` to the topology in `edit`,
/// and adjusts the switches, user-specified prices, leaf sizes and server price to match. Throws
/// Error(kUsage) if the node cannot be scaled to the requested NVLink domain size. Also throws the
/// errors of network_changes() and NetworkEdit::current().
VariedNetwork resize_network(NetworkEdit edit, const NetworkVariant& variant);

}  // namespace stepcast

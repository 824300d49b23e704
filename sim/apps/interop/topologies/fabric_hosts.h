// Selects the hosts of an imported network that become the nodes of a topology, and normalizes them
// to the same number of NICs.
#pragma once

#include <cstddef>
#include <string>

#include "sim/apps/interop/topologies/fabric_sketch.h"

namespace stepcast {

/// Keeps only the hosts that match the Slurm hostlist `names`, in which * matches any text. Throws
/// Error(kUsage) if the list is malformed or matches no host.
void keep_named_hosts(const std::string& names, FabricSketch& sketch);

/// Keeps only the hosts in the largest connected component of the network, and warns about the
/// others. If the file has link speeds, ports on other components are kept too if those components
/// are separate rails or planes of the same hosts.
void keep_connected_hosts(FabricSketch& sketch);

/// Adds or removes ports so that every host has exactly `usual` ports. An added port represents a
/// missing link and has speed 0.
void equalize_ports(std::size_t usual, FabricSketch& sketch);

/// Adds warnings for host links that are missing or whose speed differs from the most common speed.
void warn_of_ports(FabricSketch& sketch);

/// Adds a warning that names the leaf switches with fewer hosts than the most common count.
void name_short_leaves(FabricSketch& sketch);

/// Regroups each host's ports into `nics` NICs. A NIC either combines several ports and their
/// bandwidths, or gets a fraction of one port. If a NIC's ports connect to separate network planes,
/// their leaf switches are merged. Returns the number of planes.
std::size_t divide_into_nics(std::size_t nics, FabricSketch& sketch);

/// Links whose speed could not be read from the topology file have a placeholder speed. Multiplies
/// those speeds by `factor`.
void scale_unknown_speeds(double factor, FabricSketch& sketch);

/// Formats a bandwidth as in topology files, such as "400 Gb/s".
std::string gigabits_text(double bytes_per_second);

/// Returns the speed that most ports have.
double usual_port_speed(const FabricSketch& sketch);

/// Describes a link's `speed` relative to `usual` for a warning, such as "200 instead of 400 Gb/s".
/// If the file has no absolute speeds, the form is "50 % of the usual speed".
std::string slow_speed_text(double speed, double usual, const FabricSketch& sketch);

}  // namespace stepcast

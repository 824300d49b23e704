// Selects the hosts of a fabric that become the nodes of a topology, and gives all the same NICs.
#pragma once

#include <cstddef>
#include <string>

#include "sim/interop/topologies/fabric_sketch.h"

namespace stepcast {

/// Keeps only the hosts that match the Slurm hostlist `names`, in which * matches any text. Throws
/// Error(kUsage) if the list is malformed or matches no host.
void keep_named_hosts(const std::string& names, FabricSketch& sketch);

/// Keeps the largest connected part of the fabric, and warns of the hosts outside it. In a file
/// with speeds, it also keeps the other rails or planes of the same hosts.
void keep_connected_hosts(FabricSketch& sketch);

/// Gives every host `usual` ports. A missing port gets the speed 0.
void equalize_ports(std::size_t usual, FabricSketch& sketch);

/// Warns of the ports that are missing, or have another speed than most.
void warn_of_ports(FabricSketch& sketch);

/// Warns of the leaves that have fewer hosts than most.
void name_short_leaves(FabricSketch& sketch);

/// Regroups each host's ports into `nics` NICs. A NIC either combines several ports and their
/// bandwidths, or gets a fraction of one port. If a NIC's ports connect to separate network planes,
/// their leaf switches are merged. Returns the number of planes.
std::size_t divide_into_nics(std::size_t nics, FabricSketch& sketch);

/// Multiplies the speeds of all links whose speed is unknown.
void scale_unknown_speeds(double factor, FabricSketch& sketch);

/// Returns a bandwidth as topology files write it: "400 Gb/s".
std::string gigabits_text(double bytes_per_second);

/// Returns the speed that most ports have.
double usual_port_speed(const FabricSketch& sketch);

/// Returns "200 Gb/s instead of 400 Gb/s", or "50 % of the usual speed" for relative speeds.
std::string slow_speed_text(double speed, double usual, const FabricSketch& sketch);

}  // namespace stepcast

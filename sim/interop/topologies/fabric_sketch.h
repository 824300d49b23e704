// A "sketch" holds the hosts, switches and cables of an inter-node network as an imported file
// lists them. A reader parses the file into a sketch, and fabric_text() combines it with an
// existing cluster's node description into a topology.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/json_document.h"
#include "sim/base/note.h"
#include "sim/topology/topology.h"

namespace stepcast {

/// The limits of a file that describes a fabric.
inline constexpr std::size_t kMaxFabricBytes = std::size_t{64} << 20;
inline constexpr std::size_t kMaxFabricHosts = 65'536, kMaxFabricSwitches = 16'384;

struct HostPort {
  std::string name;               ///< the adapter, such as "mlx5_0"; may be empty
  std::size_t leaf = 0;           ///< an index into FabricSketch::switches
  double speed = 0;               ///< 0: the link is missing
  std::size_t unknown_speed = 0;  ///< see FabricSketch::unknown_speeds
};

struct HostSketch {
  std::string name;
  std::vector<HostPort> ports;
};

struct CableSketch {
  std::size_t a = 0, b = 0;  ///< indices into FabricSketch::switches
  double speed = 0;
  std::size_t unknown_speed = 0;  ///< see FabricSketch::unknown_speeds
};

struct SwitchSketch {
  std::string name;
  std::string description = {};  ///< as reported by the switch; may name its model
  std::int64_t ports = 0;        ///< number of external ports; 0 if the file does not state it
};

/// A speed that a file has and that the reader cannot interpret.
struct UnknownSpeed {
  std::string text;  ///< the speed as written, such as "4x???"; empty if there is none
  int line = 0;      ///< where it first appears
};

struct FabricSketch {
  std::string file;
  std::string kind;  ///< the file type for messages, such as "Slurm's topology.conf"
  std::vector<SwitchSketch> switches;
  std::vector<CableSketch> cables;  ///< between switches, each once
  std::vector<HostSketch> hosts;
  /// The adapters whose description identifies no host, in the order of their switches and ports.
  /// Each has the name that it shares with others, such as "localhost".
  std::vector<HostSketch> unnamed_adapters;
  /// The link speeds that could not be parsed. A link with `unknown_speed` = i > 0 refers to
  /// element i - 1. Its `speed` is relative to one port's speed until a port speed is assumed.
  std::vector<UnknownSpeed> unknown_speeds;
  /// If true, speeds are in bytes per second per direction. If false, they are multiples of the
  /// bandwidth of one node instead, and a host has one port for each of its leaves.
  bool has_speeds = true;
  bool has_blocks = false;  ///< The leaves are Slurm's blocks, which may be NVLink domains.
  std::vector<Note> notes, warnings;  ///< one sentence each
};

/// Returns "slurm-topology" or "ibnetdiscover" for a file that begins with `text`, or else "".
std::string_view fabric_format_of(std::string_view text);

/// Reads Slurm's topology.conf, with switches or blocks, or the output of `scontrol show topology`.
/// Throws Error: kInput for a mistake or a file beyond the limits, kUnsupported for other plugins.
FabricSketch read_slurm_topology(const std::string& text, const std::string& file);

/// Reads the output of `ibnetdiscover`, also with --ports. Throws Error(kInput) for a damaged file
/// or one beyond the limits.
FabricSketch read_ibnetdiscover(const std::string& text, const std::string& file);

/// The user's options for importing a network.
struct FabricOptions {
  std::string name;              ///< name of the resulting topology
  std::string like;              ///< the name or the absolute path of a cluster with the same nodes
  bool is_like_assumed = false;  ///< The user has not named that cluster.
  std::string hosts;             ///< a hostlist, in which * matches any text; empty: all hosts
  double oversubscription = 0;   ///< leaf oversubscription if the file has no speeds; 0: not given
  std::string nic_bandwidth, host_power, device_profile, network_profile;  ///< empty: not given
};

struct ImportedFabric {
  std::string text;            ///< a topology file
  std::vector<Note> messages;  ///< the summary, assumptions and warnings, as lines to print
  /// The physical switches that join the nodes; 0 if the file does not show them.
  std::int64_t switches = 0;
};

/// Returns a topology with the fabric of `sketch`. `base` is the cluster `options.like`, and
/// `written` is its JSON. Throws Error: kUsage if the options do not suit the file, kInput if the
/// file does not show its hosts, kUnsupported for a fabric that no topology describes.
ImportedFabric fabric_text(FabricSketch sketch, const FabricOptions& options, const Topology& base,
                           const JsonValue& written);

}  // namespace stepcast

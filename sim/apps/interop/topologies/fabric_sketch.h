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
#include "sim/base/messages/note.h"
#include "sim/topology/topology.h"

namespace stepcast {

/// The maximum size, number of hosts and number of switches of an imported network file.
inline constexpr std::size_t kMaxFabricBytes = std::size_t{64} << 20;
inline constexpr std::size_t kMaxFabricHosts = 65'536, kMaxFabricSwitches = 16'384;

struct HostPort {
  std::string name;      ///< the adapter, such as "mlx5_0"; may be empty
  std::size_t leaf = 0;  ///< an index into FabricSketch::switches
  /// The link speed, or 0 if the link is missing. It is in bytes per second if
  /// FabricSketch::has_speeds is set, and otherwise a multiple of one node's bandwidth.
  double speed = 0;
  /// 0 if the link speed could be parsed; otherwise a 1-based index into
  /// FabricSketch::unknown_speeds.
  std::size_t unknown_speed = 0;
};

struct HostSketch {
  std::string name;
  std::vector<HostPort> ports;
};

struct CableSketch {
  std::size_t a = 0, b = 0;  ///< indices into FabricSketch::switches
  double speed = 0;
  /// 0 if the link speed could be parsed; otherwise a 1-based index into
  /// FabricSketch::unknown_speeds.
  std::size_t unknown_speed = 0;
};

struct SwitchSketch {
  std::string name;
  std::string description = {};  ///< as reported by the switch; may name its model
  std::int64_t ports = 0;        ///< number of external ports; 0 if the file does not state it
};

/// A link speed in the imported file that could not be parsed.
struct UnknownSpeed {
  std::string text;  ///< the speed as written, such as "4x???"; empty if there is none
  int line = 0;      ///< where it first appears
};

struct FabricSketch {
  std::string file;
  std::string kind;  ///< the file type for messages, such as "Slurm's topology.conf"
  std::vector<SwitchSketch> switches;
  std::vector<CableSketch> cables;  ///< the switch-to-switch cables, each listed once
  std::vector<HostSketch> hosts;
  /// The adapters whose description does not identify a host, ordered by switch and port. Their
  /// `name` is the generic name from the description, such as "localhost".
  std::vector<HostSketch> unnamed_adapters;
  /// The link speeds that could not be parsed. A port or cable with `unknown_speed` = i > 0 refers
  /// to element i - 1. Its `speed` is a multiple of a full port's speed until
  /// scale_unknown_speeds() applies an assumed port speed.
  std::vector<UnknownSpeed> unknown_speeds;
  /// Whether the file gives link speeds. If true, each `speed` is in bytes per second per
  /// direction. If false, each `speed` is a multiple of one node's bandwidth, and a host has one
  /// port for each leaf switch that it connects to.
  bool has_speeds = true;
  /// Whether the leaf switches represent the blocks of Slurm's block topology, which may be NVLink
  /// domains.
  bool has_blocks = false;
  std::vector<Note> notes, warnings;  ///< assumptions and warnings for the user, one sentence each
};

/// Detects the format of a network file from its beginning, `text`. Returns "slurm-topology",
/// "ibnetdiscover", or "" for any other file.
std::string_view fabric_format_of(std::string_view text);

/// Reads Slurm's topology.conf, with switches or blocks, or the output of `scontrol show topology`.
/// Throws Error(kInput) if the file is malformed or exceeds the kMaxFabric* limits, and
/// Error(kUnsupported) if it is for another Slurm topology plugin.
FabricSketch read_slurm_topology(const std::string& text, const std::string& file);

/// Makes the tree of read_slurm_topology() non-blocking for the hosts and ports that `sketch` has
/// now: each switch gets as much uplink bandwidth as the fullest switch of its level has downlink
/// bandwidth. Until this call, a cable's speed is only its relative LinkSpeed.
void size_uplinks(FabricSketch& sketch);

/// Reads the output of `ibnetdiscover` or `ibnetdiscover --ports`. Throws Error(kInput) if the file
/// is malformed or exceeds the kMaxFabric* limits.
FabricSketch read_ibnetdiscover(const std::string& text, const std::string& file);

/// The user's options for importing a network.
struct FabricOptions {
  std::string name;  ///< name of the resulting topology
  /// The name or absolute path of the base topology (--topology), which supplies the node
  /// description.
  std::string like;
  bool is_like_assumed = false;  ///< true if `like` is a default rather than the user's choice
  std::string hosts;             ///< a hostlist, in which * matches any text; empty: all hosts
  double oversubscription = 0;   ///< leaf oversubscription if the file has no speeds; 0: not given
  /// Optional values for the topology fields of the same names; empty if the user did not give
  /// them.
  std::string nic_bandwidth, host_power, device_profile, network_profile;
};

struct ImportedFabric {
  std::string text;            ///< the JSON text of the topology file
  std::vector<Note> messages;  ///< the summary, assumptions and warnings, as lines to print
  /// The number of physical switches that connect the nodes; 0 if the file does not list them.
  std::int64_t switches = 0;
};

/// Builds a topology file from the network in `sketch`. `base` is the parsed topology that
/// `options.like` names, and `written` is the JSON of that topology. Throws Error: kUsage if the
/// options do not apply to the file, kInput if the file does not identify its hosts, and
/// kUnsupported if the topology format cannot represent the network.
ImportedFabric fabric_text(FabricSketch sketch, const FabricOptions& options, const Topology& base,
                           const JsonValue& written);

}  // namespace stepcast

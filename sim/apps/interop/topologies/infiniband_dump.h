// The devices and links in the output of ibnetdiscover, as the file lists them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "sim/apps/interop/topologies/fabric_sketch.h"

namespace stepcast {

struct IbDevice {
  enum class Kind : std::uint8_t { kAdapter, kSwitch, kRouter };
  Kind kind = Kind::kAdapter;
  std::string id;                ///< the device's ID, such as "H-0002c903004e5a10"
  std::string description = {};  ///< the node description, or its replacement from a node name map
  std::string system = {};       ///< the system image GUID, shared by the chips of one switch
  std::int64_t ports = 0;        ///< number of ports; 0 if the file does not state it
  bool has_record = false;
};

struct IbLink {
  std::size_t a = 0, b = 0;  ///< indices into IbDump::devices
  int port_of_a = 0, port_of_b = 0;
  int lanes = 4;
  double lane_speed = 0;  ///< in bytes per second; 0 if the link's speed is unknown
  /// 0 if the link's speed was recognized. Otherwise, the 1-based index of its text in
  /// IbDump::unknown_speeds.
  std::size_t unknown_speed = 0;
};

struct IbDump {
  std::vector<IbDevice> devices;
  std::vector<IbLink> links;  ///< each link is listed once
  std::vector<UnknownSpeed> unknown_speeds;
  std::vector<int> failed_queries;  ///< line numbers of errors about unresponsive devices
};

/// The data rate of one XDR lane, in bytes per second.
inline constexpr double kXdrLaneSpeed = 200e9 / 8;

/// Parses the output of `ibnetdiscover` or `ibnetdiscover --ports`, skipping unrelated text such as
/// shell prompts. Throws Error(kInput) for a malformed line.
IbDump parse_ibnetdiscover(const std::string& text, const std::string& file);

}  // namespace stepcast

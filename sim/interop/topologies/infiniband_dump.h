// The devices and links in the output of ibnetdiscover, as the file lists them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "sim/interop/topologies/fabric_sketch.h"

namespace stepcast {

struct IbDevice {
  enum class Kind : std::uint8_t { kAdapter, kSwitch, kRouter };
  Kind kind = Kind::kAdapter;
  std::string id;                ///< the device's ID, such as "H-0002c903004e5a10"
  std::string description = {};  ///< from a map of node names, if the file was written with one
  std::string system = {};       ///< the system image GUID, which the chips of one box share
  std::int64_t ports = 0;        ///< 0 if the file does not state them
  bool has_record = false;
};

struct IbLink {
  std::size_t a = 0, b = 0;  ///< indices into IbDump::devices
  int port_of_a = 0, port_of_b = 0;
  int lanes = 4;
  double lane_speed = 0;          ///< in bytes per second; 0 if the link's speed is unknown
  std::size_t unknown_speed = 0;  ///< see FabricSketch::unknown_speeds
};

struct IbDump {
  std::vector<IbDevice> devices;
  std::vector<IbLink> links;  ///< each link is listed once
  std::vector<UnknownSpeed> unknown_speeds;
  std::vector<int> failed_queries;  ///< the lines that report a device that did not answer
};

/// The data rate of one XDR lane, in bytes per second.
inline constexpr double kXdrLaneSpeed = 200e9 / 8;

/// Parses the records, or the lines of --ports, and skips other text such as a shell's prompts.
/// Throws Error(kInput) for a damaged line.
IbDump parse_ibnetdiscover(const std::string& text, const std::string& file);

}  // namespace stepcast

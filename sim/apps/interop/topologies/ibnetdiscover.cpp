// Converts the output of ibnetdiscover into a FabricSketch, by grouping chips into switches, lanes
// into cables and adapters into hosts.
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <tuple>
#include <unordered_map>
#include <utility>
#include <vector>

#include "sim/apps/interop/topologies/adapter_names.h"
#include "sim/apps/interop/topologies/fabric_sketch.h"
#include "sim/apps/interop/topologies/hostlist.h"
#include "sim/apps/interop/topologies/import_notes.h"
#include "sim/base/plain_text.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

// The devices and links in the output of ibnetdiscover, as the file lists them.

// ibnetdiscover [rdma-core, infiniband-diags/ibnetdiscover.c] prints a record for each switch,
// adapter and router, with a line for each port that is up:
//
//   sysimgguid=0xa1
//   Switch 65 "S-a1"  # "leaf1" enhanced port 0 lid 1 lmc 0
//   [1] "H-b1"[1](b1)  # "gpu01 mlx5_0" lid 11 4xNDR
//
// With --ports, each line has both ends:
//
//   SW 1 1 0xa1 4x NDR - CA 11 1 0xb1 ( 'leaf1' - 'gpu01 mlx5_0' )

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
constexpr double kXdrLaneSpeed = 200e9 / 8;

constexpr std::size_t kNotInLine = std::string_view::npos;

/// The data rate of one lane in Gb/s for each InfiniBand generation, excluding the encoding
/// overhead [InfiniBand Architecture, volume 2].
constexpr std::pair<std::string_view, double> kLaneRates[] = {
    {"SDR", 2},    {"DDR", 4},     {"QDR", 8},
    {"FDR10", 10}, {"FDR", 13.64}, {"EDR", 25},
    {"HDR", 50},   {"NDR", 100},   {"XDR", kXdrLaneSpeed * 8 / 1e9}};

/// Returns the first text between `open` and `close` at or after `from`, or "".
std::string_view enclosed_text(std::string_view line, char open, char close, std::size_t from = 0) {
  const std::size_t begin = line.find(open, from);
  const std::size_t end = begin == kNotInLine ? begin : line.find(close, begin + 1);
  return end == kNotInLine ? "" : line.substr(begin + 1, end - begin - 1);
}

/// Returns the quoted node description after the '#' in `line`. It extends to the last quote,
/// because the description may itself contain quotes.
std::string_view description_in(std::string_view line) {
  const std::size_t begin = line.find('"', line.find('#')), end = line.rfind('"');
  return begin < end ? line.substr(begin + 1, end - begin - 1) : "";
}

/// Returns the link width and speed that follow the description, such as "4xNDR", or "" if they are
/// missing. ibnetdiscover prints "??" for an unknown width and "???" for an unknown speed.
std::string speed_in(std::string_view line) {
  for (const std::string& word : split_at(line.substr(line.rfind('"') + 1), " "))
    if (is_listed(word, "??* 1x* 2x* 4x* 8x* 12x*")) return word;
  return "";
}

IbDevice::Kind ib_kind_of(std::string_view word) {
  if (is_listed(word, "Switch SW S-*")) return IbDevice::Kind::kSwitch;
  return is_listed(word, "Rt RT R-*") ? IbDevice::Kind::kRouter : IbDevice::Kind::kAdapter;
}

class IbParser {
 public:
  explicit IbParser(const std::string& file) : file_(file) {}

  IbDump parse(std::string_view text) {
    std::string line;
    while (!text.empty()) {
      const std::size_t end = std::min(text.find('\n'), text.size());
      line = text.substr(0, end);
      text.remove_prefix(std::min(end + 1, text.size()));
      ++line_;
      for (char& c : line)
        if (static_cast<unsigned char>(c) < 0x20 || c == 0x7f) c = ' ';
      if (const std::size_t begin = line.find_first_not_of(' '); begin != kNotInLine)
        read_line(std::string_view(line).substr(begin));
    }
    return std::move(dump_);
  }

 private:
  [[noreturn]] void reject(const std::string& message) const {
    throw Error(ErrorKind::kInput, {{.file = file_, .line = line_, .message = message}});
  }

  void read_line(std::string_view line) {
    const std::string_view first = line.substr(0, line.find(' '));
    if (first.starts_with('[')) {
      if (const auto port = number_of<std::uint8_t>(enclosed_text(first, '[', ']')))
        read_port(line, *port);
    } else if (first.starts_with("sysimgguid=")) {
      system_ = first.substr(first.find('=') + 1);
    } else if (is_one_of(first, {"Switch", "Ca", "Hca", "Rt"})) {
      read_record(line, split_at(line, " "));
    } else if (is_one_of(first, {"SW", "CA", "RT"})) {
      read_both_ends(line, split_at(line, " "));
    } else if (line.find("DR path") != kNotInLine) {
      dump_.failed_queries.push_back(line_);
    }
  }

  std::size_t device_index(std::string_view id) {
    const auto [known, is_new] = indices_.try_emplace(std::string(id), dump_.devices.size());
    if (is_new) dump_.devices.push_back({.kind = ib_kind_of(id), .id = known->first});
    return known->second;
  }

  void read_record(std::string_view line, const std::vector<std::string>& words) {
    // Skip lines of the form "Switch : ...". They come from `ibnetdiscover --list` or ibswitches,
    // and are not device records.
    if (words.size() > 1 && words[1] == ":") return;
    const std::string_view id = enclosed_text(line, '"', '"');
    if (id.empty()) reject("must name its device in quotes, as in Switch 36 \"S-a1\"");
    current_ = device_index(id);
    IbDevice& device = dump_.devices[*current_];
    device.kind = ib_kind_of(words[0]);
    device.ports = words.size() > 1 ? number_of<std::uint8_t>(words[1]).value_or(0) : 0;
    device.system = std::exchange(system_, "");
    device.has_record = true;
    // Prefer a description from a line that lists this device as a port's peer. ibnetdiscover
    // applies the user's node name map to such lines, but not to an adapter's own record.
    if (device.description.empty()) device.description = description_in(line);
  }

  void read_port(std::string_view line, int port) {
    const std::string_view id = enclosed_text(line, '"', '"');
    const auto peer_port = number_of<std::uint8_t>(enclosed_text(line, '[', ']', line.find('"')));
    if (!current_ || id.empty() || !peer_port)
      reject("must be a port of a Switch or Ca, as in [1] \"H-b1\"[1]; is the file cut off?");
    const std::size_t peer = device_index(id);
    if (const std::string_view description = description_in(line); !description.empty())
      dump_.devices[peer].description = description;
    add_link({.a = *current_, .b = peer, .port_of_a = port, .port_of_b = *peer_port},
             speed_in(line));
  }

  void read_both_ends(std::string_view line, const std::vector<std::string>& words) {
    constexpr std::size_t kDash = 6;
    if (words.size() < kDash + 5 || words[kDash] != "-") return;  // Skip a port that is down.
    const std::size_t begin = line.find('\''), middle = line.find("' - '"), end = line.rfind('\'');
    if (middle == kNotInLine || begin == middle || end <= middle + 4)
      reject("must end with two descriptions, as in ( 'leaf1' - 'gpu01' ); is the file cut off?");
    const auto add_end = [&](std::size_t first, std::string_view description) {
      const std::size_t index = device_index(words[first + 3]);
      dump_.devices[index].kind = ib_kind_of(words[first]);
      dump_.devices[index].description = description;
      dump_.devices[index].has_record = true;
      return index;
    };
    add_link({.a = add_end(0, line.substr(begin + 1, middle - begin - 1)),
              .b = add_end(kDash + 1, line.substr(middle + 5, end - middle - 5)),
              .port_of_a = number_of<std::uint8_t>(words[2]).value_or(0),
              .port_of_b = number_of<std::uint8_t>(words[kDash + 3]).value_or(0)},
             words[4] + words[5]);
  }

  /// Records a link once, although both of its ends list it. The faster entry is kept, since one
  /// end may not know the speed.
  void add_link(IbLink link, const std::string& speed) {
    const std::size_t times = std::min(speed.find('x'), speed.size());
    if (const auto lanes = number_of<std::uint8_t>(speed.substr(0, times));
        lanes > 0 && times < speed.size()) {
      link.lanes = *lanes;
      for (const auto& [name, gigabits] : kLaneRates)
        if (speed.substr(times + 1) == name) link.lane_speed = gigabits * 1e9 / 8;
    }
    if (link.lane_speed == 0) {
      const auto [known, is_new] = unknown_.try_emplace(speed, unknown_.size() + 1);
      if (is_new) dump_.unknown_speeds.push_back({speed.substr(0, 20), line_});
      link.unknown_speed = known->second;
    }
    const std::uint64_t a = link.a << 8 | static_cast<std::size_t>(link.port_of_a);
    const std::uint64_t b = link.b << 8 | static_cast<std::size_t>(link.port_of_b);
    const auto [known, is_new] =
        links_.try_emplace(std::min(a, b) << 32 | std::max(a, b), dump_.links.size());
    if (is_new)
      dump_.links.push_back(link);
    else if (link.lane_speed > dump_.links[known->second].lane_speed)
      dump_.links[known->second] = link;
  }

  const std::string& file_;
  IbDump dump_;
  std::unordered_map<std::string, std::size_t> indices_;  ///< device indices, keyed by ID
  /// Indices into dump_.links, keyed by the device and port at both ends of the link.
  std::unordered_map<std::uint64_t, std::size_t> links_;
  /// Maps each link speed that could not be parsed to its 1-based index in dump_.unknown_speeds.
  std::map<std::string, std::size_t> unknown_;
  std::string system_;                  ///< system image GUID of the next record
  std::optional<std::size_t> current_;  ///< the device whose record is being read
  int line_ = 0;
};

/// Parses the output of `ibnetdiscover` or `ibnetdiscover --ports`, skipping unrelated text such as
/// shell prompts. Throws Error(kInput) for a malformed line.
IbDump parse_ibnetdiscover(const std::string& text, const std::string& file) {
  return IbParser(file).parse(text);
}

constexpr int kLanesOfPort = 4;

/// Extracts a switch's name from its node description: "leaf1" from "MF0;leaf1:MQM9700/U1", and
/// "core/L01" from "MF0;core:CS8500/L01/U1", a chip of a modular switch. Other descriptions are
/// returned unchanged.
std::string managed_switch_name(const std::string& description) {
  const std::size_t colon = description.find(':');
  if (!description.starts_with("MF0;") || colon == std::string::npos) return description;
  const std::size_t slot = description.find('/', colon), chip = description.rfind('/');
  return description.substr(4, colon - 4) +
         (slot < chip ? description.substr(slot, chip - slot) : "");
}

/// Returns whether `ports`, which all report the same host name, belong to several hosts, as
/// happens when hosts are installed from one image. Linux gives each adapter of a host a unique
/// name, so a repeated adapter name suggests several hosts. Some clusters omit the adapter name or
/// report a fixed word, however. A repeat therefore counts only if the names look like real adapter
/// names, or if there are too many ports for one host.
bool is_shared_host_name(const std::vector<HostPort>& ports) {
  constexpr std::size_t kMaxPortsOfHost = 32;
  std::set<std::string> names;
  for (const HostPort& port : ports) names.insert(port.name);
  if (names.size() == ports.size()) return false;
  return ports.size() > kMaxPortsOfHost || names.begin()->starts_with("mlx") ||
         (names.size() > 1 && !names.begin()->empty() && names.begin()->front() != ':');
}

class IbReader {
 public:
  IbReader(IbDump dump, const std::string& file)
      : dump_(std::move(dump)), indices_(dump_.devices.size()), has_planes_(dump_.devices.size()) {
    sketch_.file = file;
    sketch_.kind = "ibnetdiscover";
    sketch_.unknown_speeds = dump_.unknown_speeds;
  }

  FabricSketch read() {
    for (IbLink& link : dump_.links) {
      if (!is_switch(link.a)) std::swap(link.a, link.b), std::swap(link.port_of_a, link.port_of_b);
      if (link.lanes == 1 && link.lane_speed == kXdrLaneSpeed)
        has_planes_[link.a] = has_planes_[link.b] = true;
    }
    add_switches();
    add_links();
    add_hosts();
    if (!dump_.failed_queries.empty())
      sketch_.warnings.push_back(
          warning_note("failed_queries",
                       "devices may be missing: ibnetdiscover reports " +
                           counted(std::ssize(dump_.failed_queries), "error") + ", from line " +
                           std::to_string(dump_.failed_queries.front()) + " on",
                       {{"count", std::to_string(dump_.failed_queries.size())}}));
    return std::move(sketch_);
  }

 private:
  [[noreturn]] void reject(const std::string& message) const {
    throw Error(ErrorKind::kInput, {{.file = sketch_.file, .message = message}});
  }

  bool is_switch(std::size_t device) const {
    return dump_.devices[device].kind == IbDevice::Kind::kSwitch;
  }

  /// Returns whether `device` is a host's adapter. SHARP aggregation nodes are also listed as
  /// adapters, but belong to a switch and share its system image GUID.
  bool is_adapter_of_host(const IbDevice& device) const {
    return device.kind == IbDevice::Kind::kAdapter && !systems_.contains(device.system) &&
           device.description.find("Aggregation Node") == std::string::npos &&
           !device.description.starts_with("MF0;");
  }

  /// Returns a key that identifies the physical switch of the chip `index`. An XDR switch has one
  /// chip per plane, with one lane of every port on each chip, and all its chips get the same key.
  /// Any other chip gets its own key.
  std::string box_of(std::size_t index) {
    const IbDevice& device = dump_.devices[index];
    if (device.description.find(":Q3400") != std::string::npos) has_planes_[index] = true;
    if (has_planes_[index] && !device.system.empty()) return device.system;
    if (has_planes_[index] && device.description.starts_with("MF0;"))
      return managed_switch_name(device.description);
    return "chip " + device.id;
  }

  void add_switches() {
    std::map<std::string, std::size_t> boxes;
    std::set<std::string> names;
    std::vector<std::string> unrecorded;
    for (std::size_t i = 0; i < dump_.devices.size(); ++i) {
      if (!is_switch(i)) continue;
      const IbDevice& device = dump_.devices[i];
      if (!device.system.empty()) systems_.insert(device.system);
      const auto [box, is_new] = boxes.emplace(box_of(i), boxes.size());
      indices_[i] = box->second;
      if (!is_new) continue;
      if (boxes.size() > kMaxFabricSwitches) reject("has more than 16,384 switches, the limit");
      std::string name = managed_switch_name(device.description);
      if (name.empty() || !names.insert(name).second) name += (name.empty() ? "" : " ") + device.id;
      if (!device.has_record) unrecorded.push_back(name);
      // Round down to exclude internal ports, such as those for SHARP. A 64-port chip reports 65,
      // and a 144-port multi-plane chip reports 149.
      const std::int64_t ports = device.ports - device.ports % (has_planes_[i] ? 8 : 2);
      sketch_.switches.push_back({name, device.description, ports});
    }
    warn_of_names(sketch_.warnings, "truncated_file",
                  "the file may be cut off: it has links to, but no record of, ", unrecorded);
  }

  /// Returns a key that identifies a physical InfiniBand adapter. In a multi-plane network,
  /// `ibnetdiscover --ports` lists an adapter with a different ID for each plane, so the key is the
  /// adapter's description where possible.
  std::string adapter_of(std::size_t index) const {
    const IbDevice& device = dump_.devices[index];
    const AdapterName name = split_adapter_name(device.description);
    return name.identifies_host && !name.adapter.empty() ? device.description : device.id;
  }

  /// Returns the switch-to-switch and switch-to-host links of the dump. A multi-plane switch lists
  /// each lane as a separate link, so such links between the same two devices are merged into
  /// cables of up to four lanes.
  std::vector<IbLink> joined_links() const {
    std::vector<IbLink> links;
    std::map<std::tuple<std::size_t, std::size_t, std::string>, std::size_t> latest;
    for (const IbLink& link : dump_.links) {
      if (!is_switch(link.a) || (is_switch(link.b) ? indices_[link.a] == indices_[link.b]
                                                   : !is_adapter_of_host(dump_.devices[link.b])))
        continue;
      if (has_planes_[link.a] && link.lanes == 1) {
        const std::size_t a = indices_[link.a], b = is_switch(link.b) ? indices_[link.b] : a;
        const auto [cable, is_new] = latest.try_emplace(
            {std::min(a, b), std::max(a, b), is_switch(link.b) ? "" : adapter_of(link.b)});
        if (!is_new && links[cable->second].lanes < kLanesOfPort &&
            links[cable->second].lane_speed == link.lane_speed) {
          ++links[cable->second].lanes;
          continue;
        }
        cable->second = links.size();
      }
      links.push_back(link);
    }
    return links;
  }

  void add_links() {
    for (const IbLink& link : joined_links()) {
      const double speed =
          link.lanes * (link.unknown_speed > 0 ? 1.0 / kLanesOfPort : link.lane_speed);
      if (is_switch(link.b))
        sketch_.cables.push_back({indices_[link.a], indices_[link.b], speed, link.unknown_speed});
      else
        plugs_.push_back({.adapter = link.b,
                          .number = link.port_of_b,
                          .position = link.port_of_a,
                          .port = {"", indices_[link.a], speed, link.unknown_speed}});
    }
    if (plugs_.empty()) reject("has no adapter that is linked to a switch; is the file cut off?");
    // Sort the host links by switch name and switch port. The file lists switches in discovery
    // order, which is unrelated to the order of the hosts.
    std::ranges::stable_sort(plugs_, [&](const Plug& a, const Plug& b) {
      if (a.port.leaf == b.port.leaf) return a.position < b.position;
      return is_before_by_numbers(sketch_.switches[a.port.leaf].name,
                                  sketch_.switches[b.port.leaf].name);
    });
  }

  void add_hosts() {
    std::vector<AdapterName> names;
    std::map<std::string, std::vector<HostPort>> named;
    for (Plug& plug : plugs_) {
      const IbDevice& device = dump_.devices[plug.adapter];
      // Fall back to the ID if there is no description. Files from InfiniBand simulators have host
      // names in place of IDs.
      const bool has_name_as_id = device.description.empty() && !is_listed(device.id, "H-* 0x*");
      const AdapterName& name =
          names.emplace_back(split_adapter_name(has_name_as_id ? device.id : device.description));
      plug.port.name = name.adapter + (plug.number > 1 ? ":" + std::to_string(plug.number) : "");
      if (name.identifies_host) named[name.host].push_back(plug.port);
    }
    std::erase_if(named, [](const auto& host) { return is_shared_host_name(host.second); });
    // Maps a device index to its index in `sketch_.unnamed_adapters`.
    std::map<std::size_t, std::size_t> unnamed;
    for (std::size_t i = 0; i < plugs_.size(); ++i) {
      if (names[i].identifies_host && named.contains(names[i].host)) continue;
      const auto [known, is_new] = unnamed.emplace(plugs_[i].adapter, unnamed.size());
      if (is_new) sketch_.unnamed_adapters.push_back({names[i].host, {}});
      sketch_.unnamed_adapters[known->second].ports.push_back(plugs_[i].port);
    }
    if (named.size() > kMaxFabricHosts) reject("has more than 65,536 hosts, the limit");
    for (auto& [name, ports] : named) {
      std::ranges::stable_sort(ports, is_before_by_numbers, &HostPort::name);
      sketch_.hosts.push_back({name, std::move(ports)});
    }
    std::ranges::sort(sketch_.hosts, is_before_by_numbers, &HostSketch::name);
  }

  /// A cable from a switch to an adapter.
  struct Plug {
    std::size_t adapter = 0;  ///< an index into IbDump::devices
    /// `number` is the port number on the adapter, and `position` the port number on the switch.
    int number = 0, position = 0;
    HostPort port;
  };

  IbDump dump_;
  FabricSketch sketch_;
  std::vector<std::size_t> indices_;  ///< each device's index in `sketch_.switches`
  /// Whether each device belongs to a multi-plane InfiniBand XDR network, in which each lane of a
  /// port is a separate link.
  std::vector<bool> has_planes_;
  std::set<std::string> systems_;  ///< the system image GUIDs of the switches
  std::vector<Plug> plugs_;
};

}  // namespace

FabricSketch read_ibnetdiscover(const std::string& text, const std::string& file) {
  return IbReader(parse_ibnetdiscover(text, file), file).read();
}

}  // namespace stepcast

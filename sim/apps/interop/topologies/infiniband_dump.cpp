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
#include "sim/apps/interop/topologies/infiniband_dump.h"

#include <algorithm>
#include <map>
#include <optional>
#include <string_view>
#include <unordered_map>
#include <utility>

#include "sim/base/plain_text.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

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

}  // namespace

IbDump parse_ibnetdiscover(const std::string& text, const std::string& file) {
  return IbParser(file).parse(text);
}

}  // namespace stepcast

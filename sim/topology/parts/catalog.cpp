#include "sim/topology/parts/catalog.h"

#include <algorithm>
#include <array>

#include "sim/base/embedded_file.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/words.h"
#include "sim/topology/prices.h"
#include "sim/topology/topology_json.h"

namespace stepcast {
namespace {

constexpr EmbeddedFile kPartsJson[] = {
#include "parts.inc"
};
constexpr EmbeddedFile kServersJson[] = {
#include "servers.inc"
};

constexpr std::array<std::string_view, 5> kPartTypes = {"switch", "transceiver", "cable", "nic",
                                                        "server"};
constexpr std::array<std::string_view, 3> kMedia = {"copper", "multimode", "single_mode"};
constexpr std::array<std::string_view, 3> kPriceOrigins = {"assumed", "public", "quoted"};
constexpr std::array<std::string_view, kCableRuns> kRunNames = {"nic", "leaf", "spine", "global"};
constexpr std::array<std::string_view, 3> kSwitchNetworks = {"infiniband", "ethernet",
                                                             "adaptive-ethernet"};
constexpr IntegerRange kRadix{.min = 4, .max = 65'536};
constexpr BytesPerSec kFastestPort{200e9};
constexpr std::size_t kMaxOwnParts = 256;

/// Reads a length such as "2.5 m", and returns it in meters, or 0 if it is absent.
double read_length(Fields& fields, std::string_view key) {
  const Faultless faultless(fields.problems());
  const std::string text = fields.text(key, "");
  if (!faultless || !fields.has(key)) return 0;
  const std::size_t unit = std::min(text.find_first_not_of("0123456789."), text.size());
  const std::vector<std::string> rest = split_at(text.substr(unit), " ");
  const double meters = number_of<double>(text.substr(0, unit)).value_or(0) *
                        (rest == std::vector<std::string>{"km"} ? 1000 : 1);
  if (rest.size() == 1 && is_listed(rest[0], "m km") && meters > 0 && meters <= 1e5) return meters;
  fields.reject(key, "= " + fields.value().member(key)->excerpt() +
                         R"( must be a length of up to 100 km, such as "30 m")");
  return 0;
}

std::vector<JsonValue> read_elements(Fields& fields, std::string_view key,
                                     const std::string& example) {
  const auto list = fields.child(key);
  if (!list) return {};
  if (list->is_array() && list->elements().size() <= kMaxOwnParts) return list->elements();
  fields.reject(key, "must be a list of at most " + std::to_string(kMaxOwnParts) +
                         " entries, such as " + example);
  return {};
}

void read_switch(Fields& fields, NetworkPart& part) {
  const std::string example = R"([{"speed": "400 Gb/s", "count": 64}])";
  const Faultless faultless(fields.problems());
  part.network = kSwitchNetworks[fields.choice("network", kSwitchNetworks)];
  for (const JsonValue& element : read_elements(fields, "ports", example)) {
    Fields mode(element, fields.problems());
    part.modes.push_back({.speed = read_rate(mode, "speed", fields.problems()),
                          .count = mode.integer("count", kRadix)});
    if (part.modes.back().speed > kFastestPort)
      mode.reject("speed", "= " + element.member("speed")->excerpt() + " must be at most " +
                               link_speed_text(kFastestPort) + "; write bits as Gb/s, not GB/s");
    if (mode.boolean("usual", false)) part.usual_for.push_back(part.modes.back().speed);
    mode.finish();
  }
  std::ranges::sort(part.modes, {}, &PortMode::speed);
  part.cages = fields.integer("cages", kRadix, part.modes.empty() ? 0 : part.modes.front().count);
  if (!faultless) return;
  if (part.modes.empty())
    fields.reject("ports", "must list the switch's port speeds, such as " + example);
  for (std::size_t i = 1; i < part.modes.size(); ++i)
    if (part.modes[i].speed == part.modes[i - 1].speed ||
        part.modes[i].count > part.modes[i - 1].count)
      return fields.reject("ports", "must list each speed once, and no more ports at " +
                                        link_speed_text(part.modes[i].speed) +
                                        " than at a lower speed");
}

void read_link_part(Fields& fields, NetworkPart& part) {
  const Faultless faultless(fields.problems());
  part.medium = static_cast<Medium>(fields.choice("medium", kMedia));
  if (part.type == PartType::kCable && part.medium != Medium::kCopper) return;
  if (part.type == PartType::kTransceiver) {
    if (faultless && part.medium == Medium::kCopper)
      fields.reject("medium", R"(= "copper" needs no transceiver; use multimode or single_mode)");
    part.ports = fields.integer("ports", {.min = 1, .max = 16}, 1);
  }
  part.bandwidth = read_rate(fields, "bandwidth", fields.problems());
  part.reach_m = read_length(fields, "reach");
  if (!fields.has("reach")) fields.reject("reach", R"(missing; expected a length such as "50 m")");
}

Watts read_part_power(Fields& fields, std::string_view key) {
  const auto power = fields.quantity<Watts>(key, Watts{}, true);
  if (power > Watts(1e7))
    fields.reject(key, "= " + fields.value().member(key)->excerpt() +
                           " must be at most 10 MW; give the power of one part");
  return power;
}

NetworkPart read_part(const JsonValue& value, Problems& problems) {
  const Faultless faultless(problems);
  Fields fields(value, problems);
  NetworkPart part{.name = fields.text("name")};
  if (faultless && (part.name.empty() || has_control_characters(part.name)))
    fields.reject("name", "must be one line of text, and not empty");
  part.type = static_cast<PartType>(fields.choice("type", kPartTypes));
  if (!faultless) return part;
  part.description = read_one_line(fields, "description");
  if (part.type == PartType::kSwitch) read_switch(fields, part);
  if (part.type == PartType::kTransceiver || part.type == PartType::kCable)
    read_link_part(fields, part);
  if (part.type == PartType::kNic) part.bandwidth = read_rate(fields, "bandwidth", problems);
  part.power = read_part_power(fields, "power");
  part.price = fields.quantity<Dollars>("price", true);
  part.price_valid_on = read_price_date(fields);
  part.price_source = read_one_line(fields, "price_source");
  part.origin = part.price_valid_on.empty() ? PriceOrigin::kAssumed : PriceOrigin::kPublic;
  fields.finish();
  return part;
}

/// Returns the error text for an unknown part name, which suggests the most similar name in the
/// catalog. If `type` is given, only parts of that type are considered.
std::string no_such_part(const std::string& name, const NetworkHardware& hardware,
                         std::optional<PartType> type) {
  std::vector<std::string> names;
  for (std::size_t i = 0; i < kPartTypes.size(); ++i)
    if (!type || static_cast<PartType>(i) == *type)
      for (const NetworkPart* part : parts_of_type(hardware, static_cast<PartType>(i)))
        names.push_back(part->name);
  const std::string nearest = nearest_name(name, names).value_or("");
  return "is no " + std::string(type ? name_of(*type) : "part") + " of the catalog" +
         (nearest.empty() ? ";" : " (did you mean \"" + nearest + "\"?);") +
         " stepcast list parts shows them, and network_hardware.parts adds your own";
}

void read_own_parts(Fields& fields, NetworkHardware& hardware) {
  for (const JsonValue& element : read_elements(fields, "parts", R"([{"name", "type", ...}])")) {
    NetworkPart part = read_part(element, fields.problems());
    part.origin = PriceOrigin::kQuoted;
    if (std::ranges::count(hardware.parts, part.name, &NetworkPart::name) > 0)
      fields.problems().add(element.problem("repeats the name \"" + part.name + "\"; rename it"));
    hardware.parts.push_back(std::move(part));
  }
}

void read_quotes(const JsonValue& value, Problems& problems, NetworkHardware& hardware) {
  Fields fields(value, problems);
  for (const std::string& name : value.keys()) {
    if (name == "comment") continue;
    const auto price = fields.quantity<Dollars>(name, true);
    const NetworkPart* const known = find_part(hardware, name);
    if (known == nullptr) {
      fields.reject(name, no_such_part(name, hardware, std::nullopt));
      continue;
    }
    NetworkPart part = *known;
    set_quote(part, price);
    const auto own = std::ranges::find(hardware.parts, name, &NetworkPart::name);
    (own == hardware.parts.end() ? hardware.parts.emplace_back() : *own) = std::move(part);
  }
}

void read_cable_choices(const JsonValue& value, Problems& problems, NetworkHardware& hardware) {
  Fields runs(value, problems);
  for (std::size_t run = 0; run < kCableRuns; ++run) {
    const auto choice = runs.child(kRunNames[run]);
    if (!choice) continue;
    Fields fields(*choice, problems);
    const std::size_t medium = fields.choice("medium", kMedia, kMedia.size());
    if (medium < kMedia.size()) hardware.cables[run].medium = static_cast<Medium>(medium);
    hardware.cables[run].length_m = read_length(fields, "length");
    fields.finish();
  }
  runs.finish();
}

void read_switch_choices(Fields& fields, NetworkHardware& hardware) {
  if (const auto* part = read_part_name(fields, "switch", hardware, PartType::kSwitch))
    hardware.leaf_switch = part->name;
  if (const auto* part = read_part_name(fields, "spine_switch", hardware, PartType::kSwitch))
    hardware.spine_switch = part->name;
  hardware.switch_ports = fields.integer("switch_ports", kRadix, 0);
  if (fields.has("switch") && fields.has("switch_ports"))
    fields.reject("switch_ports", "cannot be combined with switch, which has its own; remove one");
  for (const JsonValue& element : read_elements(fields, "switches_on_offer", R"(["qm9700"])")) {
    const std::string name = element.as_string().value_or("");
    const NetworkPart* const part = find_part(hardware, name);
    if (part == nullptr || part->type != PartType::kSwitch)
      fields.problems().add(element.problem("= " + element.excerpt() + " " +
                                            no_such_part(name, hardware, PartType::kSwitch)));
    hardware.switches_on_offer.push_back(name);
  }
}

void read_uniform_figures(Fields& fields, NetworkHardware& hardware) {
  const auto hourly = [&](std::string_view key) {
    return fields.quantity<DollarsPerHour>(key, DollarsPerHour{}, true);
  };
  hardware.price_per_switch_hour = hourly("price_per_switch_hour");
  hardware.price_per_cable_hour = hourly("price_per_cable_hour");
  hardware.price_per_transceiver_hour = hourly("price_per_transceiver_hour");
  const auto purchase = [&](std::string_view key) -> std::optional<Dollars> {
    if (!fields.has(key)) return std::nullopt;
    return fields.quantity<Dollars>(key, Dollars{}, true);
  };
  hardware.switch_price = purchase("switch_price");
  hardware.cable_price = purchase("cable_price");
  hardware.transceiver_price = purchase("transceiver_price");
  hardware.switch_power = read_part_power(fields, "switch_power");
  hardware.transceiver_power = read_part_power(fields, "transceiver_power");
}

std::vector<NetworkPart> read_catalog(const EmbeddedFile& file) {
  Problems problems;
  std::vector<NetworkPart> parts;
  for (const JsonValue& element : file.parsed().member("parts").value().elements())
    parts.push_back(read_part(element, problems));
  problems.raise_if_any();
  return parts;
}

/// Most topologies name a server and no other part, so the servers are read separately.
std::span<const NetworkPart> shipped_servers() {
  static const std::vector<NetworkPart> kServers = read_catalog(kServersJson[0]);
  return kServers;
}

std::span<const NetworkPart> shipped_network_parts() {
  static const std::vector<NetworkPart> kParts = read_catalog(kPartsJson[0]);
  return kParts;
}

const NetworkPart* find_named(std::span<const NetworkPart> parts, std::string_view name) {
  const auto found = std::ranges::find(parts, name, &NetworkPart::name);
  return found == parts.end() ? nullptr : &*found;
}

}  // namespace

std::span<const NetworkPart> shipped_parts() {
  static const std::vector<NetworkPart> kParts = [] {
    std::vector<NetworkPart> parts;
    for (const std::span<const NetworkPart> some : {shipped_network_parts(), shipped_servers()})
      parts.insert(parts.end(), some.begin(), some.end());
    return parts;
  }();
  return kParts;
}

std::vector<const NetworkPart*> parts_of_type(const NetworkHardware& hardware, PartType type) {
  std::vector<const NetworkPart*> parts, shipped;
  for (const std::span<const NetworkPart> some : {shipped_network_parts(), shipped_servers()})
    for (const NetworkPart& part : some) {
      const NetworkPart* const own = find_named(hardware.parts, part.name);
      if (const NetworkPart* const used = own ? own : &part; used->type == type)
        shipped.push_back(used);
    }
  // Put the user's new parts before the built-in parts. A built-in part whose price the user has
  // overridden keeps its position, so that changing a price does not change which part is chosen.
  for (const NetworkPart& part : hardware.parts)
    if (part.type == type && std::ranges::count(shipped, &part) == 0) parts.push_back(&part);
  parts.insert(parts.end(), shipped.begin(), shipped.end());
  return parts;
}

const NetworkPart* find_part(const NetworkHardware& hardware, std::string_view name) {
  if (const NetworkPart* const own = find_named(hardware.parts, name)) return own;
  if (const NetworkPart* const server = find_named(shipped_servers(), name)) return server;
  return find_named(shipped_network_parts(), name);
}

const NetworkPart* find_nic(const NetworkHardware& hardware, BytesPerSec bandwidth) {
  for (const NetworkPart* part : parts_of_type(hardware, PartType::kNic))
    if (part->bandwidth == bandwidth) return part;
  return nullptr;
}

void set_quote(NetworkPart& part, Dollars price) {
  part.price = price;
  part.origin = PriceOrigin::kQuoted;
  part.price_valid_on = part.price_source = "";
}

Dollars price_before_quote(const NetworkPart& part) {
  const NetworkPart* const shipped = find_named(shipped_network_parts(), part.name);
  if (shipped == nullptr) return part.price;
  NetworkPart quoted = *shipped;
  set_quote(quoted, part.price);
  return quoted == part ? shipped->price : part.price;
}

const NetworkPart* read_part_name(Fields& fields, std::string_view key,
                                  const NetworkHardware& hardware, PartType type) {
  const Faultless faultless(fields.problems());
  const std::string name = fields.text(key, "");
  if (!faultless || !fields.has(key)) return nullptr;
  const NetworkPart* const part = find_part(hardware, name);
  if (part != nullptr && part->type == type) return part;
  fields.reject(
      key, "= " + fields.value().member(key)->excerpt() + " " + no_such_part(name, hardware, type));
  return nullptr;
}

NetworkHardware read_hardware(const JsonValue& value, Problems& problems) {
  Fields fields(value, problems);
  NetworkHardware hardware;
  read_own_parts(fields, hardware);
  if (const auto prices = fields.child("prices")) read_quotes(*prices, problems, hardware);
  read_switch_choices(fields, hardware);
  hardware.port_bandwidth = read_optional_rate(fields, "port_bandwidth");
  hardware.copper_to_nics = fields.boolean("copper_to_nics", false);
  hardware.twin_port_nics = fields.boolean("twin_port_nics", false);
  if (const auto cables = fields.child("cables")) read_cable_choices(*cables, problems, hardware);
  read_uniform_figures(fields, hardware);
  fields.finish();
  return hardware;
}

std::string_view name_of(PartType type) { return kPartTypes[static_cast<std::size_t>(type)]; }
std::string_view name_of(Medium medium) { return kMedia[static_cast<std::size_t>(medium)]; }
std::string_view name_of(PriceOrigin origin) {
  return kPriceOrigins[static_cast<std::size_t>(origin)];
}
std::string_view name_of(CableRun run) { return kRunNames[static_cast<std::size_t>(run)]; }

std::string link_speed_text(BytesPerSec speed) {
  return number_text(speed.value() * 8 / 1e9, 6) + " Gb/s";
}

}  // namespace stepcast

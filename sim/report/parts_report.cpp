#include "sim/report/parts_report.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <string_view>

#include "sim/base/csv/csv_line.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/topology/parts/catalog.h"
#include "sim/topology/parts/sizing.h"

namespace stepcast {
namespace {

/// How a hardware component, such as a switch or a cable, is used in the parts list: its link
/// speed, and its number of ports at that speed.
struct PartUse {
  BytesPerSec speed;  ///< the speed of one link, or 0 for a server
  std::int64_t ports = 1;
};

bool is_link_part(const NetworkPart& part) {
  return part.type == PartType::kCable || part.type == PartType::kTransceiver;
}

/// Returns whether the connections between two network levels (`tier`) use the hardware in `line`
/// of the parts list: as their cable, as a transceiver, or as a switch at either end.
bool serves_line(const PartsList& list, const CableTier& tier, const PartsLine& line) {
  if (line.part.type == PartType::kCable)
    return tier.name == line.level && tier.cable.name == line.part.name;
  return std::ranges::any_of(tier.ends, [&](const CableEnds& ends) {
    if (line.part.type == PartType::kTransceiver)
      return tier.name == line.level && ends.transceiver &&
             ends.transceiver->name == line.part.name;
    return ends.switches && list.switches[*ends.switches].name == line.level &&
           list.switches[*ends.switches].part.name == line.part.name;
  });
}

/// Returns the link speed and port count of the hardware in one `line` of the parts list. For a
/// switch whose links have different speeds, uses the downlink speed.
PartUse use_of_part(const PartsList& list, const PartsLine& line) {
  const NetworkPart& part = line.part;
  const auto tier = std::ranges::find_if(
      list.cables, [&](const CableTier& one) { return serves_line(list, one, line); });
  if (tier == list.cables.end()) return {.speed = part.bandwidth};
  if (part.type == PartType::kSwitch) return {tier->speed, ports_at(part, tier->speed)};
  if (part.type == PartType::kCable) return {.speed = tier->speed};
  return {tier->speed, std::llround(part.bandwidth / tier->speed)};
}

double gigabits_of(BytesPerSec speed) { return speed.value() * 8 / 1e9; }

std::string medium_words(Medium medium) {
  return medium == Medium::kSingleMode ? "single-mode" : std::string(name_of(medium));
}

/// Formats a part's ports, speed and medium in vendor notation, such as "2x400G MMF".
std::string part_use_text(const PartsList& list, const PartsLine& line) {
  constexpr std::array<const char*, 3> kShortMedia = {" DAC", " MMF", " SMF"};
  const PartUse use = use_of_part(list, line);
  if (use.speed == BytesPerSec{}) return "-";
  return (use.ports > 1 ? std::to_string(use.ports) + "x" : "") +
         number_text(gigabits_of(use.speed), 6) + "G" +
         (is_link_part(line.part) ? kShortMedia[static_cast<std::size_t>(line.part.medium)] : "");
}

std::string price_origin_text(const NetworkPart& part) {
  return std::string(name_of(part.origin)) +
         (part.price_valid_on.empty() ? "" : " " + part.price_valid_on);
}

std::string unit_price_text(Dollars price) {
  const double usd = price.value();
  return usd == std::round(usd) || usd >= 1e4 ? with_thousands(usd) : printed("%.2f", usd);
}

std::string part_power_text(Watts power) { return power > Watts{} ? to_text(power) : "-"; }

std::string part_type_text(PartType type) {
  if (type == PartType::kNic) return "NIC";
  return type == PartType::kTransceiver ? "optics" : std::string(name_of(type));
}

std::vector<std::string> part_cells(std::string first, const PartsList& list,
                                    const PartsLine& line) {
  return {std::move(first),
          line.part.name,
          part_use_text(list, line),
          with_thousands(static_cast<double>(line.count)),
          unit_price_text(line.part.price),
          with_thousands(line.price().value()),
          part_power_text(line.power()),
          price_origin_text(line.part)};
}

Table empty_parts_table() {
  return {{text_column("parts"), text_column("name"), text_column("links"), "count", "USD each",
           "USD", "power", text_column("price")}};
}

void add_parts_total(Table& table, const PartsList& list) {
  table.add({"network", "total", "", "", "", with_thousands(list.price().value()),
             part_power_text(list.power()), ""});
}

/// Builds the parts table for terminal output. Each network level gets a heading row, because a
/// terminal is too narrow for a level column.
Table parts_table_for_terminal(const PartsList& list) {
  Table table = empty_parts_table();
  const auto add = [&](const PartsLine& line) {
    table.add(part_cells("  " + part_type_text(line.part.type), list, line));
  };
  for (std::size_t i = 0; i < list.lines.size(); ++i) {
    if (i == 0 || list.lines[i - 1].level != list.lines[i].level) table.add({list.lines[i].level});
    add(list.lines[i]);
  }
  if (!list.lines.empty()) add_parts_total(table, list);
  if (!list.node_lines.empty())
    table.add({"nodes, not in the total (a server's price includes its NICs)"});
  for (const PartsLine& line : list.node_lines) add(line);
  return table;
}

Table parts_table_for_page(const PartsList& list, const std::vector<PartsLine>& lines) {
  Table table = empty_parts_table();
  for (const PartsLine& line : lines) {
    Table::Row& row =
        table.add(part_cells(line.level + ": " + part_type_text(line.part.type), list, line));
    if (line.part.origin == PriceOrigin::kPublic) row.cells.back() = line.part.price_valid_on;
  }
  return table;
}

bool has_price_source(const NetworkPart& part) {
  return !part.price_source.empty() && part.price_source != name_of(PriceOrigin::kAssumed);
}

void write_part_price(JsonWriter& json, const NetworkPart& part) {
  json.member("price_origin", name_of(part.origin));
  if (!part.price_valid_on.empty()) json.member("price_valid_on", part.price_valid_on);
  if (has_price_source(part)) json.member("price_source", part.price_source);
}

void write_part_lines(JsonWriter& json, std::string_view key, const PartsList& list,
                      const std::vector<PartsLine>& lines) {
  json.key(key);
  json.begin_array();
  for (const PartsLine& line : lines) {
    json.begin_object(JsonWriter::Layout::kOneLine);
    json.member("level", line.level);
    json.member("type", name_of(line.part.type));
    json.member("part", line.part.name);
    json.member("description", line.part.description);
    if (const PartUse use = use_of_part(list, line); use.speed > BytesPerSec{}) {
      json.member("ports", use.ports);
      json.member("speed_bytes_per_s", use.speed.value());
    }
    if (is_link_part(line.part)) json.member("medium", name_of(line.part.medium));
    json.member("count", line.count);
    json.member("unit_price_usd", line.part.price.value());
    json.member("price_usd", line.price().value());
    json.member("unit_power_w", line.part.power.value());
    json.member("power_w", line.power().value());
    write_part_price(json, line.part);
    json.end_object();
  }
  json.end_array();
}

std::string part_csv_line(const char* scope, const PartsList& list, const PartsLine& line) {
  const NetworkPart& part = line.part;
  const PartUse use = use_of_part(list, line);
  const bool has_links = use.speed > BytesPerSec{};
  return csv_line({scope, line.level, std::string(name_of(part.type)), part.name, part.description,
                   has_links ? std::to_string(use.ports) : "",
                   has_links ? number_text(gigabits_of(use.speed)) : "",
                   is_link_part(part) ? std::string(name_of(part.medium)) : "",
                   std::to_string(line.count), number_text(part.price.value()),
                   number_text(line.price().value()), number_text(part.power.value()),
                   number_text(line.power().value()), std::string(name_of(part.origin)),
                   part.price_valid_on, has_price_source(part) ? part.price_source : ""});
}

/// Formats a part's specifications, such as "infiniband, 128 x 200 Gb/s or 64 x 400 Gb/s".
std::string part_figures_text(const NetworkPart& part) {
  std::string text = part.network;
  const auto add = [&](const std::string& figure, const char* separator = ", ") {
    text += (text.empty() ? "" : separator) + figure;
  };
  for (const PortMode& mode : part.modes)
    add(std::to_string(mode.count) + " x " + link_speed_text(mode.speed),
        &mode == &part.modes.front() ? ", " : " or ");
  if (part.bandwidth > BytesPerSec{}) add(link_speed_text(part.bandwidth));
  if (is_link_part(part)) add(medium_words(part.medium));
  if (part.reach_m > 0) add("reach " + number_text(part.reach_m) + " m");
  if (part.power > Watts{}) add(to_text(part.power));
  return text;
}

}  // namespace

void add_parts_warnings(Document& document, const PartsList& list) {
  if (list.warnings.empty()) return;
  document.begin_group("warnings");
  for (const std::string& warning : note_texts(list.warnings))
    document.paragraph("Warning: " + warning);
  document.end_group();
  document.gap();
}

void add_parts_list(Document& document, const PartsList& list) {
  if (list.lines.empty() && list.node_lines.empty()) return;
  const auto add_notes = [&] {
    for (const Note& note : list.notes) document.paragraph(note.text);
  };
  if (!document.shows(Detail::kPage)) {
    document.table(parts_table_for_terminal(list));
    return add_notes();
  }
  if (!list.lines.empty()) {
    Table table = parts_table_for_page(list, list.lines);
    add_parts_total(table, list);
    document.table(std::move(table));
    document.paragraph(
        "A date marks a public price. DAC is copper, MMF multimode fiber, and SMF single-mode "
        "fiber.");
    add_notes();
  }
  if (list.node_lines.empty()) return;
  document.paragraph(
      "The nodes are not included in the network's total. A server's price includes its NICs.");
  document.table(parts_table_for_page(list, list.node_lines));
}

std::vector<std::string> part_price_sources(const PartsList& list) {
  std::vector<std::string> sources;
  for (const std::vector<PartsLine>* lines : {&list.lines, &list.node_lines})
    for (const PartsLine& line : *lines)
      if (std::string text = line.part.name + ": " + line.part.price_source;
          has_price_source(line.part) && std::ranges::count(sources, text) == 0)
        sources.push_back(std::move(text));
  return sources;
}

std::string parts_csv(const PartsList& list) {
  std::string text =
      csv_line({"scope", "level", "type", "part", "description", "ports", "speed_gbit_per_s",
                "medium", "count", "unit_price_usd", "price_usd", "unit_power_w", "power_w",
                "price_origin", "price_valid_on", "price_source"});
  for (const PartsLine& line : list.lines) text += part_csv_line("network", list, line);
  for (const PartsLine& line : list.node_lines) text += part_csv_line("node", list, line);
  return text;
}

void write_parts(JsonWriter& json, const PartsList& list) {
  json.key("parts");
  json.begin_object();
  write_part_lines(json, "network", list, list.lines);
  json.member("switches", list.count(PartType::kSwitch));
  json.member("cables", list.count(PartType::kCable));
  json.member("transceivers", list.count(PartType::kTransceiver));
  json.member("price_usd", list.price().value());
  json.member("power_w", list.power().value());
  write_part_lines(json, "nodes", list, list.node_lines);
  json.key("notes");
  json.begin_array();
  for (const Note& note : list.notes) json.value(note.text);
  json.end_array();
  json.end_object();
}

std::string catalog_part_text(const NetworkPart& part) {
  const std::string figures = part_figures_text(part);
  return std::string(name_of(part.type)) + ": " + part.description +
         (figures.empty() ? "" : "; " + figures) + "; " + unit_price_text(part.price) + " USD, " +
         price_origin_text(part) + (has_price_source(part) ? " (" + part.price_source + ")" : "");
}

void write_catalog_part(JsonWriter& json, const NetworkPart& part) {
  json.begin_object(JsonWriter::Layout::kOneLine);
  json.member("name", part.name);
  json.member("type", name_of(part.type));
  json.member("description", part.description);
  json.member("summary", part_figures_text(part));
  if (part.type == PartType::kSwitch) {
    json.member("network", part.network);
    json.member("cages", part.cages);
    json.key("port_modes");
    json.begin_array();
    for (const PortMode& mode : part.modes) {
      json.begin_object();
      json.member("speed_bytes_per_s", mode.speed.value());
      json.member("count", mode.count);
      json.end_object();
    }
    json.end_array();
  }
  if (part.bandwidth > BytesPerSec{}) json.member("bandwidth_bytes_per_s", part.bandwidth.value());
  if (part.type == PartType::kTransceiver) json.member("ports", part.ports);
  if (is_link_part(part)) json.member("medium", name_of(part.medium));
  if (part.reach_m > 0) json.member("reach_m", part.reach_m);
  json.member("power_w", part.power.value());
  json.member("price_usd", part.price.value());
  write_part_price(json, part);
  json.end_object();
}

}  // namespace stepcast

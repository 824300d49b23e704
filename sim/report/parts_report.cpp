#include "sim/report/parts_report.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <string_view>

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

Figures part_price_figures(const NetworkPart& part) {
  return {{"price_origin", name_of(part.origin)},
          {"price_valid_on", unless_empty(part.price_valid_on)},
          {"price_source", when(has_price_source(part), part.price_source)}};
}

Figures part_line_figures(const PartsList& list, const PartsLine& line) {
  const PartUse use = use_of_part(list, line);
  const bool has_links = use.speed > BytesPerSec{};
  return {{"level", line.level},
          {"type", name_of(line.part.type)},
          {"part", line.part.name},
          {"description", line.part.description},
          {"ports", when(has_links, use.ports)},
          {"speed_bytes_per_s", when(has_links, use.speed)},
          {"medium", when(is_link_part(line.part), name_of(line.part.medium))},
          {"count", line.count},
          {"unit_price_usd", line.part.price},
          {"price_usd", line.price()},
          {"unit_power_w", line.part.power},
          {"power_w", line.power()},
          part_price_figures(line.part)};
}

/// Returns a row that has every column, in the order in which spreadsheets expect them.
Figures part_csv_row(const char* scope, const PartsList& list, const PartsLine& line) {
  const Figures figures = part_line_figures(list, line);
  Figures row = {{"scope", scope}};
  for (const char* key : {"level", "type", "part", "description", "ports", "speed_gbit_per_s",
                          "medium", "count", "unit_price_usd", "price_usd", "unit_power_w",
                          "power_w", "price_origin", "price_valid_on", "price_source"})
    row.add({{key, ""}, {key, figures.at(key)}});
  const BytesPerSec speed = use_of_part(list, line).speed;
  return row.add("speed_gbit_per_s", when(speed > BytesPerSec{}, gigabits_of(speed)));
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
  for (const Note& warning : list.warnings) {
    document.paragraph("Warning: " + warning.text);
    document.explains(warning.code);
  }
  document.end_group();
  document.gap();
}

void add_parts_list(Document& document, const PartsList& list) {
  if (list.lines.empty() && list.node_lines.empty()) return;
  const auto add_notes = [&] {
    for (const Note& note : list.notes) {
      document.paragraph(note.text);
      document.explains(note.code);
    }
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

std::vector<Figures> parts_csv_rows(const PartsList& list) {
  std::vector<Figures> rows;
  for (const PartsLine& line : list.lines) rows.push_back(part_csv_row("network", list, line));
  for (const PartsLine& line : list.node_lines) rows.push_back(part_csv_row("node", list, line));
  return rows;
}

Figures parts_figures(const PartsList& list) {
  const auto of_line = [&](const PartsLine& line) { return part_line_figures(list, line); };
  return {{"network", list_of(list.lines, of_line)},
          {"switches", list.count(PartType::kSwitch)},
          {"cables", list.count(PartType::kCable)},
          {"transceivers", list.count(PartType::kTransceiver)},
          {"price_usd", list.price()},
          {"power_w", list.power()},
          {"nodes", list_of(list.node_lines, of_line)},
          noted(list.warnings),
          noted(list.notes)};
}

std::string catalog_part_text(const NetworkPart& part) {
  const std::string figures = part_figures_text(part);
  return std::string(name_of(part.type)) + ": " + part.description +
         (figures.empty() ? "" : "; " + figures) + "; " + unit_price_text(part.price) + " USD, " +
         price_origin_text(part) + (has_price_source(part) ? " (" + part.price_source + ")" : "");
}

Figures catalog_part_figures(const NetworkPart& part) {
  const auto of_mode = [](const PortMode& mode) {
    return Figures{{"speed_bytes_per_s", mode.speed}, {"count", mode.count}};
  };
  return {
      {"name", part.name},
      {"type", name_of(part.type)},
      {"description", part.description},
      {"summary", part_figures_text(part)},
      when(part.type == PartType::kSwitch, Figures{{"network", part.network},
                                                   {"cages", part.cages},
                                                   {"port_modes", list_of(part.modes, of_mode)}}),
      {"bandwidth_bytes_per_s", when(part.bandwidth > BytesPerSec{}, part.bandwidth)},
      {"ports", when(part.type == PartType::kTransceiver, part.ports)},
      {"medium", when(is_link_part(part), name_of(part.medium))},
      {"reach_m", when(part.reach_m > 0, part.reach_m)},
      {"power_w", part.power},
      {"price_usd", part.price},
      part_price_figures(part)};
}

}  // namespace stepcast

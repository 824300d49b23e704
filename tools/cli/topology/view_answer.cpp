// The figures and the text of `stepcast topology`.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>

#include "sim/apps/html/pages/topology_page.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/predict/described/input_warnings.h"
#include "sim/report/owned_cost.h"
#include "sim/report/parts_report.h"
#include "sim/topology/prices.h"
#include "tools/cli/topology/view.h"

namespace stepcast::cli {
namespace {

constexpr const char* kNotComputed =
    "not computed, since the graph is too large; --gpus selects a part of it";
constexpr std::size_t kTopologyMargin = 15;

Datum null_unless(bool is_known, Datum value) { return is_known ? std::move(value) : nullptr; }

std::vector<Figures> level_figures(const std::vector<PhysicalLevel>& levels) {
  std::vector<Figures> rows;
  for (const PhysicalLevel& level : levels) {
    const SwitchLevel& graph = level.graph;
    rows.push_back(
        {{"level", rows.size() + 1},
         {"name", level.name},
         {"switches", graph.switches},
         {"physical_switches", level.switches},
         {"from_below_bytes_per_s", graph.from_below},
         {"to_peers_bytes_per_s", graph.to_peers},
         {"to_above_bytes_per_s", graph.to_above},
         {"oversubscription", null_unless(graph.oversubscription > 0, graph.oversubscription)}});
  }
  return rows;
}

Figures link_count_figures(const LinkCount& row) {
  return {{"kind", name_of(row.kind)},
          {"count", row.count},
          {"slowest_bytes_per_s", row.slowest},
          {"fastest_bytes_per_s", row.fastest}};
}

Figures route_figures(const ShownRoute& route) {
  const auto of_hop = [](const RouteHop& hop) {
    return Figures{{"link", hop.name},
                   {"kind", name_of(hop.link.kind)},
                   {"capacity_bytes_per_s", hop.link.capacity}};
  };
  return {{"from_gpu", route.from},
          {"to_gpu", route.to},
          {"slowest_bytes_per_s", route.slowest()},
          {"links", list_of(route.hops, of_hop)}};
}

Figures gear_figures(const Switchgear& gear) {
  return {{"switches", gear.switches},
          {"ports", gear.ports},
          {"cables", gear.cables},
          {"transceivers", gear.transceivers},
          {"price_usd_per_h", gear.price},
          {"power_w", gear.power},
          {"assumed_purchase_usd", gear.purchase}};
}

Figures price_fact_figures(const Topology& topology) {
  const PriceFacts& facts = topology.price_facts;
  return {{"per_gpu_hour_usd", topology.price_per_gpu_hour},
          when(facts.high > DollarsPerHour{},
               Figures{{"low_usd", facts.low}, {"high_usd", facts.high}}),
          {"valid_on", unless_empty(facts.valid_on)},
          {"source", unless_empty(facts.source)},
          when(facts.node_purchase > Dollars{},
               Figures{{"node_purchase_usd", facts.node_purchase},
                       {"node_purchase_source", facts.purchase_source}})};
}

/// Returns the warnings that the text and the page state in their own words.
std::vector<Note> survey_warnings(const NetworkSurvey& survey) {
  std::vector<Note> warnings;
  for (const Problem& problem : input_warnings(survey.topology))
    if (problem.code == "assumed_host_power")
      warnings.push_back(warning_note(problem.code,
                                      fmt::format("{} {}.", problem.path, problem.message),
                                      {{"path", problem.path}}));
  if (!survey.report.has_bisection)
    warnings.push_back(
        warning_note("bisection_not_computed", fmt::format("The bisection is {}.", kNotComputed)));
  if (!survey.report.has_diameter)
    warnings.push_back(
        warning_note("diameter_not_computed", fmt::format("The diameter is {}.", kNotComputed)));
  return warnings;
}

Figures view_figures(const TopologyView& view) {
  const Topology& topology = view.survey.topology;
  const FabricReport& fabric = view.survey.report;
  const Dollars owned = owned_hour_of(topology, fabric.gpus);
  const auto of_device = [](const auto& device) {
    return Figures{{"name", device.first}, {"gpus", device.second}};
  };
  return {{"topology", topology.name},
          {"device", topology.device.name},
          {"devices", list_of(counted_devices(topology, fabric.gpus), of_device)},
          {"gpus", fabric.gpus},
          {"ranks_per_gpu", topology.ranks_per_gpu},
          {"nodes", fabric.nodes},
          {"nics", fabric.nics},
          {"node_switches", fabric.node_switches},
          {"levels", level_figures(view.survey.levels)},
          {"links", list_of(fabric.links, link_count_figures)},
          {"connected", null_unless(fabric.has_diameter, fabric.connected)},
          {"bisection_bytes_per_s", null_unless(fabric.has_bisection, fabric.bisection)},
          {"bisection_per_gpu_bytes_per_s",
           null_unless(fabric.has_bisection, view.bisection_per_gpu())},
          {"bisection_vertices", null_unless(fabric.has_bisection, fabric.merged_vertices)},
          {"diameter_hops", null_unless(fabric.has_diameter, fabric.diameter_hops)},
          {"network_hardware", gear_figures(view.gear)},
          {"parts", parts_figures(view.survey.parts)},
          {"prices", price_fact_figures(topology)},
          {"price_usd_per_h", view.running.rent},
          {"owned_cost_usd_per_h", when(owned > Dollars(0), owned)},
          {"peak_electricity_usd_per_h", view.running.peak_electricity},
          {"idle_power_w", view.running.idle},
          {"peak_power_w", view.running.peak},
          {"source", topology.source},
          {"route", route_figures(view.route)},
          noted(survey_warnings(view.survey))};
}

/// Returns a document with the title and the warnings of the parts list.
Document cluster_document(const Topology& topology, std::int64_t ranks, const PartsList& parts,
                          Detail detail) {
  const auto of_device = [](const auto& one) {
    return fmt::format("{} x {}", one.second, one.first);
  };
  const std::int64_t sharing = topology.ranks_per_gpu;
  Document document(detail, kTextWidth, kTopologyMargin);
  document.title(
      fmt::format("{}: {}{}", topology.name,
                  fmt::join(list_of(counted_devices(topology, ranks), of_device), " and "),
                  sharing > 1 ? fmt::format(", {} ranks on each", sharing) : ""));
  document.place_warnings();
  add_parts_warnings(document, parts);
  return document;
}

Table counts_table(const NetworkSurvey& survey) {
  const FabricReport& fabric = survey.report;
  Table table{.columns = {text_column("part", 27), number_column("count", 9)}, .has_header = false};
  const auto add = [&](const std::string& what, std::int64_t count) {
    if (count > 0) table.add({what, std::to_string(count)});
  };
  add(survey.topology.ranks_per_gpu > 1 ? "rank slots" : "GPUs", fabric.gpus);
  add("nodes", fabric.nodes);
  add("NICs", fabric.nics);
  add("switches inside nodes", fabric.node_switches);
  for (std::size_t i = 0; i < survey.levels.size(); ++i)
    add(fmt::format("switches of level {}", i + 1), survey.levels[i].switches);
  return table;
}

Table links_table(const FabricReport& fabric) {
  Table table{{text_column("links"), "number", text_column("capacity, each direction")}};
  for (const LinkCount& row : fabric.links)
    table.add(
        {std::string(label_of(row.kind)), std::to_string(row.count),
         to_text(row.slowest) + (row.slowest == row.fastest ? "" : " to " + to_text(row.fastest))});
  return table;
}

Table levels_table(const std::vector<PhysicalLevel>& levels) {
  const auto rate_text = [](BytesPerSec rate) {
    return rate > BytesPerSec{} ? to_text(rate) : "-";
  };
  Table table{{text_column("switches"), "number", "downlinks", "peer links", "uplinks",
               text_column("oversubscription")}};
  for (const PhysicalLevel& level : levels)
    table.add({level.name, std::to_string(level.switches), rate_text(level.graph.from_below),
               rate_text(level.graph.to_peers), rate_text(level.graph.to_above),
               level.graph.oversubscription > 0
                   ? number_text(level.graph.oversubscription, 3) + " : 1"
                   : "-"});
  return table;
}

void add_bisection(Document& document, const TopologyView& view) {
  const FabricReport& fabric = view.survey.report;
  document.line("bisection",
                fabric.has_bisection
                    ? fmt::format("{}, {} per GPU of the smaller half", to_text(fabric.bisection),
                                  to_text(view.bisection_per_gpu()))
                    : kNotComputed);
  document.line("diameter",
                fabric.has_diameter ? fmt::format("{} hops", fabric.diameter_hops) : kNotComputed);
  if (fabric.has_diameter && !fabric.connected)
    document.paragraph("NOT CONNECTED: some GPUs can't reach others");
}

void add_gear(Document& document, const Topology& topology, const Switchgear& gear) {
  document.line("network", fmt::format("{} ({} ports in use), {} cables, {} transceivers",
                                       counted(gear.switches, "switch"), gear.ports, gear.cables,
                                       gear.transceivers));
  if (topology.hardware.has_costs())
    return document.line("",
                         fmt::format("{:.2f} USD/h, {}", gear.price.value(), to_text(gear.power)));
  const bool is_rented = topology.price_per_gpu_hour > DollarsPerHour{};
  document.line("", fmt::format("{} to buy{}{}", to_text(gear.purchase),
                                gear.is_purchase_assumed ? " at public or assumed prices" : "",
                                is_rented ? "; the price per GPU hour includes it" : ""));
}

void add_price_facts(Document& document, Topology topology, std::int64_t gpus) {
  topology.price_per_gpu_hour = mean_rent(topology, gpus);
  const auto add = [&](const char* label, const std::string& price, const std::string& source) {
    document.line(label, price);
    if (!source.empty()) document.line("", source);
  };
  const PriceFacts& facts = topology.price_facts;
  if (topology.price_per_gpu_hour > DollarsPerHour{})
    add("rent", rent_summary(topology), facts.source);
  if (facts.node_purchase > Dollars{})
    add("purchase", to_text(facts.node_purchase) + " per node", facts.purchase_source);
}

void add_upkeep(Document& document, const TopologyView& view) {
  const Topology& topology = view.survey.topology;
  const Upkeep& upkeep = view.running;
  const Dollars owned = owned_hour_of(topology, view.survey.report.gpus);
  std::string price = owned > Dollars(0) ? fmt::format("{:.2f} USD/h as owned", owned.value())
                      : upkeep.rent > DollarsPerHour{}
                          ? fmt::format("{:.2f} USD/h", upkeep.rent.value())
                          : "no rent is stated";
  if (upkeep.peak_electricity.value() > 0)
    price +=
        fmt::format(", and electricity of {:.2f} USD/h at peak", upkeep.peak_electricity.value());
  document.line("price", price);
  document.line("power", fmt::format("{} with idle GPUs, {} at peak, including a PUE of {}",
                                     to_text(upkeep.idle), to_text(upkeep.peak),
                                     number_text(topology.power_usage_effectiveness, 3)));
  if (std::ranges::any_of(topology.all_groups(),
                          [](const NodeGroup& group) { return group.node.is_host_power_assumed; }))
    document.line("", "host_power is assumed, because the topology does not set it");
}

void add_route(Document& document, const ShownRoute& route) {
  document.gap();
  document.paragraph(
      fmt::format("route from GPU {} to GPU {}{}", route.from, route.to,
                  route.hops.empty() ? ": no link" : ", at most " + to_text(route.slowest())));
  Table table{.columns = {text_column("link", 43), text_column("capacity")},
              .indent = 4,
              .has_header = false};
  for (const RouteHop& hop : route.hops) table.add({hop.name, to_text(hop.link.capacity)});
  document.table(std::move(table));
}

Document view_document(const TopologyView& view, Detail detail) {
  const NetworkSurvey& survey = view.survey;
  Document document = cluster_document(survey.topology, survey.report.gpus, survey.parts, detail);
  document.table(counts_table(survey));
  document.gap();
  document.table(links_table(survey.report));
  document.gap();
  if (!survey.levels.empty()) {
    document.table(levels_table(survey.levels));
    document.gap();
  }
  if (!survey.parts.lines.empty()) {
    add_parts_list(document, survey.parts);
    document.gap();
  }
  if (survey.report.gpus > 1) add_bisection(document, view);
  if (view.gear.switches > 0) add_gear(document, survey.topology, view.gear);
  add_price_facts(document, survey.topology, survey.report.gpus);
  add_upkeep(document, view);
  if (view.route.from != view.route.to) add_route(document, view.route);
  return document;
}

}  // namespace

Answer view_answer(const TopologyView& view) {
  const auto document = [&](Detail detail) {
    // topology_page() draws all but the warnings by itself.
    Document text = detail == Detail::kPage ? Document(detail) : view_document(view, detail);
    for (const Note& note : survey_warnings(view.survey)) text.explains(note.code);
    if (!view.survey.parts.lines.empty())
      for (const Note& note : view.survey.parts.notes) text.explains(note.code);
    return text;
  };
  const auto page = [&](const Document& warnings) {
    return topology_page(view.survey, view.gear, view.running, warnings);
  };
  return {.schema = "stepcast.topology/2",
          .figures = view_figures(view),
          .document = document,
          .page = page,
          .csv_rows = [&] { return parts_csv_rows(view.survey.parts); }};
}

Answer parts_answer(const Topology& topology, std::int64_t gpus, const PartsList& parts) {
  const auto document = [&, gpus](Detail detail) {
    Document text = cluster_document(topology, gpus, parts, detail);
    if (parts.lines.empty()) text.paragraph("One node needs no network.");
    add_parts_list(text, parts);
    return text;
  };
  return {.schema = "stepcast.parts/2",
          .figures = {{"topology", topology.name}, {"gpus", gpus}, {"parts", parts_figures(parts)}},
          .document = document,
          .csv_rows = [&] { return parts_csv_rows(parts); }};
}

}  // namespace stepcast::cli

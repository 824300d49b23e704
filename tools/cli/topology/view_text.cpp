// Formats the text output of `stepcast topology`.
#include "sim/base/document/table.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/text_wrap.h"
#include "sim/report/owned_cost.h"
#include "sim/report/parts_report.h"
#include "sim/topology/prices.h"
#include "tools/cli/topology/view.h"

namespace stepcast::cli {
namespace {

std::string cluster_heading(const Topology& topology, std::int64_t ranks) {
  std::string text;
  for (const auto& [name, gpus] : counted_devices(topology, ranks))
    text += (text.empty() ? "" : " and ") + std::to_string(gpus) + " x " + name;
  const std::int64_t sharing = topology.ranks_per_gpu;
  return topology.name + ": " + text +
         (sharing > 1 ? ", " + std::to_string(sharing) + " ranks on each" : "") + "\n";
}

std::string counts_text(const TopologyView& view, std::int64_t sharing) {
  const FabricReport& fabric = view.survey.report;
  std::string text = printed("  %-28s %9lld\n", sharing > 1 ? "rank slots" : "GPUs",
                             static_cast<long long>(fabric.gpus));
  const auto add = [&](const std::string& what, std::int64_t count) {
    if (count > 0)
      text += printed("  %-28s %9lld", what.c_str(), static_cast<long long>(count)) + "\n";
  };
  add("nodes", fabric.nodes);
  add("NICs", fabric.nics);
  add("switches inside nodes", fabric.node_switches);
  for (std::size_t i = 0; i < view.survey.levels.size(); ++i)
    add("switches of level " + std::to_string(i + 1), view.survey.levels[i].switches);
  return text;
}

std::string rate_or_dash(BytesPerSec rate) { return rate > BytesPerSec{} ? to_text(rate) : "-"; }

/// Formats the bandwidth of a kind of link, such as "450 GB/s", or "25 GB/s to 50 GB/s" if the
/// links differ.
std::string range_text(const LinkCount& row) {
  const std::string slowest = to_text(row.slowest);
  return row.slowest == row.fastest ? slowest : slowest + " to " + to_text(row.fastest);
}

std::string links_text(const FabricReport& fabric) {
  Table table{{text_column("links"), "number", text_column("capacity, each direction")}};
  for (const LinkCount& row : fabric.links)
    table.add({std::string(label_of(row.kind)), std::to_string(row.count), range_text(row)});
  return "\n" + to_text(table);
}

std::string levels_text(const std::vector<PhysicalLevel>& levels) {
  Table table{{text_column("switches"), "number", "downlinks", "peer links", "uplinks",
               text_column("oversubscription")}};
  for (const PhysicalLevel& level : levels)
    table.add({level.name, std::to_string(level.switches), rate_or_dash(level.graph.from_below),
               rate_or_dash(level.graph.to_peers), rate_or_dash(level.graph.to_above),
               level.graph.oversubscription > 0
                   ? number_text(level.graph.oversubscription, 3) + " : 1"
                   : "-"});
  return table.rows.empty() ? "" : "\n" + to_text(table);
}

std::string bisection_text(const TopologyView& view) {
  const FabricReport& fabric = view.survey.report;
  const std::string skipped =
      "not computed, since the graph is too large; --gpus selects a part of it\n";
  const std::string bisection =
      printed("%s, %s per GPU of the smaller half\n", to_text(fabric.bisection).c_str(),
              to_text(view.bisection_per_gpu()).c_str());
  const std::string diameter =
      std::to_string(fabric.diameter_hops) + " hops\n" +
      (fabric.connected ? "" : "  NOT CONNECTED: some GPUs can't reach others\n");
  return "\n  bisection    " + (fabric.has_bisection ? bisection : skipped) + "  diameter     " +
         (fabric.has_diameter ? diameter : skipped);
}

std::string gear_text(const TopologyView& view) {
  const Switchgear& gear = view.gear;
  if (gear.switches == 0) return "";
  std::string text =
      printed("  network      %s (%lld ports in use), %lld cables, %lld transceivers\n",
              counted(gear.switches, "switch").c_str(), static_cast<long long>(gear.ports),
              static_cast<long long>(gear.cables), static_cast<long long>(gear.transceivers));
  if (!view.survey.topology.hardware.has_costs())
    return text + "               " + to_text(gear.purchase) + " to buy" +
           (gear.is_purchase_assumed ? " at public or assumed prices" : "") +
           (view.survey.topology.price_per_gpu_hour > DollarsPerHour{}
                ? "; the price per GPU hour includes it\n"
                : "\n");
  return text + printed("               %.2f USD/h, %s\n", gear.price.value(),
                        to_text(gear.power).c_str());
}

std::string price_facts_text(Topology topology, std::int64_t gpus) {
  topology.price_per_gpu_hour = mean_rent(topology, gpus);
  constexpr std::size_t kIndent = 15;
  const auto line = [&](const char* label, const std::string& price, const std::string& source) {
    const std::string text = printed("  %-13s", label) + price + "\n";
    return source.empty() ? text : text + std::string(kIndent, ' ') + wrap_text(source, kIndent);
  };
  const PriceFacts& facts = topology.price_facts;
  std::string text;
  if (topology.price_per_gpu_hour > DollarsPerHour{})
    text += line("rent", rent_summary(topology), facts.source);
  if (facts.node_purchase > Dollars{})
    text += line("purchase", to_text(facts.node_purchase) + " per node", facts.purchase_source);
  return text;
}

std::string upkeep_text(const TopologyView& view) {
  const Upkeep& upkeep = view.running;
  const Dollars owned = owned_hour_of(view.survey.topology, view.survey.report.gpus);
  const std::string price = owned > Dollars(0) ? printed("%.2f USD/h as owned", owned.value())
                            : upkeep.rent > DollarsPerHour{}
                                ? printed("%.2f USD/h", upkeep.rent.value())
                                : "no rent is stated";
  std::string assumption;
  for (const NodeGroup& group : view.survey.topology.all_groups())
    if (group.node.is_host_power_assumed)
      assumption = "               host_power is assumed, because the topology does not set it\n";
  return "  price        " + price +
         (upkeep.peak_electricity.value() > 0 ? printed(", and electricity of %.2f USD/h at peak\n",
                                                        upkeep.peak_electricity.value())
                                              : "\n") +
         printed("  power        %s with idle GPUs, %s at peak, including a PUE of %s\n",
                 to_text(upkeep.idle).c_str(), to_text(upkeep.peak).c_str(),
                 number_text(view.survey.topology.power_usage_effectiveness, 3).c_str()) +
         assumption;
}

std::string route_text(const ShownRoute& route) {
  if (route.from == route.to) return "";
  std::string text = printed("\n  route from GPU %lld to GPU %lld",
                             static_cast<long long>(route.from), static_cast<long long>(route.to));
  text += route.hops.empty() ? ": no link\n" : ", at most " + to_text(route.slowest()) + "\n";
  for (const RouteHop& hop : route.hops)
    text += printed("    %-44s %s\n", hop.name.c_str(), to_text(hop.link.capacity).c_str());
  return text;
}

/// Returns the text of what `add` writes about `parts`.
std::string parts_section_text(void (*add)(Document&, const PartsList&), const PartsList& parts) {
  Document document(Detail::kUsual);
  add(document, parts);
  return to_text(document);
}

}  // namespace

std::string view_text(const TopologyView& view) {
  const NetworkSurvey& survey = view.survey;
  const std::int64_t sharing = survey.topology.ranks_per_gpu;
  return cluster_heading(survey.topology, survey.report.gpus) +
         parts_section_text(add_parts_warnings, survey.parts) + counts_text(view, sharing) +
         links_text(survey.report) + levels_text(survey.levels) +
         (survey.parts.lines.empty() ? ""
                                     : "\n" + parts_section_text(add_parts_list, survey.parts)) +
         (survey.report.gpus == 1 ? "\n" : bisection_text(view)) + gear_text(view) +
         price_facts_text(survey.topology, survey.report.gpus) + upkeep_text(view) +
         route_text(view.route);
}

std::string parts_only_text(const Topology& topology, std::int64_t gpus, const PartsList& parts) {
  return cluster_heading(topology, gpus) + parts_section_text(add_parts_warnings, parts) +
         (parts.lines.empty() ? "  One node needs no network.\n" : "") +
         parts_section_text(add_parts_list, parts);
}

}  // namespace stepcast::cli

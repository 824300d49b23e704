#include "sim/apps/html/pages/topology_page.h"

#include <algorithm>
#include <vector>

#include "sim/apps/html/drawing/topology_svg.h"
#include "sim/apps/html/pages/document_page.h"
#include "sim/apps/html/pages/network_section.h"
#include "sim/apps/html/pages/page.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/base/version.h"
#include "sim/report/owned_cost.h"
#include "sim/report/parts_report.h"
#include "sim/topology/prices.h"

namespace stepcast {
namespace {

std::string rate_or_dash(BytesPerSec rate) { return rate > BytesPerSec{} ? to_text(rate) : "-"; }

void add_levels(Page& page, const std::vector<PhysicalLevel>& levels) {
  if (levels.empty()) return;
  page.heading("Switches");
  std::vector<TableRow> rows;
  for (const PhysicalLevel& level : levels) {
    const SwitchLevel& one = level.graph;
    rows.push_back(
        {level.name, std::to_string(level.switches), rate_or_dash(one.from_below),
         rate_or_dash(one.to_peers), rate_or_dash(one.to_above),
         one.oversubscription > 0 ? number_text(one.oversubscription, 3) + " : 1" : "-"});
  }
  page.table({"level", "switches", "downlinks", "peer links", "uplinks", "oversubscription"}, rows);
}

void add_links(Page& page, const FabricReport& fabric) {
  page.heading("Links");
  std::vector<TableRow> rows;
  for (const LinkCount& link : fabric.links)
    rows.push_back({std::string(label_of(link.kind)), std::to_string(link.count),
                    to_text(link.slowest), to_text(link.fastest)});
  page.table({"each direction", "number", "slowest", "fastest"}, rows);
}

void add_prices(Page& page, const Topology& topology, const Switchgear& gear) {
  const PriceFacts& facts = topology.price_facts;
  const auto with_source = [](const std::string& price, const std::string& source) {
    return price + (source.empty() ? "" : "; " + source) + ".";
  };
  page.heading("Prices");
  page.paragraph(topology.price_per_gpu_hour > DollarsPerHour{}
                     ? with_source("Rent: " + rent_summary(topology), facts.source)
                     : "The topology states no rent.");
  if (facts.node_purchase > Dollars{})
    page.paragraph(with_source("Purchase: " + to_text(facts.node_purchase) + " per node",
                               facts.purchase_source));
  if (gear.switches == 0) return;
  page.paragraph(topology.hardware.has_costs()
                     ? printed("Network: %.2f USD/h, in addition to the rent.", gear.price.value())
                     : "Network: " + to_text(gear.purchase) + " to buy" +
                           (gear.is_purchase_assumed ? " at public or assumed prices" : "") +
                           (topology.price_per_gpu_hour > DollarsPerHour{}
                                ? ". The price per GPU hour includes it."
                                : "."));
}

void add_parts_section(Page& page, const PartsList& parts) {
  if (parts.lines.empty()) return;
  page.heading("Parts list");
  add_parts_tables(page, parts);
  if (const std::vector<std::string> sources = part_price_sources(parts); !sources.empty()) {
    page.paragraph("The sources of these prices:");
    page.list(sources);
  }
}

Card bisection_card(const FabricReport& fabric) {
  if (!fabric.has_bisection) return {"bisection", "not computed", "the graph is too large"};
  const auto half = static_cast<double>(fabric.smaller_half_gpus);
  return {"bisection", to_text(fabric.bisection),
          half > 0 ? to_text(fabric.bisection / half) + " per GPU of the smaller half" : ""};
}

Card diameter_card(const FabricReport& fabric) {
  if (!fabric.has_diameter) return {"diameter", "not computed", "the graph is too large"};
  return {"diameter", counted(fabric.diameter_hops, "hop"),
          fabric.connected ? "" : "NOT CONNECTED: some GPUs can't reach others"};
}

}  // namespace

std::string topology_page(const NetworkSurvey& survey, const Switchgear& gear, const Upkeep& upkeep,
                          const Document& warnings) {
  const Topology& topology = survey.topology;
  const FabricReport& fabric = survey.report;
  Page page(topology.name);
  page.picture(topology_svg(survey), "switches by level on top, nodes with NICs and GPUs below",
               true);
  add_document(page, warnings, {});
  page.paragraph(counted(fabric.gpus, "GPU") + " in " + counted(fabric.nodes, "node") + " with " +
                 counted(fabric.nics, "NIC") + "." +
                 (fabric.nodes > 1
                      ? " To color the picture by the time that each level loses, predict a job on "
                        "this topology: stepcast predict JOB --report FILE."
                      : ""));
  const Dollars owned = owned_hour_of(topology, fabric.gpus);
  const double hourly = owned > Dollars(0) ? owned.value() : upkeep.rent.value();
  page.cards({bisection_card(fabric),
              diameter_card(fabric),
              {owned > Dollars(0) ? "owned cost" : "price",
               hourly > 0 ? printed("%.2f USD/h", hourly) : "not stated",
               printed("plus electricity of %.2f USD/h at peak", upkeep.peak_electricity.value())},
              {"power at peak", to_text(upkeep.peak), to_text(upkeep.idle) + " with idle GPUs"}});
  if (std::ranges::any_of(topology.all_groups(),
                          [](const NodeGroup& group) { return group.node.is_host_power_assumed; }))
    page.paragraph("host_power is assumed, because the topology does not set it.");
  add_parts_section(page, survey.parts);
  add_prices(page, topology, gear);
  add_levels(page, survey.levels);
  add_links(page, fabric);
  page.paragraph("stepcast " + std::string(stepcast_version()) + ". " + topology.source);
  return page.text();
}

}  // namespace stepcast

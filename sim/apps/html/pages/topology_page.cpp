#include "sim/apps/html/pages/topology_page.h"

#include "sim/apps/html/drawing/topology_svg.h"
#include "sim/apps/html/pages/document_page.h"
#include "sim/apps/html/pages/page.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/report/owned_cost.h"

namespace stepcast {
namespace {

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

void add_cluster_cards(Page& page, const NetworkSurvey& survey, const Upkeep& upkeep) {
  const FabricReport& fabric = survey.report;
  page.paragraph(counted(fabric.gpus, "GPU") + " in " + counted(fabric.nodes, "node") + " with " +
                 counted(fabric.nics, "NIC") + "." +
                 (fabric.nodes > 1
                      ? " To color the picture by the time that each level loses, predict a job on "
                        "this topology: stepcast predict JOB --report FILE."
                      : ""));
  const Dollars owned = owned_hour_of(survey.topology, fabric.gpus);
  const double hourly = owned > Dollars(0) ? owned.value() : upkeep.rent.value();
  page.cards({bisection_card(fabric),
              diameter_card(fabric),
              {owned > Dollars(0) ? "owned cost" : "price",
               hourly > 0 ? printed("%.2f USD/h", hourly) : "not stated",
               printed("plus electricity of %.2f USD/h at peak", upkeep.peak_electricity.value())},
              {"power at peak", to_text(upkeep.peak), to_text(upkeep.idle) + " with idle GPUs"}});
}

}  // namespace

std::string topology_page(const Document& document, const NetworkSurvey& survey,
                          const Upkeep& upkeep) {
  const auto add_picture = [&](Page& page) {
    page.picture(topology_svg(survey), "switches by level on top, nodes with NICs and GPUs below",
                 true);
  };
  return document_page(document,
                       {{"cards", [&](Page& page) { add_cluster_cards(page, survey, upkeep); }}},
                       add_picture);
}

}  // namespace stepcast

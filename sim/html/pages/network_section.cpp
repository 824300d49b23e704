#include "sim/html/pages/network_section.h"

#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/html/drawing/topology_svg.h"
#include "sim/predict/hardware.h"
#include "sim/predict/network_load.h"

namespace stepcast {
namespace {

std::string level_name(const std::string& place) {
  if (place == place_of(LinkKind::kGpuUp)) return "GPU links";
  if (place == place_of(LinkKind::kNicUp)) return "NICs";
  if (place == place_of(LinkKind::kWan)) return "WAN";
  const bool is_uplink =
      place == place_of(LinkKind::kLeafUp) || place == place_of(LinkKind::kSpineUp);
  return place + (is_uplink ? " uplinks" : " links");
}

}  // namespace

void add_network_load(Page& page, const Scenario& scenario, const Prediction& prediction,
                      const SimulateOptions& options) {
  const Report& report = prediction.report;
  const NetworkLoad load = network_load(scenario, prediction.job, report, options);
  DrawnLoad drawn{.peak_of_link = load.peak_of_link, .captions = {}};
  std::vector<TableRow> rows;
  for (const LevelLoad& level : load.levels) {
    const TableRow& row = rows.emplace_back(TableRow{
        level_name(level.place), level.peak > 0 ? printed("%.0f %%", 100 * level.peak) : "-",
        to_text(level.lost), printed("%.1f %%", 100 * (level.lost / report.step_time))});
    drawn.captions.push_back(row[0] + ": " + row[2] + " lost (" + row[3] + " of the step)" +
                             (level.peak > 0 ? ", peak demand " + row[1] : ""));
  }
  page.heading("Where the network limits the step");
  page.picture(topology_svg(topology_with_servers(scenario), num_ranks(scenario), drawn),
               "The topology, with links colored by their peak demand", true);
  page.table({"level", "peak demand", "lost time", "of the step"}, rows);
  page.paragraph(
      "Peak demand is the rate that transfers which run together would send over a link at the "
      "speed of their NICs, as a share of its capacity; with ECMP, on its busiest cable. Lost time "
      "is what the step would gain if the level were unlimited. The levels do not add up.");
}

}  // namespace stepcast

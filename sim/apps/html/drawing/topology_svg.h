// Draws a cluster: the switches by level on top, and below them the nodes with their NICs, switches
// and GPUs. A faster link is thicker. The drawing uses only the fabric's graph, so a new kind of
// fabric needs no change here.
#pragma once

#include <array>
#include <limits>
#include <string>
#include <vector>

#include "sim/topology/survey.h"

namespace stepcast {

/// Returns a standalone SVG. A large cluster is abridged to its first and last nodes, the first
/// eight GPUs of a large node, one plane of a grid, and the switches that these connect to. Labels
/// count the omitted parts. Equal topologies give identical bytes.
std::string topology_svg(const NetworkSurvey& survey);

/// A color category for network tiers. It depends on the fraction of the step time that a tier's
/// limited bandwidth costs: the tier gets the first category whose `below` exceeds that fraction.
struct LossClass {
  double below = 0;
  const char *css = "", *legend = "";
  std::size_t page_colour = 0;  ///< the index of this color in the palette of the HTML pages
};
inline constexpr std::array kLossClasses = {
    LossClass{0.01, "cool", "loses under 1 % of the step", 5},
    LossClass{0.05, "warm", "1 to 5 %", 1},
    LossClass{std::numeric_limits<double>::infinity(), "hot", "5 % or more", 7}};
const LossClass& loss_class_of(double lost_fraction);

/// A network tier that carries traffic during a training step, as shown in the drawing.
struct DrawnLevel {
  std::string place;  ///< the network tier, such as "nic" or "leaf" (see place_of())
  std::string label;  ///< the text to draw, such as "NICs: 12.3 ms lost (3.4 %)"
  double lost_fraction = 0;
};

/// The network load of a training step, to be overlaid on the drawing of the topology.
struct DrawnLoad {
  /// For each link of the Fabric, its peak bandwidth demand divided by its capacity.
  std::vector<double> peak_of_link;
  std::vector<DrawnLevel> levels;
};

/// Returns an SVG of the topology with `load` overlaid. Each network level is labeled and colored
/// by its LossClass, and faulty links are dashed. One of the drawn nodes is chosen to show a faulty
/// or heavily loaded link. The SVG has no color legend; the enclosing HTML page adds it.
std::string topology_svg(const NetworkSurvey& survey, const DrawnLoad& load);

}  // namespace stepcast

#include "sim/apps/choose/design/step_estimate.h"

#include <algorithm>
#include <cmath>

namespace stepcast {
namespace {

/// The slowdown of an unsimulated network design is estimated from that of a simulated one. For
/// each advantage of the unsimulated design, such as more rails, the slowdown is multiplied by one
/// of these factors.
constexpr double kMayHelpMuch = 0.3, kMayHelp = 0.6, kMayHelpLittle = 0.8;

/// Estimates the factor by which a network's delay (its slowdown of the step) changes if the
/// oversubscription changes from `known` to `ratio`. Exposed communication loses time in proportion
/// to ratio - 1. A lower ratio also lets compute hide more of the communication, so the delay falls
/// more than proportionally, and may vanish before the ratio reaches 1.
double factor_of_ratio(double ratio, double known) {
  if (ratio >= known) return std::sqrt(ratio / known);
  const double share = (ratio - 1) / (known - 1);
  return share * share;
}

/// Estimates the factor by which a network's delay (its slowdown of the step) changes if each leaf
/// switch or pod connects `nodes` nodes instead of `known`. A larger leaf or pod keeps more traffic
/// off the uplinks, which reduces the delay.
double factor_of_size(std::int64_t nodes, std::int64_t known) {
  if (nodes <= known || known == 0) return 1;
  return std::sqrt(static_cast<double>(known) / static_cast<double>(nodes));
}

/// Returns a value proportional to an uplink's bandwidth divided by a NIC's bandwidth per plane.
/// The higher the value, the less ECMP collisions slow transfers down.
double uplink_width(const FabricSpec& fabric) {
  return fabric.uplink_bandwidth.value() * static_cast<double>(fabric.planes);
}

}  // namespace

double estimated_delay(const NetworkDesign& design, const NetworkDesign& known,
                       double known_delay) {
  const FabricSpec &fabric = design.fabric, &other = known.fabric;
  if ((known.is_dragonfly() && other.kind != fabric.kind) ||
      (known.has_uplinks && !design.has_uplinks))
    return 0;
  double factor = std::min(factor_of_ratio(design.oversubscription, known.oversubscription),
                           other.oversubscription > 1
                               ? factor_of_ratio(fabric.oversubscription, other.oversubscription)
                               : design.oversubscription);
  factor *= std::min(factor_of_size(design.leaf_nodes, known.leaf_nodes),
                     factor_of_size(design.pod_nodes, known.pod_nodes));
  if (other.kind == FabricKind::kRailOnly && fabric.kind != FabricKind::kRailOnly)
    factor *= kMayHelpLittle;
  if (other.rails < fabric.rails) factor *= other.rails == 1 ? kMayHelpMuch : kMayHelp;
  if (!fabric.hashed && design.offer.kind != known.offer.kind)
    factor *= other.hashed ? kMayHelpMuch : kMayHelpLittle;
  if (other.hashed && fabric.hashed && uplink_width(fabric) > uplink_width(other))
    factor *= kMayHelpLittle;
  return known_delay * factor;
}

}  // namespace stepcast

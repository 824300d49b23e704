#include "sim/design/step_estimate.h"

#include <algorithm>
#include <cmath>

namespace stepcast {
namespace {

/// Factors on a known design's delay, for differences that may make another design faster.
constexpr double kMayHelpMuch = 0.3, kMayHelp = 0.6, kMayHelpLittle = 0.8;

/// Returns the factor on the delay if the oversubscription changes from `known` to `ratio`. Once
/// overlap no longer hides communication, time is lost in proportion to ratio - 1. So a lower ratio
/// reduces the delay more than proportionally, and may remove it before reaching 1.
double factor_of_ratio(double ratio, double known) {
  if (ratio >= known) return std::sqrt(ratio / known);
  const double share = (ratio - 1) / (known - 1);
  return share * share;
}

/// Returns the factor on the delay if a leaf or pod has `nodes` instead of `known` nodes. Larger
/// ones keep more traffic off the uplinks.
double factor_of_size(std::int64_t nodes, std::int64_t known) {
  if (nodes <= known || known == 0) return 1;
  return std::sqrt(static_cast<double>(known) / static_cast<double>(nodes));
}

/// Returns a measure of an uplink's speed relative to a NIC's port. ECMP collisions cost less if it
/// is high.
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

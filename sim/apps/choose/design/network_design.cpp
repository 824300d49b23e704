#include "sim/apps/choose/design/network_design.h"

#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/topology/parts/catalog.h"

namespace stepcast {
namespace {

std::string shape_label(const NetworkDesign& design) {
  const FabricSpec& fabric = design.fabric;
  if (fabric.kind == FabricKind::kDragonfly) return "dragonfly";
  if (fabric.kind == FabricKind::kDragonflyPlus) return "dragonfly+";
  if (fabric.kind == FabricKind::kRailOnly) return "rail-only";
  if (fabric.kind == FabricKind::kRailOptimized) return counted(fabric.rails, "rail");
  if (design.has_uplinks) return "fat tree";
  return fabric.planes > 1 ? "one level" : "one switch";
}

std::string planes_text(const FabricSpec& fabric) {
  return fabric.planes > 1 ? ", " + counted(fabric.planes, "plane") : "";
}

std::string global_text(const FabricSpec& fabric) {
  return link_speed_text(fabric.global_bandwidth) + " between two groups";
}

std::string dragonfly_text(const NetworkDesign& design) {
  const FabricSpec& fabric = design.fabric;
  return ", " + counted(fabric.nics_per_leaf, "NIC") + " per router, groups of " +
         counted(fabric.routers_per_group, "router") + " with " +
         link_speed_text(fabric.local_bandwidth) + " between two" +
         (design.pod_nodes > 0 ? ", " + global_text(fabric) : "");
}

std::string leaves_text(const FabricSpec& fabric) {
  std::string text = ", " + counted(fabric.nics_per_leaf, "NIC") + " per leaf at " +
                     ratio_text(fabric.oversubscription) + ", uplinks of " +
                     link_speed_text(fabric.uplink_bandwidth);
  const std::string leaves = std::to_string(fabric.leaves_per_pod) + " leaves";
  if (fabric.kind == FabricKind::kDragonflyPlus)
    return text + ", groups of " + leaves + ", " + global_text(fabric);
  if (fabric.leaves_per_pod == 0) return text;
  return text + ", pods of " + leaves + " at " + ratio_text(fabric.spine_oversubscription);
}

}  // namespace

std::string ratio_text(double oversubscription) { return number_text(oversubscription, 2) + ":1"; }

std::string design_family(const NetworkDesign& design) {
  return design.offer.label + ", " + shape_label(design);
}

std::string design_label(const NetworkDesign& design) {
  const FabricSpec& fabric = design.fabric;
  std::string text = design_family(design) + planes_text(fabric);
  if (!design.has_uplinks) return text;
  if (design.is_dragonfly() || fabric.spine_oversubscription == 1)
    return text + ", " + ratio_text(design.oversubscription);
  return text + (fabric.oversubscription > 1 ? ", " + ratio_text(fabric.oversubscription) : "") +
         ", core " + ratio_text(fabric.spine_oversubscription);
}

std::string design_description(const NetworkDesign& design) {
  const FabricSpec& fabric = design.fabric;
  std::string text = design.offer.label + " with " +
                     (design.offer.part.empty() ? "the topology's switch" : design.offer.part) +
                     ", " + shape_label(design);
  if (fabric.rails > 1 && fabric.kind != FabricKind::kRailOptimized)
    text += " with " + counted(fabric.rails, "rail");
  text += planes_text(fabric);
  if (fabric.kind == FabricKind::kDragonfly) return text + dragonfly_text(design);
  if (design.has_uplinks) return text + leaves_text(fabric);
  return text + (fabric.rails > 1 ? ", no spines" : "");
}

}  // namespace stepcast

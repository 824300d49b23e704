#include "sim/topology/parts/cabling.h"

#include <algorithm>
#include <cmath>
#include <tuple>

#include "sim/base/quantity_text.h"
#include "sim/topology/parts/catalog.h"

namespace stepcast {
namespace {

/// The requirements that a link's copper cable or transceiver must meet.
struct LinkNeed {
  Medium medium = Medium::kMultimode;
  double length_m = 0;
  BytesPerSec bandwidth;
  std::int64_t links = 1;
};

/// Returns the cable or transceiver in the catalog that best matches `need`. Parts are ranked by
/// how far their reach falls short, then by how close their bandwidth is, then by their port count.
/// Except for single-mode fiber, bandwidth comes first. Ties go to the first part in the catalog.
const NetworkPart& nearest_link_part(const NetworkHardware& hardware, const LinkNeed& need) {
  std::vector<const NetworkPart*> parts = parts_of_type(
      hardware, need.medium == Medium::kCopper ? PartType::kCable : PartType::kTransceiver);
  std::erase_if(parts, [&](const NetworkPart* part) { return part->medium != need.medium; });
  if (parts.empty())
    throw Error(ErrorKind::kInput, "network_hardware.parts hides every " +
                                       std::string(name_of(need.medium)) +
                                       " part of the catalog; give your parts other names");
  return **std::ranges::min_element(parts, {}, [&](const NetworkPart* part) {
    const double distance = std::max(part->bandwidth / need.bandwidth,  //
                                     need.bandwidth / part->bandwidth);
    const double shortfall = std::max(0.0, need.length_m - part->reach_m);
    // A slower copper or multimode part has a reach that the required speed does not achieve.
    return std::tuple(need.medium == Medium::kSingleMode ? 0 : distance, shortfall, distance,
                      part->ports < need.links, part->ports);
  });
}

bool meets_need(const NetworkPart& part, const LinkNeed& need) {
  return std::abs(part.bandwidth / need.bandwidth - 1) < 1e-9 && part.ports >= need.links;
}

NetworkPart link_part_for(const NetworkHardware& hardware, const LinkNeed& need) {
  const NetworkPart& nearest = nearest_link_part(hardware, need);
  if (meets_need(nearest, need)) return nearest;
  const double scale = need.bandwidth / nearest.bandwidth;
  const std::string type(name_of(nearest.type)), medium(name_of(need.medium));
  return {.name = number_text(need.bandwidth.value() * 8 / 1e9, 6) + "g-" + medium + "-" + type,
          .type = nearest.type,
          .description = link_speed_text(need.bandwidth) + " " + type + ", not in the catalog",
          .bandwidth = need.bandwidth,
          .ports = need.links,
          .medium = need.medium,
          .reach_m = nearest.reach_m,
          .power = nearest.power * scale,
          .price = price_before_quote(nearest) * scale,
          .price_source = "the price per bandwidth of " + nearest.name};
}

NetworkPart cable_of(const NetworkHardware& hardware, const LinkNeed& need) {
  if (need.medium == Medium::kCopper) return link_part_for(hardware, need);
  for (const NetworkPart* part : parts_of_type(hardware, PartType::kCable))
    if (part->medium == need.medium) return *part;
  throw Error(ErrorKind::kInput, "network_hardware.parts hides every " +
                                     std::string(name_of(need.medium)) +
                                     " cable of the catalog; give your parts other names");
}

/// The number of links that share a transceiver at either end of a cable.
struct LinksAtEnds {
  std::int64_t cage = 1, other = 1;
};

/// Returns what `link` requires of a copper cable, or of the transceiver in a switch's cage.
LinkNeed need_at_cage(const LinkNeed& link, Medium medium, std::int64_t links_per_cage) {
  const std::int64_t links = medium == Medium::kCopper ? 1 : links_per_cage;
  return {medium, link.length_m, link.bandwidth * static_cast<double>(links), links};
}

/// Returns the shorter reach of the parts at the two ends of `link`, in meters.
double reach_of_ends(const NetworkHardware& hardware, const LinkNeed& link, Medium medium,
                     LinksAtEnds ends) {
  return std::min(nearest_link_part(hardware, need_at_cage(link, medium, ends.cage)).reach_m,
                  nearest_link_part(hardware, need_at_cage(link, medium, ends.other)).reach_m);
}

/// Chooses a medium that can span the link's length. The candidates are, in order, copper,
/// multimode fiber and single-mode fiber; those before `first` are skipped. Prefers a medium for
/// which the catalog has an exact match: a copper cable for one link, or a transceiver for a cage.
Medium medium_that_reaches(const NetworkHardware& hardware, const LinkNeed& link, LinksAtEnds ends,
                           Medium first) {
  for (const bool needs_part : {true, false})
    for (const Medium medium : {Medium::kCopper, Medium::kMultimode, Medium::kSingleMode}) {
      if (medium < first || reach_of_ends(hardware, link, medium, ends) < link.length_m) continue;
      const LinkNeed need = need_at_cage(link, medium, ends.cage);
      if (!needs_part || meets_need(nearest_link_part(hardware, need), need)) return medium;
    }
  return Medium::kSingleMode;
}

NetworkPart with_figures_of_an_end(NetworkPart part, const NetworkHardware& hardware) {
  if (hardware.transceiver_power > Watts{}) part.power = hardware.transceiver_power;
  if (hardware.transceiver_price && part.origin != PriceOrigin::kQuoted)
    set_quote(part, *hardware.transceiver_price);
  return part;
}

}  // namespace

Cabling choose_cable(const NetworkHardware& hardware, CableRun run, BytesPerSec speed,
                     std::int64_t links_per_cage, bool is_near) {
  const CableChoice& choice = hardware.cables[static_cast<std::size_t>(run)];
  LinkNeed need{.length_m = choice.length_m, .bandwidth = speed};
  const Medium first = choice.length_m > 0 ? Medium::kCopper : Medium::kMultimode;
  const bool has_single_port = run == CableRun::kNic && !hardware.twin_port_nics;
  const LinksAtEnds ends{.cage = links_per_cage, .other = has_single_port ? 1 : links_per_cage};
  need.medium = choice.medium ? *choice.medium
                : is_near     ? Medium::kCopper
                              : medium_that_reaches(hardware, need, ends, first);
  std::string warning;
  if (const double reach = reach_of_ends(hardware, need, need.medium, ends);
      reach < need.length_m) {
    const Medium stated = need.medium;
    need.medium = medium_that_reaches(hardware, need, ends, stated);
    const bool reaches = reach_of_ends(hardware, need, need.medium, ends) >= need.length_m;
    warning = "network_hardware.cables." + std::string(name_of(run)) + " is " +
              number_text(need.length_m) + " m long, but " + std::string(name_of(stated)) +
              " reaches " + number_text(reach) + " m at " + link_speed_text(speed) + ". " +
              (reaches ? "The list has " + std::string(name_of(need.medium)) + " instead."
                       : "No part reaches that far; add one in network_hardware.parts.");
  }
  Cabling cabling{cable_of(hardware, need), warning};
  if (hardware.cable_price && cabling.cable.origin != PriceOrigin::kQuoted)
    set_quote(cabling.cable, *hardware.cable_price);
  return cabling;
}

NetworkPart choose_transceiver(const NetworkHardware& hardware, Medium medium, double length_m,
                               BytesPerSec speed, std::int64_t links) {
  return with_figures_of_an_end(
      link_part_for(hardware, {medium, length_m, speed * static_cast<double>(links), links}),
      hardware);
}

NetworkPart choose_cable_end(const NetworkHardware& hardware, Medium medium, double length_m,
                             BytesPerSec speed) {
  NetworkPart single = choose_transceiver(hardware, medium, length_m, speed, 1);
  const LinkNeed pair{medium, length_m, speed * 2.0, 2};
  const NetworkPart& twin = nearest_link_part(hardware, pair);
  if (single.origin == PriceOrigin::kQuoted || !meets_need(twin, pair) ||
      twin.price >= single.price * 2.0 || twin.reach_m < std::min(length_m, single.reach_m))
    return single;
  NetworkPart half = twin;
  half.name = "half-" + twin.name;
  half.half_of = twin.name;
  half.description = "One port of " + twin.name;
  half.bandwidth = speed;
  half.ports = 1;
  half.price = twin.price / 2.0;
  half.power = twin.power / 2.0;
  if (!half.price_source.empty()) half.price_source = "half of " + twin.price_source;
  return with_figures_of_an_end(half, hardware);
}

}  // namespace stepcast

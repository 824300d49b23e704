#include "sim/apps/choose/design/switch_offers.h"

#include <algorithm>

#include "sim/base/error.h"
#include "sim/topology/network_kinds.h"
#include "sim/topology/parts/catalog.h"
#include "sim/topology/parts/sizing.h"

namespace stepcast {
namespace {

std::string short_label(const NetworkKind& kind) {
  return kind.queue_pairs > 0 ? "Ethernet" : std::string(kind.label);
}

SwitchOffer described_offer(const Topology& topology) {
  const NetworkKind& kind = network_kind_of(topology);
  const std::string& profile = topology.network_profile;
  return {.kind = &kind,
          .part = "",
          .label = has_catalog_switches(profile) ? short_label(kind) : profile,
          .profile = "",
          .is_own = true};
}

SwitchOffer catalog_offer(const Topology& topology, const NetworkKind& kind,
                          const NetworkPart& part) {
  // Keep the topology's network profile if it already describes this kind of network. Also keep a
  // non-NCCL profile: AMD's RCCL has one profile for all kinds of network, so they differ only in
  // their routing.
  const bool keeps_profile =
      !has_nccl_profile(topology) ||
      (&kind == &network_kind_of(topology) && has_catalog_switches(topology.network_profile));
  return {.kind = &kind,
          .part = part.name,
          .label = short_label(kind),
          .profile = keeps_profile ? "" : std::string(kind.profile),
          .is_own = part.name == topology.hardware.leaf_switch};
}

std::vector<SwitchOffer> offers_of_kind(const Topology& topology, const NetworkKind& kind,
                                        bool is_named) {
  const NetworkHardware& hardware = topology.hardware;
  const std::vector<std::string>& listed = hardware.switches_on_offer;
  const bool is_described = hardware.describes_switch() && &kind == &network_kind_of(topology);
  std::vector<SwitchOffer> offers;
  if (is_described) offers.push_back(described_offer(topology));
  const bool takes_all = !is_described && (is_named || !hardware.describes_switch());
  for (const NetworkPart* part : parts_of_type(hardware, PartType::kSwitch))
    if (part->network == kind.switches && has_catalog_switches(std::string(kind.profile)) &&
        (listed.empty() ? takes_all : std::ranges::count(listed, part->name) > 0))
      offers.push_back(catalog_offer(topology, kind, *part));
  return offers;
}

[[noreturn]] void reject_kind(const Topology& topology, const NetworkKind& kind) {
  const std::string name(kind.names.substr(0, kind.names.find(' ')));
  throw Error(ErrorKind::kUsage,
              "--networks " + name + ": " +
                  (has_catalog_switches(std::string(kind.profile))
                       ? "network_hardware.switches_on_offer of topology \"" + topology.name +
                             "\" has no switch of this kind; add one, or remove the kind"
                       : "the catalog has no switches of this kind; choose among infiniband, "
                         "ethernet and adaptive-ethernet"));
}

std::vector<Note> quote_notes(const Topology& topology, const std::vector<SwitchOffer>& offers) {
  const NetworkHardware& hardware = topology.hardware;
  const FabricSwitches own = switches_of(topology, topology.fabric);
  const bool has_figures = hardware.describes_switch() || hardware.switch_price ||
                           hardware.switch_power > Watts{} ||
                           hardware.price_per_switch_hour > DollarsPerHour{};
  std::vector<Note> notes;
  if (has_figures && std::ranges::all_of(offers, &SwitchOffer::is_own))
    notes.push_back(assumption_note("own_switch",
                                    "All designs use the topology's " + own.leaf.name +
                                        "; --networks and switches_on_offer add other switches.",
                                    {}, "--networks"));
  else if (has_figures)
    notes.push_back(assumption_note("catalog_switches",
                                    "The topology's figures for switches hold only for its " +
                                        own.leaf.name + "; other switches have the catalog's."));
  if (quotes_one_link_speed(hardware))
    notes.push_back(
        assumption_note("link_speed", "The topology's prices of cables and optics hold for " +
                                          link_speed_text(own.port) +
                                          ", so all designs have links of that speed."));
  return notes;
}

}  // namespace

bool quotes_one_link_speed(const NetworkHardware& hardware) {
  return hardware.counts_cable_ends() || hardware.cable_price ||
         hardware.price_per_cable_hour > DollarsPerHour{};
}

SwitchOffers switch_offers(const Topology& topology, std::span<const NetworkKind* const> kinds) {
  SwitchOffers offers;
  for (const NetworkKind& kind : network_kinds()) {
    const bool is_named = std::ranges::count(kinds, &kind) > 0;
    if (!is_named && !kinds.empty()) continue;
    const std::vector<SwitchOffer> of_kind = offers_of_kind(topology, kind, is_named);
    if (is_named && of_kind.empty()) reject_kind(topology, kind);
    offers.all.insert(offers.all.end(), of_kind.begin(), of_kind.end());
  }
  offers.notes = quote_notes(topology, offers.all);
  return offers;
}

}  // namespace stepcast

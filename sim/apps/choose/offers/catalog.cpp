#include "sim/apps/choose/offers/catalog.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "sim/apps/choose/offers/offer_files.h"
#include "sim/scenario/cluster.h"
#include "sim/scenario/resolve.h"

namespace stepcast {
namespace {

BytesPerSec network_per_gpu(const Node& node) {
  return node.nic_bandwidth * (static_cast<double>(node.nics) / static_cast<double>(node.gpus));
}

/// Returns the catalog entry of the topology `name`, or nothing if it does not belong in the
/// catalog. Throws if its files are invalid.
std::optional<Listing> listing_of(const std::string& name, const Library& library) {
  Listing listing{.topology = load_topology(name, library), .offer = {}};
  const Topology& topology = listing.topology;
  const std::optional<std::int64_t>& limit = topology.price_facts.rented_up_to;
  if (!topology.is_current && (!limit || topology.price_per_gpu_hour == DollarsPerHour{}))
    return std::nullopt;
  // Load the cluster's profiles now, so that an invalid one excludes only this cluster instead of
  // failing the whole search.
  if (listing.max_gpus() > 0) load_cluster(name, library);
  listing.offer = offer_of_topology(topology);
  listing.offer.topology = name;
  listing.offer.max_gpus = limit.value_or(0);
  return listing;
}

}  // namespace

std::int64_t Listing::max_gpus() const {
  return std::min(topology.num_gpus(),
                  topology.price_facts.rented_up_to.value_or(topology.num_gpus()));
}

std::vector<Listing> listings_of(const Library& library, std::vector<Note>& warnings) {
  std::vector<Listing> catalog;
  for (const auto& [name, file] : shipped_files(library, &Library::topology_file)) {
    try {
      if (auto listing = listing_of(name, library)) catalog.push_back(std::move(*listing));
    } catch (const Error& error) {
      if (error.kind() != ErrorKind::kInput && error.kind() != ErrorKind::kUnsupported) throw;
      warnings.push_back(omission_note("unreadable_topology",
                                       name + ", since " + error.problems().front().text(),
                                       {{"topology", name}}));
    }
  }
  std::ranges::stable_sort(catalog, {},
                           [](const Listing& one) { return !one.topology.is_current; });
  return catalog;
}

bool outclasses(const Listing& other, const Listing& listing) {
  // `other` may have a slower CPU-GPU link if it is at least 20 % cheaper. That link matters only
  // for offloading, so such a discount is assumed to outweigh it.
  constexpr double kClearlyCheaper = 0.8;
  const Node &theirs = other.topology.node, &ours = listing.topology.node;
  const std::int64_t gpus = listing.max_gpus();
  if (other.topology.device.name != listing.topology.device.name || other.max_gpus() < gpus ||
      other.offer.price > listing.offer.price || theirs.gpus < std::min(gpus, ours.gpus))
    return false;
  if (gpus > 1 && theirs.intra_bandwidth < ours.intra_bandwidth) return false;
  if (gpus > ours.gpus && network_per_gpu(theirs) < network_per_gpu(ours)) return false;
  return theirs.host_link >= ours.host_link ||
         other.offer.price <= listing.offer.price * kClearlyCheaper;
}

}  // namespace stepcast

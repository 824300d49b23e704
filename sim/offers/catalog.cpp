#include "sim/offers/catalog.h"

#include <algorithm>
#include <utility>

#include "sim/offers/offer_files.h"
#include "sim/scenario/resolve.h"

namespace stepcast {
namespace {

BytesPerSec network_per_gpu(const Node& node) {
  return node.nic_bandwidth * (static_cast<double>(node.nics) / static_cast<double>(node.gpus));
}

}  // namespace

std::int64_t Listing::most_gpus() const {
  return std::min(topology.num_gpus(),
                  topology.price_facts.rented_up_to.value_or(topology.num_gpus()));
}

std::vector<Listing> catalog_of(const Library& library) {
  std::vector<Listing> catalog;
  for (const auto& [name, file] : shipped_files(library, &Library::topology_file)) {
    Listing listing{.topology = load_topology(name, library), .offer = {}};
    const Topology& topology = listing.topology;
    const std::optional<std::int64_t>& limit = topology.price_facts.rented_up_to;
    if (!topology.is_current && (!limit || topology.price_per_gpu_hour == DollarsPerHour{}))
      continue;
    listing.offer = offer_of_topology(topology);
    listing.offer.topology = name;
    listing.offer.max_gpus = limit.value_or(0);
    catalog.push_back(std::move(listing));
  }
  std::ranges::stable_sort(catalog, {},
                           [](const Listing& one) { return !one.topology.is_current; });
  return catalog;
}

bool outclasses(const Listing& other, const Listing& listing) {
  // The link to the host matters only for offload, which does not make up for this much rent.
  constexpr double kClearlyCheaper = 0.8;
  const Node &theirs = other.topology.node, &ours = listing.topology.node;
  const std::int64_t gpus = listing.most_gpus();
  if (other.topology.device.name != listing.topology.device.name || other.most_gpus() < gpus ||
      other.offer.price > listing.offer.price || theirs.gpus < std::min(gpus, ours.gpus))
    return false;
  if (gpus > 1 && theirs.intra_bandwidth < ours.intra_bandwidth) return false;
  if (gpus > ours.gpus && network_per_gpu(theirs) < network_per_gpu(ours)) return false;
  return theirs.host_link >= ours.host_link ||
         other.offer.price <= listing.offer.price * kClearlyCheaper;
}

}  // namespace stepcast

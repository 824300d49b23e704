#include "sim/apps/choose/offers/price_warnings.h"

#include "sim/apps/choose/offers/quotes/quote_rows.h"
#include "sim/scenario/gpus/gpu_names.h"
#include "sim/scenario/resolve.h"
#include "sim/topology/parts/price_check.h"

namespace stepcast {
namespace {

/// Returns the shipped cluster with the name of `topology`, or else with its GPU, since a user's
/// own prices are no reference. Returns `topology` if there is none.
Topology catalog_cluster(const Topology& topology, const Library& library) {
  if (shipped_files(library, &Library::topology_file).contains(topology.name))
    if (const auto named = topology_if_known(topology.name, library);
        named && named->device.name == topology.device.name)
      return *named;
  return topology_if_known(cluster_of(read_gpu_name(topology.device.name, gpu_catalog(library))),
                           library)
      .value_or(topology);
}

}  // namespace

void check_rent(DollarsPerHour rent, const Topology& topology, const Library& library,
                const NoteListener& warn) {
  const double shipped = catalog_cluster(topology, library).price_per_gpu_hour.value();
  if (!is_plausible_price(rent.value(), shipped))
    warn(implausible_price_note("the price of " + topology.name, rent.value(), shipped));
}

void check_offer_prices(const Offer& offer, const Library& library, const NoteListener& warn) {
  std::optional<Topology> topology = topology_if_known(offer.topology, library);
  if (!topology) return;
  const double gpus = offer.gpus_per_machine > 0
                          ? offer.gpus_per_machine
                          : static_cast<double>(topology->node.installed_gpus());
  if (is_path(offer.topology)) {
    for (const Note& note : implausible_part_prices(*topology))
      warn(note_about_file(offer.topology, note));
    topology = catalog_cluster(*topology, library);
  }
  const auto check = [&](const std::string& what, double price, double shipped, const char* unit) {
    if (!is_plausible_price(price, shipped))
      warn(implausible_price_note(
          (offer.file.empty() ? "" : offer.file + ": ") + what + " of " + offer.name, price,
          shipped, unit));
  };
  if (offer.ownership) {
    const double per_gpu = topology->price_facts.node_purchase.value() /
                           static_cast<double>(topology->node.installed_gpus());
    return check("the capital", offer.ownership->capital.value(), per_gpu * gpus, "USD per node");
  }
  const double prepaid = offer.min_hours > 0 ? offer.upfront_per_gpu.value() / offer.min_hours : 0;
  check("the price", offer.price.value() + prepaid, topology->price_per_gpu_hour.value(),
        "USD per GPU hour");
}

}  // namespace stepcast

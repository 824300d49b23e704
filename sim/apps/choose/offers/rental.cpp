#include "sim/apps/choose/offers/rental.h"

#include <algorithm>
#include <cmath>
#include <limits>

#include "sim/base/numerics/arithmetic.h"

namespace stepcast {
namespace {

constexpr double kMinute = 60, kHour = 3600;

/// The startup time and the minimum billed time for rentals of up to `max_gpus` GPUs. The values
/// are assumptions, not measurements: a single machine starts from an image and is billed by the
/// minute, a cluster has to be checked before training, and a large cluster is reserved by the day.
struct RentalSize {
  std::int64_t max_gpus;
  Seconds start, least_billed;
};
constexpr RentalSize kRentalSizes[] = {
    {8, Seconds(10 * kMinute), Seconds(0)},
    {64, Seconds(30 * kMinute), Seconds(kHour)},
    {std::numeric_limits<std::int64_t>::max(), Seconds(kHour), Seconds(24 * kHour)}};

/// Returns the time to download all weights and upload the trained weights, rounded to minutes.
/// Assumes 16-bit weights and a 2 Gb/s connection.
Seconds time_to_load_and_save(const WorkloadFacts& facts) {
  constexpr double kBytesPerWeight = 2, kBytesPerSecond = 250e6;
  const double bytes =
      kBytesPerWeight * static_cast<double>(facts.parameters + facts.trainable_parameters);
  return Seconds(kMinute * std::round(bytes / kBytesPerSecond / kMinute));
}

}  // namespace

RunSettings as_rented(RunSettings run, const Offer& offer, const WorkloadFacts& facts,
                      std::int64_t gpus) {
  if (offer.rented_in > 1) gpus = divided_up(gpus, offer.rented_in) * offer.rented_in;
  if (offer.has_fixed_size) gpus = std::max(gpus, offer.max_gpus);
  const RentalSize& size = *std::ranges::lower_bound(kRentalSizes, gpus, {}, &RentalSize::max_gpus);
  if (!run.setup) run.setup = size.start + time_to_load_and_save(facts);
  if (!run.min_rental) run.min_rental = size.least_billed;
  return run;
}

std::int64_t billing_unit(const Offer& offer, const Topology& topology, std::int64_t gpus) {
  if (offer.ownership || offer.rented_in > 1 || offer.states_rented_in) return offer.rented_in;
  const std::int64_t node = topology.node.installed_gpus();
  const bool has_equal_nodes = topology.node_groups.empty() && topology.ranks_per_gpu == 1;
  std::int64_t unit = topology.price_facts.rented_in;
  if (unit <= 1) unit = has_equal_nodes && gpus > node ? node : 1;
  // An offer of 12 GPUs shows that they can be rented, although usually 16 would be billed.
  const bool exceeds_offer =
      gpus <= offer.max_gpus && divided_up(gpus, unit) * unit > offer.max_gpus;
  return exceeds_offer ? offer.max_gpus : unit;
}

}  // namespace stepcast

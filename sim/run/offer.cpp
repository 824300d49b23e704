#include "sim/run/offer.h"

#include <algorithm>
#include <cmath>

#include "sim/base/quantity_text.h"

namespace stepcast {
namespace {

constexpr double kHour = 3600;

/// Adds the offer's preemptions to `settings`. Each counts as a failure that costs a restart and
/// the wait for new GPUs. If the provider announces a preemption early enough to save a checkpoint,
/// no work is lost, and the preemption counts as a planned stop instead.
RunSettings with_interruptions(const Offer& offer, RunSettings settings, const RunStep& step) {
  const double rate = offer.interruptions_per_node_day;
  if (rate == 0) return settings;
  // The restart time is a divisor below, so it must not be zero.
  settings.restart = std::max(settings.restart, Seconds(1));
  const double with_wait = (settings.restart + offer.wait) / settings.restart;
  if (offer.notice >= std::max(settings.checkpoint_save, Seconds(1))) {
    const double stops = rate * step.nodes * std::max(step.gpus_per_node, 1.0) / 8;
    settings.planned_stops_per_day += stops * with_wait;
    return settings;
  }
  const double failures = settings.failures_per_node_day;
  settings.failures_per_node_day = failures + rate;
  // `restart` must be the mean over failures and preemptions. Only a preemption adds a wait for new
  // GPUs, so average the two restart times, weighted by how often each event occurs.
  settings.restart = settings.restart * ((failures + rate * with_wait) / (failures + rate));
  return settings;
}

/// Returns the hours that are billed for a run of `hours` hours.
double paid_hours(const Offer& offer, const RunSettings& settings, double hours) {
  const Seconds least = offer.ownership ? Seconds(0) : settings.min_rental.value_or(Seconds(0));
  const double paid = std::max({hours, offer.min_hours, least.value() / kHour});
  return offer.term == Term::kBlock ? std::ceil(paid / 24) * 24 : paid;
}

OwnedHour hour_of_own(const Offer& offer, const RunStep& step, DollarsPerJoule electricity,
                      double usage_effectiveness) {
  Ownership own = *offer.ownership;
  own.gpus_per_node = step.gpus_per_node;
  own.power_per_gpu = step.power * (offer.power_usage_effectiveness.value_or(usage_effectiveness) /
                                    usage_effectiveness / (step.nodes * step.gpus_per_node));
  own.electricity_price = offer.electricity_price.value_or(electricity);
  return owned_hour(own);
}

/// Adds the upfront, storage and egress charges to a bill that has only the hourly charges.
void add_other_prices(const Offer& offer, const RunData& data, Bill& bill) {
  constexpr double kMonth = 365 * 24 * kHour / 12, kGigabyte = 1e9;
  if (!bill.run.ends) return;  // A run that never finishes has no finite cost.
  const Dollars hours = bill.money;
  bill.upfront = offer.upfront_per_gpu * bill.gpus;
  bill.storage = offer.data_prices.stored_gb_month *
                 (data.stored / kGigabyte * bill.run.time.value() / kMonth);
  bill.egress = offer.data_prices.egress_gb * (data.egress / kGigabyte);
  bill.money = hours + bill.upfront + bill.storage + bill.egress;
  bill.due_at_start = bill.upfront + hours * offer.upfront_share;
}

}  // namespace

RunData run_data(const KeptData& kept, double checkpoint_bytes) {
  return {.stored = checkpoint_bytes * static_cast<double>(kept.checkpoints) +
                    static_cast<double>(kept.data.value()),
          .egress = kept.egress ? static_cast<double>(kept.egress->value()) : checkpoint_bytes};
}

Bill bill_of(const Offer& offer, const RunSettings& settings, const RunStep& step,
             DollarsPerJoule electricity, double usage_effectiveness, const RunData& data) {
  Bill bill;
  bill.run = whole_run(with_interruptions(offer, settings, step), step);
  bill.gpus = (step.nodes + static_cast<double>(settings.spare_nodes)) * step.gpus_per_node;
  if (const auto unit = static_cast<double>(offer.rented_in); unit > 1)
    bill.gpus = std::ceil(std::round(bill.gpus) / unit) * unit;
  if (offer.has_fixed_size) bill.gpus = std::max(bill.gpus, static_cast<double>(offer.max_gpus));
  bill.price = offer.price;
  const double in_use = offer.share_in_use.value_or(1);
  if (offer.ownership) {
    bill.owned = hour_of_own(offer, step, electricity, usage_effectiveness);
    bill.price = (bill.owned->capital + bill.owned->operation) / in_use + bill.owned->energy;
  }
  bill.paid_hours = paid_hours(offer, settings, bill.run.time.value() / kHour);
  bill.money = Dollars(bill.price.value() * bill.gpus * bill.paid_hours);
  add_other_prices(offer, data, bill);
  bill.spent = bill.money;
  if (offer.ownership && bill.run.ends)
    bill.spent += offer.ownership->capital * (bill.gpus / step.gpus_per_node) -
                  Dollars(bill.owned->capital.value() / in_use * bill.gpus * bill.paid_hours);
  return bill;
}

std::string refusal(const Offer& offer, const Bill& bill) {
  if (!bill.run.ends) return "never done: it stops more often than it gets to a checkpoint";
  if (offer.max_gpus > 0 && bill.gpus > static_cast<double>(offer.max_gpus))
    return "has " + std::to_string(offer.max_gpus) + " GPUs at most";
  const double hours = bill.run.time.value() / kHour;
  if (offer.max_hours > 0 && hours > offer.max_hours)
    return "ends after " + number_text(offer.max_hours / 24, 3) + " days, and the run takes " +
           number_text(hours / 24, 3);
  return "";
}

}  // namespace stepcast

// GPU price offers, and the cost of a training run under an offer. Every offer has a date and a
// source. tools/manual/scenario.md lists the fields.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/json_fields.h"
#include "sim/base/text/date.h"
#include "sim/run/run_settings.h"
#include "sim/run/whole_run.h"

namespace stepcast {

enum class Term : std::uint8_t {
  kOnDemand,  ///< paid by the hour
  kSpot,      ///< paid by the hour, and preemptible
  kReserved,  ///< at least min_hours are paid, used or not
  kBlock,     ///< whole days, paid ahead
  kOwned,     ///< GPUs are purchased
};
constexpr std::string_view name_of(Term term) {
  constexpr std::string_view kNames[] = {"on_demand", "spot", "reserved", "block", "owned"};
  return kNames[static_cast<std::size_t>(term)];
}

/// A provider's storage and egress prices. G is 10^9, and a month is a twelfth of 365 days.
struct DataPrices {
  Dollars stored_gb_month;
  Dollars egress_gb;  ///< per GB that leaves the data center
};

/// The bytes of a training run that are billed for storage and for egress.
struct RunData {
  double stored = 0;  ///< kept in storage throughout training
  double egress = 0;
};

/// Returns the data of a run that keeps `kept`, and whose checkpoints have `checkpoint_bytes`.
RunData run_data(const KeptData& kept, double checkpoint_bytes);

struct Offer {
  std::string
      file;      ///< the user's file or flag that defines the offer; empty for a topology's price
  int line = 0;  ///< the offer's line number in `file`; 0 if unknown
  std::string name;
  std::string topology;  ///< a shipped name, or a path relative to the working directory
  std::string provider, region, instance;
  Term term{};
  DollarsPerHour price;  ///< per GPU; for owned GPUs it is derived from `ownership`
  DollarsPerHour market_low{}, market_high{};  ///< the range of other providers; 0 for a firm price
  std::optional<Ownership> ownership{};
  /// The utilization of owned GPUs, as a fraction of all hours. Without it, they are priced in
  /// constant use.
  std::optional<double> share_in_use{};
  double min_hours = 0;      ///< the minimum hours that are billed, even if unused
  Dollars upfront_per_gpu;   ///< one-time payment in addition to the hourly price
  double upfront_share = 0;  ///< fraction of the hourly charges that is prepaid
  DataPrices data_prices{};
  double max_hours = 0;         ///< 0: unlimited
  std::int64_t max_gpus = 0;    ///< 0: unlimited
  bool has_fixed_size = false;  ///< All of `max_gpus` are paid, whether used or not.
  std::int64_t rented_in = 1;   ///< GPUs are billed in multiples of this.
  std::string network;  ///< as the provider states it, such as "8x400G InfiniBand"; may be empty
  double interruptions_per_node_day = 0;  ///< per node of 8 GPUs
  Seconds notice;                         ///< warning time before a preemption
  Seconds wait;                           ///< time after a preemption until GPUs are available
  /// Electricity price for owned GPUs; overrides that of the topology.
  std::optional<DollarsPerJoule> electricity_price{};
  std::optional<double> power_usage_effectiveness{};
  std::chrono::year_month_day valid_on{};
  std::string source;

  bool has_price() const { return ownership || price > DollarsPerHour{}; }
};

/// Reads GPU price offers from JSON: a single offer, or {"offers": [...]}.
std::vector<Offer> read_offers(const JsonValue& root, Problems& problems);
Offer read_offer(const JsonValue& value, Problems& problems);

/// Reads the terms of a rental, a scenario's "prices.terms": the fields of an offer without its
/// names, cluster, hourly price, date and source.
Offer read_rental_terms(const JsonValue& value, Problems& problems);
/// Returns the terms of a rented `offer` as one line of JSON that read_rental_terms() reads.
std::string rental_terms_json(const Offer& offer);

std::string to_text(std::chrono::year_month_day date);

struct Bill {
  WholeRun run;  ///< the training run, including the offer's preemptions
  double paid_hours = 0;
  DollarsPerHour price;  ///< per GPU and paid hour
  Dollars upfront;       ///< from offer.upfront_per_gpu
  Dollars storage, egress;
  Dollars money;  ///< the total cost
  /// The total cost with the full purchase price of owned GPUs, instead of this run's share of it.
  Dollars spent;
  Dollars due_at_start;  ///< the part of the total that is paid before the first hour
  /// The cost breakdown of owned GPUs; `capital` and `operation` assume full utilization.
  std::optional<OwnedHour> owned{};
  double gpus = 0;  ///< billed GPUs, including spares

  /// Returns whether the paid hours are clearly more than the run takes.
  bool pays_idle_hours() const { return run.time.value() < 0.99 * 3600 * paid_hours; }
};

/// Returns the cost of a training run under the GPU price offer `offer`. `step` must have no prices
/// set. The power in `step` is facility power at a PUE of `usage_effectiveness`, and `electricity`
/// is the price per joule.
Bill bill_of(const Offer& offer, const RunSettings& settings, const RunStep& step,
             DollarsPerJoule electricity, double usage_effectiveness, const RunData& data = {});

/// Returns why a provider's GPU price offer cannot serve the training run in `bill`, such as "has
/// 64 GPUs at most", or "" if it can. The run may exceed the offer's limit on GPUs or hours, or be
/// interrupted too often to finish.
std::string refusal(const Offer& offer, const Bill& bill);

}  // namespace stepcast

#include "sim/topology/prices.h"

#include <algorithm>

#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/date.h"
#include "sim/topology/parts/catalog.h"
#include "sim/topology/switchgear.h"

namespace stepcast {
namespace {

void read_price_range(Fields& fields, DollarsPerHour rent, PriceFacts& facts) {
  facts.low = fields.quantity<DollarsPerHour>("price_low", DollarsPerHour{});
  facts.high = fields.quantity<DollarsPerHour>("price_high", DollarsPerHour{});
  const bool has_low = fields.has("price_low");
  if (has_low != fields.has("price_high"))
    fields.reject(has_low ? "price_low" : "price_high",
                  "is half of a range; give both price_low and price_high, or neither");
  else if (has_low && fields.problems().empty() && (rent < facts.low || rent > facts.high))
    fields.reject(rent < facts.low ? "price_low" : "price_high",
                  printed("gives the range %g to %g USD/h, which must contain price_per_gpu_hour "
                          "= %g USD/h; correct or remove the range",
                          facts.low.value(), facts.high.value(), rent.value()));
}

/// Reads the field "server", which names a catalog server, and uses that server's price to fill in
/// the purchase prices that the topology omits.
void read_server(Fields& fields, Topology& topology) {
  PriceFacts& facts = topology.price_facts;
  const NetworkPart* const server =
      read_part_name(fields, "server", topology.hardware, PartType::kServer);
  if (server == nullptr) return;
  facts.server = server->name;
  if (facts.node_purchase > Dollars(0)) return;
  const bool is_stated = facts.server_purchase > Dollars(0);
  if (!is_stated) facts.server_purchase = server->price;
  const Dollars share = usual_network_share(topology.node);
  facts.node_purchase = facts.server_purchase + share;
  if (!facts.purchase_source.empty()) return;
  const std::string origin = is_stated || server->origin == PriceOrigin::kQuoted ? "your quote"
                             : server->origin == PriceOrigin::kAssumed
                                 ? "assumed"
                                 : "public price on " + server->price_valid_on;
  facts.purchase_source =
      to_text(facts.server_purchase) + " for " + server->name + " (" + origin + ")" +
      (share > Dollars(0)
           ? " and " + to_text(share) + " for its share of a large cluster's network (assumed)"
           : "");
}

}  // namespace

std::string read_one_line(Fields& fields, std::string_view key) {
  std::string text = fields.text(key, "");
  if (has_control_characters(text)) fields.reject(key, "must be one line of text");
  return text;
}

std::string read_price_date(Fields& fields) {
  std::string date = fields.text("price_valid_on", "");
  if (!date.empty() && !parse_date(date))
    fields.reject("price_valid_on", "= \"" + date + R"(" must be a date such as "2026-06-01")");
  return date;
}

void read_price_facts(Fields& fields, Topology& topology) {
  PriceFacts& facts = topology.price_facts;
  read_price_range(fields, topology.price_per_gpu_hour, facts);
  facts.server_purchase = fields.quantity<Dollars>("server_purchase_price", Dollars{});
  facts.valid_on = read_price_date(fields);
  facts.source = read_one_line(fields, "price_source");
  // The topology format specifies that a price_source with this prefix marks the rental price as an
  // assumption.
  constexpr std::string_view kAssumedMark = "assumed";
  facts.is_rent_assumed = facts.source.starts_with(kAssumedMark);
  facts.node_purchase = fields.quantity<Dollars>("node_purchase_price", Dollars{});
  facts.purchase_source = read_one_line(fields, "node_purchase_source");
  read_server(fields, topology);
  const std::int64_t most = fields.integer("rented_up_to", {.min = 0, .max = 10'000'000}, 0);
  if (fields.has("rented_up_to")) facts.rented_up_to = most;
  facts.rented_in = fields.integer("rented_in", {.min = 1, .max = 1024}, 1);
}

Dollars usual_network_share(const Node& node) {
  constexpr Dollars kPerNic{3800};
  constexpr BytesPerSec kPricedNic{50e9};
  return kPerNic * (static_cast<double>(node.installed_nics()) * (node.nic_bandwidth / kPricedNic));
}

std::optional<NetworkPart> server_of(const Topology& topology) {
  const PriceFacts& facts = topology.price_facts;
  const Dollars price = server_price(topology);
  if (price == Dollars(0) || !topology.node_groups.empty()) return std::nullopt;
  const NetworkPart* const named = find_part(topology.hardware, facts.server);
  if (named != nullptr && named->price == price) return *named;
  NetworkPart part =
      named != nullptr ? *named
                       : NetworkPart{.name = "server",
                                     .type = PartType::kServer,
                                     .description = std::to_string(topology.node.installed_gpus()) +
                                                    " x " + topology.device.name};
  set_quote(part, price);
  if (facts.server_purchase == Dollars(0)) {
    part.origin = PriceOrigin::kAssumed;
    part.price_source = "node_purchase_price less the usual share of the network";
  }
  return part;
}

DollarsPerHour mean_rent(const Topology& topology, std::int64_t num_gpus) {
  DollarsPerHour sum;
  std::int64_t gpus = 0;
  for (const NodeGroup& group : topology.groups_for(num_gpus)) {
    if (!group.price_per_gpu_hour) return topology.price_per_gpu_hour;
    const std::int64_t here = std::min(num_gpus - gpus, group.num_nodes * group.node.gpus);
    sum += *group.price_per_gpu_hour * static_cast<double>(here);
    gpus += here;
  }
  return gpus > 0 ? sum / static_cast<double>(gpus) : topology.price_per_gpu_hour;
}

std::string rent_summary(const Topology& topology) {
  const PriceFacts& facts = topology.price_facts;
  std::string text = printed("%.2f USD per GPU hour", topology.price_per_gpu_hour.value());
  if (facts.is_rent_assumed) text += " assumed";
  if (!facts.valid_on.empty()) text += " on " + facts.valid_on;
  if (facts.high > DollarsPerHour{})
    text += printed(", market %.2f to %.2f", facts.low.value(), facts.high.value());
  return text;
}

}  // namespace stepcast

#include "sim/offers/fabric_text.h"

#include <algorithm>

#include "sim/base/csv/csv_line.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/offers/decision_text.h"
#include "sim/offers/run_pricing.h"
#include "sim/predict/result/network_notes.h"
#include "sim/report/facts_report.h"

namespace stepcast {
namespace {

std::string signed_percent(double ratio) { return printed("%+.1f %%", 100 * (ratio - 1)); }

/// Returns "A" to "Z", then "A2" and so on.
std::string plan_letter(std::size_t index) {
  constexpr std::size_t kLetters = 26;
  return static_cast<char>('A' + index % kLetters) +
         (index < kLetters ? "" : std::to_string(index / kLetters + 1));
}

/// Appends the fabric's plan to `plans` if it is new.
std::vector<std::string> fabric_row(const FabricComparison& comparison, const PricedFabric& fabric,
                                    std::vector<std::string>& plans) {
  const FabricCandidate& candidate = fabric.candidate;
  if (!candidate.report) return {candidate.label, candidate.refused};
  const std::string plan = to_text(candidate.plan);
  const auto index = static_cast<std::size_t>(std::ranges::find(plans, plan) - plans.begin());
  if (index == plans.size()) plans.push_back(plan);
  const auto& cheapest = comparison.cheapest_tokens;
  return {
      candidate.label,
      to_text(candidate.report->expected_step_time),
      signed_percent(fabric.relative_time),
      with_thousands(static_cast<double>(fabric.gear.switches)),
      with_thousands(static_cast<double>(fabric.gear.transceivers)),
      money_text(fabric.network_price),
      fabric.owned_cost > Dollars(0) ? money_text(fabric.owned_cost) : "-",
      cheapest ? signed_percent(fabric.owned_cost / comparison.fabrics[*cheapest].owned_cost) : "-",
      plan_letter(index)};
}

std::vector<std::string> fabric_verdicts(const FabricComparison& comparison) {
  const PricedFabric &chosen = comparison.fabrics[comparison.chosen],
                     &fastest = comparison.fabrics[comparison.fastest];
  std::string choice =
      printed("The cheapest network within %.3g %% of the fastest: ", 100 * comparison.within) +
      chosen.candidate.name + ", for " + money_text(chosen.network_price) + ". ";
  if (comparison.chosen == comparison.fastest)
    choice += "It is also the fastest.";
  else
    choice += printed("It takes %.1f %% longer than ", 100 * (chosen.relative_time - 1)) +
              fastest.candidate.name + ", which costs " + money_text(fastest.network_price) + ".";
  if (!comparison.cheapest_tokens)
    return {choice, "For the owned cost per token, give the topology a server_purchase_price."};
  if (*comparison.cheapest_tokens == comparison.chosen)
    return {choice, "It also has the lowest owned cost per token."};
  const PricedFabric& cheapest = comparison.fabrics[*comparison.cheapest_tokens];
  return {choice, "The lowest owned cost per token: " + cheapest.candidate.name +
                      printed(", %.1f %% less than with that network.",
                              100 * (1 - cheapest.owned_cost / chosen.owned_cost))};
}

std::vector<std::string> fabric_notes(const FabricComparison& comparison) {
  const auto any = [&](auto has) {
    return std::ranges::any_of(comparison.fabrics, [&](const PricedFabric& fabric) {
      return fabric.candidate.report && has(fabric);
    });
  };
  std::vector<std::string> notes;
  if (comparison.cheapest_tokens)
    notes.push_back("The owned cost covers the network, " +
                    money_text(comparison.fabrics[comparison.chosen].server_price) +
                    printed(" of servers and electricity, over %g years at %g %% interest with %g "
                            "%% resale and %g %% a year for operation.",
                            kUsualOwnership.years, 100 * kUsualOwnership.interest,
                            100 * kUsualOwnership.resale, 100 * kUsualOwnership.operation) +
                    " NICs and NVLink count as part of the servers.");
  if (any([](const PricedFabric& fabric) {
        return fabric.gear.is_purchase_assumed && fabric.gear.price == DollarsPerHour{};
      }))
    notes.emplace_back(
        "Network prices are assumed, and equal for Ethernet and InfiniBand. Put your quotes in the "
        "topology's network_hardware: switch_price, transceiver_price and cable_price.");
  if (any([](const PricedFabric& fabric) {
        return assumes_lossless_ethernet(fabric.candidate.topology);
      }))
    notes.push_back(std::string("For Ethernet, the prediction ") + kLosslessNote + ".");
  return notes;
}

void write_fabric(JsonWriter& json, const PricedFabric& fabric) {
  const FabricCandidate& candidate = fabric.candidate;
  json.begin_object();
  json.member("name", candidate.name);
  if (!candidate.report) {
    json.member("refused", candidate.refused);
    return json.end_object();
  }
  json.member("step_time_s", candidate.report->step_time.value());
  json.member("expected_step_time_s", candidate.report->expected_step_time.value());
  json.member("relative_to_fastest", fabric.relative_time);
  json.member("switches", fabric.gear.switches);
  json.member("transceivers", fabric.gear.transceivers);
  json.member("network_price_usd", fabric.network_price.value());
  if (fabric.owned_cost > Dollars(0)) {
    json.member("server_price_usd", fabric.server_price.value());
    json.member("owned_cost_per_trillion_tokens_usd", fabric.owned_cost.value());
  }
  json.key("plan");
  write_plan(json, candidate.plan);
  json.end_object();
}

}  // namespace

std::string fabrics_title(const FabricComparison& comparison) {
  const FabricCandidate& chosen = comparison.fabrics[comparison.chosen].candidate;
  return "Networks for " + chosen.report->facts->model + " on " +
         devices_text(chosen.topology, chosen.num_gpus) + ", by " + comparison.heading;
}

std::size_t fabric_colour(const FabricComparison& comparison, std::size_t index) {
  if (index == comparison.chosen) return kChosenFabricColour;
  const PricedFabric& fabric = comparison.fabrics[index];
  return fabric.candidate.report && fabric.relative_time <= 1 + comparison.within
             ? kNearFabricColour
             : kSlowFabricColour;
}

void add_fabrics(Document& document, const FabricComparison& comparison) {
  const bool is_page = document.shows(Detail::kPage);
  Table table{.columns = {text_column(is_page ? "network" : "  network"), "step", "longer",
                          "switches", "optics", "price", "owned/1T tokens", "more", "plan"},
              .indent = 0};
  std::vector<std::string> plans;
  for (std::size_t i = 0; i < comparison.fabrics.size(); ++i) {
    Table::Row& row = table.add(fabric_row(comparison, comparison.fabrics[i], plans));
    // The page's chart numbers its dots.
    row.cells.front().insert(0, is_page                  ? std::to_string(i + 1) + ". "
                                : i == comparison.chosen ? "* "
                                                         : "  ");
    row.colour = fabric_colour(comparison, i);
  }
  for (std::size_t i = 0; i < plans.size(); ++i) plans[i].insert(0, plan_letter(i) + ": ");
  const auto add_list = [&](std::vector<std::string> items) {
    if (!items.empty()) document.gap();
    document.list(std::move(items));
  };
  if (is_page) add_list(fabric_verdicts(comparison));
  document.gap();
  document.figure("networks");
  document.table(std::move(table));
  if (!is_page) add_list(fabric_verdicts(comparison));
  add_list(plans);
  add_list(fabric_notes(comparison));
}

Document fabrics_document(const FabricComparison& comparison, Detail detail) {
  Document document(detail);
  document.title(fabrics_title(comparison));
  add_fabrics(document, comparison);
  return document;
}

std::string fabric_csv(const FabricComparison& comparison) {
  std::string text =
      csv_line({"network", "chosen", "expected_step_time_s", "switches", "transceivers",
                "network_price_usd", "owned_cost_per_trillion_tokens_usd", "plan", "refused"});
  for (const PricedFabric& fabric : comparison.fabrics) {
    const FabricCandidate& candidate = fabric.candidate;
    const bool is_chosen = &fabric == &comparison.fabrics[comparison.chosen];
    if (candidate.report)
      text +=
          csv_line({candidate.name, is_chosen ? "true" : "false",
                    number_text(candidate.report->expected_step_time.value(), 9),
                    std::to_string(fabric.gear.switches), std::to_string(fabric.gear.transceivers),
                    number_text(fabric.network_price.value(), 9),
                    fabric.owned_cost > Dollars(0) ? number_text(fabric.owned_cost.value(), 9) : "",
                    to_text(candidate.plan), ""});
    else
      text += csv_line({candidate.name, "false", "", "", "", "", "", "", candidate.refused});
  }
  return text;
}

void write_fabrics(JsonWriter& json, const FabricComparison& comparison) {
  json.key("networks");
  json.begin_object();
  json.member("within", comparison.within);
  json.member("fastest", comparison.fastest);
  json.member("chosen", comparison.chosen);
  if (comparison.cheapest_tokens) json.member("lowest_owned_cost", *comparison.cheapest_tokens);
  json.key("notes");
  json.begin_array();
  for (const std::string& note : fabric_notes(comparison)) json.value(note);
  json.end_array();
  json.key("candidates");
  json.begin_array();
  for (const PricedFabric& fabric : comparison.fabrics) write_fabric(json, fabric);
  json.end_array();
  json.end_object();
}

std::string fabric_json(const FabricComparison& comparison,
                        const std::vector<std::string>& warnings) {
  JsonWriter json;
  json.begin_object();
  json.member("schema", "stepcast.networks/1");
  write_warnings(json, warnings);
  write_fabrics(json, comparison);
  json.end_object();
  return json.text();
}

}  // namespace stepcast

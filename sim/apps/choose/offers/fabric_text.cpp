#include "sim/apps/choose/offers/fabric_text.h"

#include <algorithm>
#include <map>
#include <set>

#include "sim/apps/choose/offers/decision_text.h"
#include "sim/apps/choose/offers/run_pricing.h"
#include "sim/base/csv/csv_line.h"
#include "sim/base/json_list.h"
#include "sim/base/messages/audience.h"
#include "sim/base/messages/message_json.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/english_list.h"
#include "sim/base/text/shown_unit.h"
#include "sim/predict/result/network_notes.h"
#include "sim/report/answer_parts.h"
#include "sim/report/facts_report.h"
#include "sim/topology/device_labels.h"
#include "sim/topology/faults.h"
#include "sim/topology/network_kinds.h"
#include "sim/topology/parts/catalog.h"

namespace stepcast {
namespace {

bool has_failed_uplinks(const FabricComparison& comparison) {
  return std::ranges::any_of(comparison.fabrics, [](const PricedFabric& fabric) {
    return fabric.candidate.failed_uplink.has_value();
  });
}

bool has_lossless_row(const FabricComparison& comparison) {
  return std::ranges::any_of(comparison.ranking, [&](std::size_t index) {
    return assumes_lossless_ethernet(comparison.fabrics[index].candidate.topology);
  });
}

bool has_equal_steps(const FabricComparison& comparison) {
  constexpr double kEqual = 1.002;
  return comparison.ranking.size() > 1 &&
         std::ranges::all_of(comparison.ranking, [&](std::size_t index) {
           return comparison.fabrics[index].relative_time < kEqual;
         });
}

/// Returns the number of GPUs that stay idle on the nodes that the job occupies.
std::int64_t unused_gpus(const FabricCandidate& candidate) {
  const Topology& topology = candidate.topology;
  if (!topology.node_groups.empty()) return 0;
  return candidate.report->num_nodes * topology.node.installed_gpus() - candidate.num_gpus;
}

std::vector<std::string> notes_of_row(const PricedFabric& fabric) {
  std::vector<std::string> notes = note_texts(fabric.candidate.notes);
  if (const std::int64_t unused = unused_gpus(fabric.candidate);
      unused > 0 && fabric.owned_cost > Dollars(0))
    notes.push_back("whole nodes are paid for, with " + counted(unused, "idle GPU"));
  return notes;
}

/// A group of notes that all apply to the same table rows.
struct RowTexts {
  std::string rows;  ///< the rows' label, such as "Rows 1 and 3"
  std::vector<std::string> texts;
};

/// Collects the notes that `texts_of` returns for each table row, removes duplicates, and groups
/// the notes by the rows to which they apply. The groups are in row order.
template <typename TextsOf>
std::vector<RowTexts> grouped_by_rows(const FabricComparison& comparison, TextsOf texts_of) {
  std::vector<std::string> texts;
  std::map<std::string, std::vector<std::string>> rows_with;
  for (const std::size_t index : comparison.ranking)
    for (const std::string& text : texts_of(comparison.fabrics[index])) {
      if (!rows_with.contains(text)) texts.push_back(text);
      rows_with[text].push_back(std::to_string(fabric_row(comparison, index)));
    }
  std::vector<RowTexts> groups;
  for (const std::string& text : texts) {
    const std::vector<std::string>& numbers = rows_with.at(text);
    const std::string rows = (numbers.size() == 1 ? "Row " : "Rows ") + joined_with_and(numbers);
    const auto group = std::ranges::find(groups, rows, &RowTexts::rows);
    (group == groups.end() ? groups.emplace_back(RowTexts{rows, {}}) : *group)
        .texts.push_back(text);
  }
  return groups;
}

/// Joins `sentences` into a paragraph. Unless the output is verbose, keeps only the first `most`
/// sentences so that it fits on one screen, and states how many were omitted.
std::string paragraph_of(const Document& document, const std::vector<std::string>& sentences,
                         std::size_t most) {
  if (document.shows(Detail::kVerbose)) most = sentences.size();
  std::string text;
  for (std::size_t i = 0; i < std::min(most, sentences.size()); ++i)
    text += (i == 0 ? "" : " ") + sentences[i];
  if (sentences.size() <= most) return text;
  return text + or_for_form(" --verbose has " + std::to_string(sentences.size() - most) + " more.");
}

void add_row_notes(Document& document, const FabricComparison& comparison) {
  std::vector<std::string> warnings, notes;
  for (const RowTexts& group : grouped_by_rows(
           comparison, [](const PricedFabric& fabric) { return note_texts(fabric.gear.warnings); }))
    for (const std::string& text : group.texts)
      warnings.push_back(group.rows + kCannotBeBuilt + text);
  for (const RowTexts& group : grouped_by_rows(comparison, [](const PricedFabric& fabric) {
         return note_texts(fabric.notes_on_parts);
       }))
    for (const std::string& text : group.texts) notes.push_back(group.rows + ": " + text);
  for (const RowTexts& group : grouped_by_rows(comparison, notes_of_row)) {
    std::string clauses;
    for (const std::string& text : group.texts) clauses += (clauses.empty() ? "" : "; ") + text;
    notes.push_back(group.rows + ": " + clauses + ".");
  }
  document.paragraph(paragraph_of(document, warnings, 1));
  document.paragraph(paragraph_of(document, notes, 3));
}

std::string fabric_remarks(const FabricComparison& comparison, const PricedFabric& fabric) {
  std::string text = comparison.is_too_slow(fabric) ? "too slow" : "";
  const auto add = [&](const std::string& remark) { text += (text.empty() ? "" : "; ") + remark; };
  if (!fabric.gear.warnings.empty()) add("not buildable");
  for (const std::string& fault : fault_texts(fabric.candidate.topology)) add(fault);
  return text;
}

/// Returns whether the table needs a column of server prices. It does if the rows have different
/// GPU models and all server prices are known.
bool shows_servers(const FabricComparison& comparison) {
  return comparison.has_different_gpus && comparison.cheapest_tokens;
}

/// Formats the GPUs of the comparison, such as "1,024 x H100", or "1,024 GPUs" if the rows have
/// different GPU models.
std::string compared_gpus_text(const FabricComparison& comparison) {
  const FabricCandidate& chosen = comparison.fabrics[comparison.chosen].candidate;
  return comparison.has_different_gpus
             ? with_thousands(static_cast<double>(chosen.num_gpus)) + " GPUs"
             : gpus_label(chosen.topology, chosen.num_gpus);
}

/// Lists what the cost of ownership covers: "the network, 16 M USD of servers and their
/// electricity".
std::string owned_parts_text(const FabricComparison& comparison) {
  const Dollars price = comparison.fabrics[comparison.chosen].server_price;
  return "the network, " + (shows_servers(comparison) ? "the" : money_text(price) + " of") +
         " servers and their electricity";
}

Table fabric_table(const FabricComparison& comparison) {
  // The number of leading table rows that get a high priority. If the output exceeds one screen,
  // the optional notes are dropped before these rows.
  constexpr std::size_t kRowsBeforeNotes = 5;
  const PricedFabric& chosen = comparison.fabrics[comparison.chosen];
  const ShownUnit step = unit_of_step(chosen.candidate.report->expected_step_time);
  Table table{.columns = {"row", text_column("network"), "step", "price"}, .wraps = true};
  if (shows_servers(comparison))
    table.columns = {"row", text_column("cluster"), "step", "network", "servers"};
  if (comparison.cheapest_tokens)
    table.columns.insert(table.columns.end(),
                         {"USD/1 T " + chosen.candidate.report->facts->unit, "vs row 1"});
  if (has_failed_uplinks(comparison)) table.columns.emplace_back("failed uplink");
  table.columns.push_back(text_column("remarks"));
  for (const std::size_t index : comparison.ranking) {
    const PricedFabric& fabric = comparison.fabrics[index];
    const FabricCandidate& candidate = fabric.candidate;
    Table::Row& row = table.add_choice(
        table.rows.size() + 1, &fabric == &chosen,
        {candidate.label, step.text(candidate.report->expected_step_time.value(), kFabricDigits),
         money_text(fabric.network_price)});
    if (shows_servers(comparison)) row.cells.push_back(money_text(fabric.server_price));
    if (comparison.cheapest_tokens)
      row.cells.insert(row.cells.end(),
                       {owned_cost_text(fabric),
                        signed_percent(shown_excess(fabric.owned_cost, chosen.owned_cost))});
    if (has_failed_uplinks(comparison))
      row.cells.push_back(candidate.failed_uplink ? signed_percent(*candidate.failed_uplink - 1)
                                                  : "-");
    row.cells.push_back(fabric_remarks(comparison, fabric));
    row.colour = fabric_colour(comparison, index);
    if (&fabric != &chosen && index != comparison.fastest)
      row.need = table.rows.size() <= kRowsBeforeNotes ? Need::kHigh : Need::kMedium;
  }
  for (const PricedFabric& fabric : comparison.fabrics)
    if (!fabric.candidate.report)
      table.add({"-", fabric.candidate.label, fabric.candidate.refused}).need = Need::kMedium;
  if (std::ranges::all_of(table.rows,
                          [](const Table::Row& row) { return row.cells.back().empty(); })) {
    table.columns.pop_back();
    for (Table::Row& row : table.rows) row.cells.pop_back();
  }
  return table;
}

/// Returns a table with each network's switch and transceiver counts and its parallelism plan.
Table fabric_parts_table(const FabricComparison& comparison) {
  Table table{.columns = {"row", text_column("settings"), "longer", "switches", "optics"},
              .notes_title = "plan"};
  for (const std::size_t index : comparison.ranking) {
    const PricedFabric& fabric = comparison.fabrics[index];
    table
        .add({std::to_string(table.rows.size() + 1),
              fabric.candidate.name.starts_with('{') ? fabric.candidate.label
                                                     : fabric.candidate.name,
              signed_percent(fabric.relative_time - 1),
              with_thousands(static_cast<double>(fabric.gear.switches)),
              with_thousands(static_cast<double>(fabric.gear.transceivers))})
        .notes = {shown_fields(to_text(fabric.candidate.plan))};
  }
  return table;
}

std::string fabric_verdict(const FabricComparison& comparison) {
  const PricedFabric& chosen = comparison.fabrics[comparison.chosen];
  const std::string within =
      comparison.limits_time ? printed(" within %.3g %% of the fastest", 100 * comparison.within)
                             : "";
  const Dollars price =
      chosen.network_price + (shows_servers(comparison) ? chosen.server_price : Dollars(0));
  const bool skips_unbuildable =
      chosen.gear.warnings.empty() &&
      std::ranges::any_of(comparison.fabrics,
                          [](const PricedFabric& other) { return !other.gear.warnings.empty(); });
  return "Choose " + chosen.candidate.label + ", for " + money_text(price) +
         (shows_servers(comparison) ? " with servers: " : " without servers: ") +
         expected_step_text(*chosen.candidate.report) +
         (comparison.cheapest_tokens ? ". It has the lowest owned cost per token"
                                     : ". It is the cheapest") +
         within + (skips_unbuildable ? " of the rows that can be built." : ".");
}

/// Returns a sentence that states where the hardware prices come from, such as "Prices are public
/// for switches, assumed for optics and cables." Returns an empty string if the user supplied all
/// prices.
std::string price_origins_text(const FabricComparison& comparison) {
  std::set<std::pair<PriceOrigin, PartType>> origins;
  for (const PricedFabric& fabric : comparison.fabrics)
    origins.insert(fabric.price_origins.begin(), fabric.price_origins.end());
  const auto is_quoted = [](const auto& entry) { return entry.first == PriceOrigin::kQuoted; };
  if (std::ranges::all_of(origins, is_quoted)) return "";
  constexpr std::pair<PartType, const char*> kTypes[] = {{PartType::kSwitch, "switches"},
                                                         {PartType::kTransceiver, "optics"},
                                                         {PartType::kCable, "cables"}};
  std::vector<std::pair<std::string, std::vector<std::string>>> types_by_origins;
  for (const auto& [type, plural] : kTypes) {
    std::string words;
    for (const auto origin : {PriceOrigin::kQuoted, PriceOrigin::kPublic, PriceOrigin::kAssumed})
      if (origins.contains({origin, type}))
        words += (words.empty() ? "" : " or ") + std::string(name_of(origin));
    if (words.empty()) continue;
    if (types_by_origins.empty() || types_by_origins.back().first != words)
      types_by_origins.push_back({words, {}});
    types_by_origins.back().second.emplace_back(plural);
  }
  std::string text;
  for (const auto& [words, types] : types_by_origins)
    text += (text.empty() ? "Prices are " : ", ") + words + " for " + joined_with_and(types);
  return text + ".";
}

std::vector<std::string> fabric_notes(const FabricComparison& comparison) {
  std::vector<std::string> notes;
  if (comparison.cheapest_tokens)
    notes.push_back("The owned cost covers " + owned_parts_text(comparison) +
                    printed(", over %g years at %g %% interest with %g "
                            "%% resale and %g %% a year for operation.",
                            kUsualOwnership.years, 100 * kUsualOwnership.interest,
                            100 * kUsualOwnership.resale, 100 * kUsualOwnership.operation) +
                    " NICs and NVLink count as part of the servers.");
  if (const std::string origins = price_origins_text(comparison); !origins.empty())
    notes.push_back(origins + " stepcast list parts shows their sources. Put your quotes " +
                    or_for_form("in the topology's network_hardware.",
                                "under “Other designs and part prices”."));
  if (has_lossless_row(comparison))
    notes.push_back(std::string("For Ethernet, the prediction ") + kLosslessNote + ".");
  return notes;
}

void write_fabric(JsonWriter& json, const FabricComparison& comparison, std::size_t index) {
  const PricedFabric& fabric = comparison.fabrics[index];
  const FabricCandidate& candidate = fabric.candidate;
  json.begin_object();
  json.member("name", candidate.name);
  json.member("label", candidate.label);
  if (!candidate.report) {
    json.member("refused", candidate.refused);
    return json.end_object();
  }
  json.member("row", fabric_row(comparison, index));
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
  if (candidate.failed_uplink) json.member("failed_uplink_slowdown", *candidate.failed_uplink);
  write_list(json, "warnings", note_texts(fabric.gear.warnings));
  write_coded_notes(json, "coded_notes", fabric.gear.warnings);
  std::vector<std::string> sentences = notes_of_row(fabric);
  for (std::string& sentence : sentences) sentence += '.';
  for (const Note& note : fabric.notes_on_parts) sentences.push_back(note.text);
  write_list(json, "notes", sentences);
  write_list(json, "changes", candidate.changes);
  json.key("plan");
  write_plan(json, candidate.plan);
  json.end_object();
}

}  // namespace

std::string owned_cost_text(const PricedFabric& fabric) {
  return with_thousands(as_shown(fabric.owned_cost.value(), kFabricDigits));
}

double shown_excess(Dollars value, Dollars base) {
  return as_shown(value.value(), kFabricDigits) / as_shown(base.value(), kFabricDigits) - 1;
}

std::string signed_percent(double fraction) { return printed("%+.1f %%", 100 * fraction); }

std::string fabrics_title(const FabricComparison& comparison) {
  const FabricCandidate& chosen = comparison.fabrics[comparison.chosen].candidate;
  return "Networks for " + chosen.report->facts->model + " on " + compared_gpus_text(comparison) +
         ", by " + comparison.heading;
}

std::size_t fabric_row(const FabricComparison& comparison, std::size_t index) {
  return static_cast<std::size_t>(std::ranges::find(comparison.ranking, index) -
                                  comparison.ranking.begin()) +
         1;
}

std::size_t fabric_colour(const FabricComparison& comparison, std::size_t index) {
  if (index == comparison.chosen) return kChosenFabricColour;
  const PricedFabric& fabric = comparison.fabrics[index];
  return fabric.candidate.report && fabric.relative_time <= 1 + comparison.within
             ? kNearFabricColour
             : kSlowFabricColour;
}

void add_fabrics_answer(Document& document, const FabricComparison& comparison) {
  const PricedFabric& chosen = comparison.fabrics[comparison.chosen];
  const StepFacts& facts = *chosen.candidate.report->facts;
  document.title(fabric_verdict(comparison));
  document.gap();
  document.table(fabric_table(comparison));
  document.gap();
  add_row_notes(document, comparison);
  document.paragraph(comparison.cheapest_tokens
                         ? "The cost per token ranks the rows. It covers " +
                               owned_parts_text(comparison) +
                               printed(", over %g years.", kUsualOwnership.years)
                         : "The price ranks the rows. For the cost per token, give the topology a "
                           "server_purchase_price.");
  if (has_failed_uplinks(comparison))
    document.paragraph(
        "\"failed uplink\" is how much longer a step takes while one uplink of a leaf is down.");
  if (has_equal_steps(comparison))
    document.optional(Need::kHigh)
        .paragraph(
            "The steps are equally long, so the price decides. A smaller batch would load the "
            "network more.");
  document.paragraph("For " + facts.model + " on " + compared_gpus_text(comparison) + ", batch " +
                     facts.batch + ", " + facts.precision_name + ".");
  document.optional(Need::kHigh).paragraph("Plan of row 1: " + facts.plan_summary + ".");
  document.paragraph(price_origins_text(comparison));
  if (has_lossless_row(comparison))
    document.optional(Need::kHigh).paragraph("Ethernet is taken to be tuned and lossless.");
  document.figure("networks");
}

void add_fabric_details(Document& document, const FabricComparison& comparison) {
  document.table(fabric_parts_table(comparison));
  document.gap();
  document.list(fabric_notes(comparison));
}

Document fabrics_document(const FabricComparison& comparison, Detail detail) {
  Document document(detail);
  add_fabrics_answer(document, comparison);
  if (!document.shows(Detail::kVerbose)) return document;
  document.begin_details();
  document.shows(Detail::kPage) ? document.heading(fabrics_title(comparison))
                                : document.title(fabrics_title(comparison));
  add_fabric_details(document, comparison);
  return document;
}

std::string fabric_csv(const FabricComparison& comparison) {
  std::string text = csv_line(
      {"network", "chosen", "expected_step_time_s", "switches", "transceivers", "network_price_usd",
       "owned_cost_per_trillion_tokens_usd", "plan", "refused", "server_price_usd", "warnings"});
  for (const PricedFabric& fabric : comparison.fabrics) {
    const FabricCandidate& candidate = fabric.candidate;
    const bool is_chosen = &fabric == &comparison.fabrics[comparison.chosen];
    std::string warnings;
    for (const std::string& warning : note_texts(fabric.gear.warnings))
      warnings += (warnings.empty() ? "" : " ") + warning;
    if (candidate.report)
      text += csv_line(
          {candidate.name, is_chosen ? "true" : "false",
           number_text(candidate.report->expected_step_time.value(), 9),
           std::to_string(fabric.gear.switches), std::to_string(fabric.gear.transceivers),
           number_text(fabric.network_price.value(), 9),
           fabric.owned_cost > Dollars(0) ? number_text(fabric.owned_cost.value(), 9) : "",
           to_text(candidate.plan), "",
           fabric.owned_cost > Dollars(0) ? number_text(fabric.server_price.value(), 9) : "",
           warnings});
    else
      text +=
          csv_line({candidate.name, "false", "", "", "", "", "", "", candidate.refused, "", ""});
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
  write_list(json, "notes", fabric_notes(comparison));
  json.key("candidates");
  json.begin_array();
  for (std::size_t i = 0; i < comparison.fabrics.size(); ++i) write_fabric(json, comparison, i);
  json.end_array();
  json.end_object();
}

std::string fabric_json(const FabricComparison& comparison, const std::vector<Note>& warnings) {
  JsonWriter json;
  json.begin_object();
  json.member("schema", "stepcast.networks/1");
  write_warnings(json, warnings);
  write_fabrics(json, comparison);
  json.end_object();
  return json.text();
}

}  // namespace stepcast

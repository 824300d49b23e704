#include "sim/apps/choose/offers/offer_files.h"

#include <algorithm>
#include <filesystem>
#include <utility>

#include "sim/apps/choose/offers/quotes/price_lists.h"
#include "sim/apps/choose/offers/quotes/quote_rows.h"
#include "sim/base/csv/csv.h"
#include "sim/base/csv/csv_numbers.h"
#include "sim/base/field_watch.h"
#include "sim/base/json_writer.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/file_extension.h"
#include "sim/base/text_encoding.h"
#include "sim/report/owned_cost.h"
#include "sim/scenario/gpus/gpu_names.h"
#include "sim/scenario/resolve.h"
#include "sim/scenario/spellings.h"
#include "sim/topology/parts/price_check.h"
#include "sim/topology/switchgear.h"

namespace stepcast {
namespace {

constexpr std::string_view kNumbers =
    "rented_in min_hours max_hours max_gpus interruptions_per_node_day years interest resale "
    "operation share_in_use power_usage_effectiveness upfront_share";

/// Returns the unit that is assumed for a number without a unit in the price column `column`.
/// Returns an empty string for columns without a default unit.
std::string_view default_unit_of(std::string_view column) {
  if (column == "capital" || column == "upfront_per_gpu") return " USD";
  if (column == "storage_price") return " USD/GB/month";
  if (column == "egress_price") return " USD/GB";
  if (column == "electricity_price") return " USD/kWh";
  return "";
}

/// Returns the text of a cell, with the column's default unit if the cell is a plain number.
std::string with_unit(std::string_view column, const CsvCells& cells) {
  const std::string text = cells.text(column);
  const std::string_view unit = default_unit_of(column);
  const bool is_number = parse_table_number(text, DecimalMark::kBoth).bad != BadNumber::kNoNumber;
  return unit.empty() || !is_number ? text : number_text(*cells.number(column)) + std::string(unit);
}

bool has_dates(const QuoteSheet& sheet) {
  return std::ranges::count(sheet.columns, "valid_on", &QuoteColumn::field) > 0;
}

/// Converts an offer from a table row to a single-line JSON object in the format of an offers file.
std::string object_of(const QuoteSheet& sheet, const QuotedOffer& offer,
                      const std::vector<QuotedOffer>& all) {
  const CsvCells cells(sheet.table, *offer.record);
  // In a row with several prices, a field such as "upfront_per_gpu" is for those that can have it.
  const auto is_for_other_price = [&](const std::string& field) {
    const auto takes_it = [&](const QuotedOffer& other) {
      return other.record == offer.record && !is_of_other_terms(field, other.texts.at("term"));
    };
    return !takes_it(offer) && std::ranges::any_of(all, takes_it);
  };
  JsonWriter json(JsonWriter::Layout::kOneLine);
  json.begin_object();
  for (const auto& [key, text] : offer.texts)
    if (!text.empty()) json.member(key, text);
  for (const auto& [key, number] : offer.numbers) json.member(key, number);
  for (const auto& [name, words, role, field] : sheet.columns) {
    if (field.empty() || cells.text(name).empty() || offer.texts.contains(field) ||
        is_for_other_price(field))
      continue;
    if (is_listed(field, kNumbers))
      json.member(field, *cells.number(name));
    else
      json.member(field, with_unit(name, cells));
  }
  // read_offer() requires a date, so insert a placeholder if the table has no date column.
  // offers_of_table() clears it afterwards.
  if (!has_dates(sheet)) json.member("valid_on", "2000-01-01");
  json.end_object();
  return json.text();
}

/// Returns the JSON keys that read_offer() accepts, by recording its lookups on an empty object.
std::vector<std::string> offer_keys() {
  std::vector<std::string> keys = {"comment"};
  const FieldWatch watch([&](const JsonValue& /*object*/, const FieldRequest& request) {
    keys.emplace_back(request.key);
  });
  Problems missing_keys;
  read_offer(parse_json("{}", "").root(), missing_keys);
  return keys;
}

/// Converts a table of price quotes to JSON. Each offer's object gets the same line number as its
/// table row, so that errors found in the JSON point to the right row.
JsonDocument document_of(const QuoteSheet& sheet, const std::vector<QuotedOffer>& offers) {
  std::string text = "{\"offers\": [";
  int line = 1;
  for (const QuotedOffer& offer : offers) {
    if (line > 1) text += ",";
    text.append(static_cast<std::size_t>(offer.record->line - line), '\n');
    line = offer.record->line;
    std::string object = object_of(sheet, offer, offers);
    object.pop_back();  // Remove the trailing line break.
    text += object;
  }
  return parse_json(text + "]}", sheet.table.file);
}

/// Throws `problems`, if any, with the table's column names in place of JSON paths.
void raise_for_table(const Problems& problems) {
  Problems of_table;
  for (Problem problem : problems.all()) {
    problem.column = 0;
    problem.path.erase(0, problem.path.rfind('.') + 1);
    of_table.add(std::move(problem));
  }
  of_table.raise_if_any();
}

std::vector<Offer> offers_of_table(const std::string& path, const Library& library,
                                   const NoteListener& on_note) {
  const auto note = [&](const Note& warning) {
    if (on_note) on_note(warning);
  };
  const QuoteSheet sheet = read_quote_sheet(path, offer_keys(), library, note);
  Problems problems;
  const std::vector<QuotedOffer> quoted = quoted_offers(sheet, library, note);
  std::vector<Offer> offers = read_offers(document_of(sheet, quoted).root(), problems);
  raise_for_table(problems);
  for (std::size_t i = 0; i < offers.size(); ++i)
    offers[i].gpus_per_machine = static_cast<double>(quoted[i].machine_gpus);
  if (!has_dates(sheet))
    for (Offer& offer : offers) offer.valid_on = {};
  return offers;
}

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

bool is_quote_sheet(std::string path) {
  for (const std::string_view packed : {".gz", ".xz", ".bz2", ".zst", ".zip", ".tgz", ".tar"})
    if (has_extension(path, packed)) path.resize(path.size() - packed.size());
  return has_extension(path, ".csv") || has_extension(path, ".tsv") || has_extension(path, ".txt");
}

void require_topology_of(const Offer& offer, const Library& library) {
  try {
    load_topology(offer.topology, library);
  } catch (const Error& error) {
    if (!error.problems().front().file.empty()) throw;
    throw Error(
        error.kind(),
        {{.file = offer.file, .line = offer.line, .message = error.problems().front().message}});
  }
}

std::vector<Offer> load_offers(const std::string& path, const Library& library,
                               const NoteListener& on_note) {
  Problems problems;
  std::vector<Offer> offers = is_quote_sheet(path)
                                  ? offers_of_table(path, library, on_note)
                                  : read_offers(read_json_file(path).root(), problems);
  problems.raise_if_any();
  const std::filesystem::path folder = std::filesystem::path(path).parent_path();
  for (Offer& offer : offers)
    if (is_path(offer.topology))
      offer.topology = (folder / offer.topology).lexically_normal().string();
  // A table's reader has already checked the rents of shipped clusters.
  for (const Offer& offer : offers)
    if (on_note && (!is_quote_sheet(path) || offer.ownership || is_path(offer.topology)))
      check_offer_prices(offer, library, on_note);
  return offers;
}

Offer offer_of_topology(const Topology& topology) {
  const PriceFacts& facts = topology.price_facts;
  Offer offer;
  offer.name = offer.topology = topology.name;
  offer.price = topology.price_per_gpu_hour;
  offer.market_low = facts.low;
  offer.market_high = facts.high;
  if (offer.has_price() && topology.hardware.has_costs()) {
    const std::int64_t gpus = topology.num_gpus();
    const DollarsPerHour network =
        count_switchgear(topology, gpus).price / static_cast<double>(gpus);
    for (DollarsPerHour* price : {&offer.price, &offer.market_low, &offer.market_high})
      if (*price > DollarsPerHour{}) *price += network;
  }
  if (is_owned(topology)) {
    offer.term = Term::kOwned;
    offer.ownership = kUsualOwnership;  // Its capital depends on the number of GPUs.
  }
  offer.valid_on = parse_date(facts.valid_on).value_or(offer.valid_on);
  offer.source = facts.source.empty() ? "no source is stated" : facts.source;
  return offer;
}

Offer offer_of_topology(const std::string& name_or_path, const Library& library) {
  Offer offer = offer_of_topology(load_topology(name_or_path, library));
  if (is_path(name_or_path) ||
      shipped_files(library, &Library::topology_file).contains(name_or_path))
    offer.topology = name_or_path;
  if (const std::int64_t gpus = counted_cluster(name_or_path, library).gpus; gpus > 0) {
    offer.name = name_or_path;
    offer.max_gpus = gpus;
    offer.has_fixed_size = true;
  }
  return offer;
}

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

#include "sim/apps/choose/offers/offer_files.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <filesystem>
#include <optional>
#include <ranges>
#include <utility>

#include "sim/apps/choose/offers/offer_networks.h"
#include "sim/apps/choose/offers/quotes/column_proposal.h"
#include "sim/apps/choose/offers/quotes/price_lists.h"
#include "sim/base/json_writer.h"
#include "sim/base/plain_text.h"
#include "sim/base/text/file_extension.h"
#include "sim/base/text_encoding.h"
#include "sim/base/words.h"
#include "sim/report/owned_cost.h"
#include "sim/scenario/gpus/gpu_names.h"
#include "sim/scenario/resolve.h"
#include "sim/scenario/spellings.h"
#include "sim/topology/parts/price_check.h"
#include "sim/topology/switchgear.h"

namespace stepcast {
namespace {

/// Returns the topology with this name or path, or nothing if it cannot be loaded.
std::optional<Topology> topology_if_known(const std::string& name, const Library& library) {
  try {
    return load_topology(name, library);
  } catch (const Error&) {
    return std::nullopt;  // require_topology_of() reports the error later.
  }
}

/// Checks the fields of `quoted` as those of a JSON offer. Problems get the line of its row.
Offer offer_of_row(const QuotedOffer& quoted, const std::string& file, Problems& problems) {
  JsonWriter json(JsonWriter::Layout::kOneLine);
  json.begin_object();
  for (const auto& [key, text] : quoted.texts)
    if (!text.empty()) json.member(key, text);
  for (const auto& [key, number] : quoted.numbers) json.member(key, number);
  // A JSON offer needs a date, but a row does not.
  const bool has_date = quoted.texts.contains("valid_on");
  if (!has_date) json.member("valid_on", "2000-01-01");
  json.end_object();
  Problems of_json;
  Offer offer = read_offer(parse_json(json.text(), file).root(), of_json);
  for (Problem problem : of_json.all()) {
    problem.line = quoted.line;
    problem.column = 0;
    problems.add(std::move(problem));
  }
  offer.line = quoted.line;
  if (!has_date) offer.valid_on = {};
  if (quoted.size.instance != quoted.gpu.node_gpus)
    offer.gpus_per_machine = static_cast<double>(quoted.size.instance);
  return offer;
}

/// Returns a line such as "line 2: alpha: H100-SXM-80GB, 2.4 USD per GPU hour, term on_demand".
std::string preview_of(const QuotedOffer& offer) {
  std::string text = fmt::format("line {}: {}: {}, {:.4g} USD per GPU hour", offer.line,
                                 offer.texts.at("name"), offer.gpu.device, offer.price);
  for (const auto& [key, value] : offer.texts)
    if (is_listed(key, "term network setup_fee* upfront* capital valid_on") && !value.empty())
      text += fmt::format(", {} {}", key, value);
  for (const auto& [key, value] : offer.numbers)
    if (is_listed(key, "months *gpus rented_in")) text += fmt::format(", {} {:.4g}", key, value);
  return text;
}

/// Returns whether a value of --columns has no entry "file=", or names `path` in it.
bool is_mapping_of(const std::string& mapping, const std::string& path) {
  return std::ranges::none_of(split_at(mapping, ","), [&](const std::string& entry) {
    return entry.starts_with("file=") && entry != "file=" + path;
  });
}

std::string shell_quoted(const std::string& mapping) {
  return fmt::format("'{}'", fmt::join(split_at(mapping, "'"), "'\\''"));
}

constexpr std::size_t kCitedRows = 3, kCitedCaptions = 20;

/// Returns whether `note` reports a price far below the catalog's, with which a row would win.
bool is_about_low_price(const Note& note) {
  const auto field = [&](const char* key) {
    return number_of<double>(field_value(note.fields, key));
  };
  return field("price") < field("catalog_price");
}

/// Returns the refusal of a sheet whose columns or unreadable rows the user must confirm. It has
/// the first offers as they would be read, and the command that reads them so.
Error unconfirmed_sheet(const QuoteSheet& sheet, const ColumnProposal& proposal,
                        const SheetReading& reading, const SheetOptions& options) {
  const std::string& path = sheet.table.file;
  std::vector<Problem> problems = reading.unreadable;
  if (reading.offers.empty() && problems.empty()) problems = reading.left_out;
  problems.resize(std::min(problems.size(), kCitedRows));
  if (proposal.is_standard && reading.offers.empty()) return {ErrorKind::kInput, problems};
  std::string text = proposal.is_standard ? "has rows whose meaning is unclear."
                                          : "has columns or text whose meaning you must confirm.";
  if (!reading.offers.empty())
    text += fmt::format(" It would be read as {}:", counted(std::ssize(reading.offers), "offer"));
  for (std::size_t i = 0; i < std::min(reading.offers.size(), kCitedRows); ++i)
    text += "\n  " + preview_of(reading.offers[i]);
  for (const Note& note : reading.notes | std::views::filter(is_about_low_price))
    text += "\n" + note.text;
  if (!proposal.notable.empty())
    text += fmt::format("\nNot used, but with amounts, dates, terms or availability: \"{}\"",
                        fmt::join(proposal.notable, "\", \""));
  if (!proposal.unused.empty())
    text += fmt::format("\nNot used: \"{}\"", fmt::join(proposal.unused, "\", \""));
  for (const auto& [line, caption] : sheet.captions | std::views::take(kCitedCaptions))
    text += fmt::format("\nOutside the table, line {}: {}", line, cut_to_bytes(caption, 200));
  if (sheet.captions.size() > kCitedCaptions)
    text += fmt::format("\nOutside the table: {} more", sheet.captions.size() - kCitedCaptions);
  std::string mapping = proposal.mapping;
  for (const auto& [entry, others] : proposal.rivals) {
    mapping.insert((mapping + ",").find(entry + ",") + entry.size(), others);
    text += fmt::format("\nThese columns have different prices for one offer; keep one: {}{}",
                        entry, others);
  }
  if (options.has_several_files && !mapping.starts_with("file="))
    mapping = fmt::format("file={},{}", path, mapping);
  if (reading.has_delisted && mapping.find("skip=delisted") == std::string::npos) {
    mapping += ",skip=delisted";
    text +=
        "\nOffers that the newer prices lack are left out. If they are still valid, replace "
        "skip=delisted with valid_until:=DATE.";
  }
  const bool needs_edit =
      !reading.unreadable.empty() || reading.offers.empty() || proposal.has_unclear_unit;
  if (!reading.unreadable.empty() && !reading.offers.empty())
    text += fmt::format(
        "\nUnreadable: {}, which may have the best offer. To rank only the others, "
        "add skip=unreadable.",
        counted(std::ssize(reading.unreadable), "row"));
  std::string command = options.command;
  for (const std::string& other : options.columns)
    if (!is_mapping_of(other, path)) command += " --columns " + shell_quoted(other);
  text +=
      fmt::format("\n{}:\n  {} --columns {}",
                  needs_edit ? "Correct the rows, or add what they lack to the mapping, such as "
                               "gpu:=H100 or price=HEADING:gpu-hour"
                  : proposal.rivals.empty()
                      ? "If that is right, run this command; otherwise correct its mapping"
                      : "Choose among the columns around \"|\"",
                  command, shell_quoted(mapping));
  problems.push_back({.file = path,
                      .message = text,
                      .code = "undeclared_columns",
                      .related = {"--columns"},
                      .fields = {{"columns", mapping}}});
  return {ErrorKind::kInput, problems};
}

std::vector<Offer> offers_of_table(const std::string& path, const Library& library,
                                   const NoteListener& on_note, const SheetOptions& options) {
  const QuoteSheet sheet = read_quote_sheet(path);
  GpuFinder gpus(library);
  const auto declared = std::ranges::find_if(
      options.columns, [&](const std::string& mapping) { return is_mapping_of(mapping, path); });
  const ColumnProposal proposal = declared != options.columns.end()
                                      ? ColumnProposal{.mapping = *declared}
                                      : propose_columns(sheet, gpus, options.today);
  const ColumnMapping mapping = read_column_mapping(proposal.mapping, sheet);
  SheetReading reading = read_quotes(sheet, mapping, gpus, options.today);
  // An unclear network makes its row unreadable. Other problems are reported later.
  std::erase_if(reading.offers, [&](const QuotedOffer& quoted) {
    const std::size_t before = reading.unreadable.size();
    try {
      Problems later;
      Offer offer = offer_of_row(quoted, path, later);
      apply_stated_network(offer, library, [](const Note&) {});
    } catch (const Error& error) {
      if (error.problems().front().path == "network")
        reading.unreadable.push_back(error.problems().front());
    }
    return reading.unreadable.size() > before;
  });
  if (!proposal.is_standard || reading.offers.empty() ||
      (declared == options.columns.end() && !sheet.table.column("price_per_gpu_hour") &&
       std::ranges::any_of(reading.notes, is_about_low_price)) ||
      (reading.has_delisted && !mapping.skips_delisted) ||
      (!reading.unreadable.empty() && !mapping.skips_unreadable))
    throw unconfirmed_sheet(sheet, proposal, reading, options);
  Problems problems;
  std::vector<Offer> offers;
  for (const QuotedOffer& quoted : reading.offers)
    offers.push_back(offer_of_row(quoted, path, problems));
  problems.raise_if_any();
  for (const std::vector<Problem>* rows : {&reading.unreadable, &reading.left_out}) {
    std::vector<std::string> cited;
    for (std::size_t i = 0; i < std::min(rows->size(), kCitedRows); ++i)
      cited.push_back(without_fix((*rows)[i].text()));
    if (rows->size() > cited.size())
      cited.push_back(fmt::format("and {} more", rows->size() - cited.size()));
    if (!rows->empty())
      reading.notes.push_back(
          omission_note("unusable_quote", fmt::format("{}", fmt::join(cited, "; ")),
                        {{"file", path}, {"line", std::to_string(rows->front().line)}}));
  }
  if (on_note) std::ranges::for_each(reading.notes, on_note);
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
                               const NoteListener& on_note, const SheetOptions& options) {
  Problems problems;
  std::vector<Offer> offers = is_quote_sheet(path)
                                  ? offers_of_table(path, library, on_note, options)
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

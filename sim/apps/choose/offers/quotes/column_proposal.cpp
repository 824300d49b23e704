#include "sim/apps/choose/offers/quotes/column_proposal.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <map>
#include <ranges>
#include <tuple>
#include <utility>

#include "sim/apps/choose/offers/quotes/price_lists.h"
#include "sim/base/plain_text.h"
#include "sim/base/text/time_units.h"
#include "sim/scenario/gpus/gpu_names.h"
#include "sim/scenario/spellings.h"
#include "sim/topology/parts/price_check.h"

namespace stepcast {
namespace {

bool is_date_cell(const std::string& cell) { return read_quoted_date(cell, true).has_value(); }
bool is_count_cell(const std::string& cell) { return read_count(cell).has_value(); }
bool is_flag_cell(const std::string& cell) { return read_yes_or_no(cell).has_value(); }
bool is_stock_cell(const std::string& cell) {
  const QuoteWords words = quote_words(cell);
  return read_availability(cell) || is_date_cell(cell) || is_count_cell(cell) ||
         (has_word(words, "of") && is_count_cell(words.front()));
}
bool is_unit_cell(const std::string& cell) {
  return read_price_unit(quote_words(cell)).rest.empty();
}
bool is_currency_cell(const std::string& cell) {
  return quote_words(cell).size() == 1 && !foreign_money(quote_words(cell)).empty();
}
bool is_basis_cell(const std::string& cell) {
  return is_unit_cell(cell) && read_price_unit(quote_words(cell)).basis != PriceBasis::kUnstated;
}
bool is_term_cell(const std::string& cell) {
  const QuotedTerm term = read_term(quote_words(without_other_price(cell)));
  return term.is_readable && term.is_stated() && cell.size() > 1;
}
bool is_amount_cell(const std::string& cell) {
  const QuotedPrice price = read_price(cell, DecimalMark::kUnknown);
  return price.is_withheld || !foreign_money(quote_words(cell)).empty() ||
         ((price.amount || price.needs_mark) && read_term(price.unit.rest).is_readable);
}

/// The kinds of cells that a rule of the table "heading" in quote_words.tsv may require.
constexpr std::pair<std::string_view, bool (*)(const std::string&)> kCellTests[] = {
    {"date", is_date_cell},   {"count", is_count_cell},   {"flag", is_flag_cell},
    {"stock", is_stock_cell}, {"unit", is_unit_cell},     {"basis", is_basis_cell},
    {"term", is_term_cell},   {"amount", is_amount_cell}, {"currency", is_currency_cell},
    {"nodes", is_count_cell}};

constexpr std::string_view kGpuWords = "gpu gpus accelerator* card* chip*";
constexpr std::string_view kPriceWords = "pric* cost rate rates amount $ usd";

/// Returns the name of the GPU within `text`, such as "a100 pcie 80GB", or "".
std::string gpu_within(const std::string& text, const GpuCatalog& catalog) {
  const DescribedGpu name = read_gpu_name(text, catalog);
  if (name.model.empty() || name.is_other_product) return "";
  return (name.count > 0 ? fmt::format("{}x ", name.count) : "") + name.model +
         (name.form.empty() ? "" : " " + name.form) +
         (name.memory.empty() ? "" : fmt::format(" {:.0f}GB", name.memory.front()));
}

struct ProposedColumn {
  std::string heading;
  QuoteWords words;
  std::vector<std::string> cells = {};  ///< a sample of those that are not blank
  std::string field = {};
  PriceUnit unit = {};
  QuotedTerm term = {};
  std::string gpu = {};
  double level = 0;                   ///< the median price, relative to the catalog's
  std::map<int, double> prices = {};  ///< per GPU hour, by line

  bool has(std::string_view list) const { return has_word(words, list); }
  bool is_paid() const { return has(word_list("paid")) && !has("total"); }

  template <typename Test>
  double share(const Test& test) const {
    return static_cast<double>(std::ranges::count_if(cells, test)) /
           std::max(static_cast<double>(cells.size()), 1.0);
  }

  /// Returns the words that name a product, as in "Secure Cloud price".
  QuoteWords product() const {
    return words_except(words_except(read_term(unit.rest).unused, word_list("paid")),
                        word_list("qualifiers"));
  }

  std::string entry() const {
    constexpr std::string_view kBases[] = {"", "gpu", "instance", "cluster"};
    std::string name = heading;
    std::ranges::replace_if(
        name, [](char c) { return c == ',' || c == ':' || c == '\'' || c == '|'; }, ' ');
    std::vector<std::string> parts = {field + "=" + name,
                                      std::string(kBases[static_cast<int>(unit.basis)])};
    for (const TimeWord& time : kTimeWords)
      if (time.seconds() / 3600 == unit.hours)
        parts.back() += (parts.back().empty() ? "" : "-") + std::string(time.name);
    if (unit.is_percent) parts.back() = "percent";
    const double months = term.hours / kHoursPerQuotedMonth;
    if (term.hours > 0)
      parts.push_back(months == std::floor(months) ? fmt::format("{:g}-month", months)
                                                   : fmt::format("{:g}-hour", term.hours));
    else if (term.term)
      parts.emplace_back(name_of(*term.term));
    parts.push_back(gpu);
    std::erase(parts, "");
    return fmt::format("{}", fmt::join(parts, ":"));
  }
};

class ColumnProposer {
 public:
  ColumnProposer(const QuoteSheet& sheet, GpuFinder& gpus, std::chrono::year_month_day today)
      : sheet_(sheet), gpus_(gpus), today_(today) {}

  ColumnProposal propose() && {
    for (std::size_t i = 0; i < sheet_.headings.size(); ++i)
      if (!sheet_.table.header[i].empty()) add_column(i);
    std::string title = std::filesystem::path(sheet_.table.file).stem().string();
    // The first heading may be the table's title, above the names of its rows.
    if (ProposedColumn& first = columns_.front();
        !gpu_within(first.heading, gpus_.catalog()).empty() && first.share(is_amount_cell) == 0) {
      first.field = "label";
      title = first.heading;
    }
    find_gpu_column();
    for (const auto& [line, text] : sheet_.captions) title += " " + text;
    if (!has("gpu")) file_gpu_ = gpu_within(title, gpus_.catalog());
    proposal_.is_standard &= has("gpu");
    for (ProposedColumn& column : columns_)
      if (column.field.empty()) column.field = field_by_words(column);
    for (ProposedColumn& column : columns_) read_heading(column);
    // Only beside a plain price is "gpus" the fixed size of an offer.
    const bool has_plain_price = sheet_.table.column("price") || sheet_.table.column("capital") ||
                                 sheet_.table.column("price_per_gpu_hour");
    for (ProposedColumn& column : columns_)
      if (column.words == QuoteWords{"gpus"} && column.field == "gpus" && !has("gpu_count") &&
          !(has_plain_price && proposal_.is_standard))
        column.field = "gpu_count";
    for (ProposedColumn& column : columns_)
      if (column.field == "price") choose_basis(column);
    choose_prices();
    for (const ProposedColumn& column : columns_)
      if (column.field.empty())
        (is_notable(column) ? proposal_.notable : proposal_.unused).push_back(column.heading);
      else if (is_listed(column.field, "remark comment") &&
               column.share([](const std::string& cell) {
                 return has_word(quote_words(cell), "$ usd % fee fees");
               }) > 0)
        proposal_.notable.push_back(column.heading);
    proposal_.mapping = mapping_with(nullptr);
    proposal_.is_standard &= proposal_.notable.empty() && proposal_.unused.empty();
    for (const auto& [line, text] : sheet_.captions)
      proposal_.is_standard &=
          words_except(quote_words(text), "gpu cloud pric* list quot* all in usd $").empty();
    return std::move(proposal_);
  }

 private:
  bool has(std::string_view field) const {
    return std::ranges::count(columns_, field, &ProposedColumn::field) > 0;
  }

  void add_column(std::size_t index) {
    constexpr std::size_t kSampledRows = 400;
    ProposedColumn column{sheet_.headings[index], heading_words(sheet_.headings[index])};
    const std::vector<CsvRecord>& records = sheet_.table.records;
    for (std::size_t row = 0; row < records.size(); row += 1 + records.size() / kSampledRows)
      if (!is_blank_cell(records[row].fields[index]))
        column.cells.push_back(records[row].fields[index]);
    const std::string& name = sheet_.table.header[index];
    if (std::ranges::count(fields_, name) > 0) column.field = name;
    for (const std::vector<std::string>& row : word_table("standard"))
      if (is_listed(name, row[1])) column.field = row[0];
    // These standard headings also have another meaning, which their cells show.
    if ((name == "spot" && column.share(is_flag_cell) == 1) ||
        (name == "years" && !sheet_.table.column("capital")) ||
        (name == "availability" && column.share(is_stock_cell) == 0) ||
        (name == "gpu" && column.share(is_count_cell) == 1 && gpu_share(column) < 1) ||
        (name == "gpus" && column.share(is_count_cell) < 0.5 && gpu_share(column) > 0) ||
        (name == "name" && !sheet_.table.column("topology") && !sheet_.table.column("gpu")))
      column.field.clear();
    proposal_.is_standard &= !column.field.empty();
    columns_.push_back(std::move(column));
  }

  double gpu_share(const ProposedColumn& column) const {
    return column.share([&](const std::string& cell) {
      const bool is_number = cell.find_first_not_of("0123456789.") == std::string::npos;
      return (!is_number || column.has(kGpuWords)) && !cell.starts_with("http") &&
             (!read_gpu_name(cell, gpus_.catalog()).model.empty() ||
              !topology_of_instance(cell).empty());
    });
  }

  /// The GPU's column has the most names of GPUs. Other such columns may state its variant.
  void find_gpu_column() {
    std::vector<std::pair<double, ProposedColumn*>> found;
    for (ProposedColumn& column : columns_)
      if (const double share = gpu_share(column);
          (column.field.empty() || column.field == "instance") && share > 0.15 &&
          !column.has("note* url source"))
        found.emplace_back(-share - (column.has(kGpuWords) ? 0.5 : 0), &column);
    std::ranges::sort(found);
    for (const auto& [score, column] : found)
      column->field = !has("gpu") ? "gpu" : column->has("instance sku") ? "instance" : "variant";
  }

  bool may_be_price(const ProposedColumn& column) const {
    const PriceUnit unit = read_price_unit(column.words);
    const bool names_gpu = !has("gpu") && !gpu_within(column.heading, gpus_.catalog()).empty();
    if (unit.is_percent || column.cells.empty() || (column.has("total") && unit.hours == 0) ||
        (column.has("gb gib tb") && !names_gpu))
      return false;
    const QuotedTerm term = term_in_name(unit.rest);
    return column.has(kPriceWords) || !foreign_money(column.words).empty() || term.hours > 0 ||
           (term.term && !column.has("commit* contract")) ||
           column.share([](const std::string& cell) { return cell.starts_with('$'); }) > 0 ||
           (column.has("per hourly monthly hr") && unit.rest.empty()) || names_gpu;
  }

  std::string field_by_words(const ProposedColumn& column) const {
    const auto has_term = [](const std::string& cell) {
      return term_in_name(quote_words(cell)).term > Term::kOnDemand && cell.size() < 40;
    };
    // Beside a count of CPUs, a plain "Memory" is that of the host.
    if (column.has("memory") && !column.has(kGpuWords) && !column.has("vram hbm") &&
        std::ranges::any_of(columns_,
                            [](const ProposedColumn& other) { return other.has("*cpu*"); }))
      return "";
    if (column.has("years months days") && column.words.size() == 1) return "term";
    const HeadingUnits units = read_heading_units(column.heading);
    for (const std::vector<std::string>& rule : word_table("heading")) {
      const std::string &field = rule[0], &kind = rule[1];
      const auto lacks_kind = [&](const auto& test) {
        return test.first == kind && column.share(test.second) <= 0.5;
      };
      if ((!rule[2].empty() && !column.has(rule[2])) ||
          (!rule[3].empty() && !column.has(rule[3])) || column.has(rule[4]) ||
          std::ranges::any_of(kCellTests, lacks_kind) ||
          (is_listed(kind, "count nodes") &&
           !words_except(column.words, word_list("size")).empty()) ||
          (kind == "nodes" && (!units.nodes || units.gpus)) ||
          (field == "price" && !may_be_price(column)))
        continue;
      // A label may hold a term, but also other words, as "community" beside "spot".
      if (kind == "term" && column.share(is_term_cell) < 1) return "label";
      if (field.empty() || !has(field) ||
          is_listed(field, "price term label variant surcharge setup_fee unit network remark"))
        return field;
    }
    if (column.share([](const std::string& cell) { return has_word(quote_words(cell), "sold"); }) >
        0)
      return "available";
    return column.share(has_term) > 0 && !column.has("url link source") ? "label" : "";
  }

  /// Reads the unit, the term and the GPU that the heading of an amount or a term states.
  void read_heading(ProposedColumn& column) const {
    if (column.field == "term" && column.has("hours days weeks months years"))
      column.unit.hours = column.has("gpu per") ? 0 : read_price_unit(column.words).hours;
    if (!is_listed(column.field, "price surcharge discount setup_fee")) return;
    // The name of a GPU has no unit or term, as "H100 min" would have hours and 100 minutes.
    const QuoteWords model = quote_words(read_gpu_name(column.heading, gpus_.catalog()).model);
    QuoteWords& words = column.words;
    if (const auto name = std::search(words.begin(), words.end(), model.begin(), model.end());
        name != words.end())
      words.erase(name, name + std::ssize(model));
    column.unit = read_price_unit(column.words);
    if (column.field != "price") return;
    if (!has("gpu")) column.gpu = gpu_within(column.heading, gpus_.catalog());
    column.term = term_in_name(column.unit.rest);
    if (column.has("total") && column.unit.basis == PriceBasis::kUnstated)
      column.unit.basis = PriceBasis::kCluster;
    if (column.unit.hours == 0 && !has("unit")) column.unit.hours = 1;
  }

  /// Returns the mapping, in which `price` replaces all columns of prices unless it is null.
  std::string mapping_with(const ProposedColumn* price) const {
    std::vector<std::string> entries;
    for (const ProposedColumn& column : columns_)
      if (!column.field.empty() && (column.field != "price" || price == nullptr))
        entries.push_back(column.entry());
    if (price != nullptr) entries.push_back(price->entry());
    if (!file_gpu_.empty()) entries.push_back("gpu:=" + file_gpu_);
    for (const ProposedColumn& column : columns_)
      if (column.field == "price" && column.unit.gpus > 1 && price == nullptr) {
        entries.push_back(fmt::format("gpus_per_node:={}", column.unit.gpus));
        break;
      }
    return fmt::format("{}", fmt::join(entries, ","));
  }

  /// Reads `price` as that of one GPU, to compare its amounts with the catalog's.
  std::vector<QuotedOffer> trial_offers(ProposedColumn price) const {
    price.unit.basis = PriceBasis::kGpu;
    ColumnMapping mapping = read_column_mapping(mapping_with(&price), sheet_);
    mapping.ignores_terms = true;
    std::vector<QuotedOffer> offers = read_quotes(sheet_, mapping, gpus_, today_).offers;
    std::erase_if(offers, [](const QuotedOffer& offer) { return offer.gpu.list_price == 0; });
    return offers;
  }

  /// Proposes whether a price is for one GPU or for several, by the reading that is nearer to the
  /// price of a single GPU in most rows. If the rows disagree, the unit is left to the user.
  void choose_basis(ProposedColumn& column) {
    // Few lists have a GPU below the least price, most are below the catalog, and spot prices are
    // about half.
    constexpr double kLeastPrice = 0.5, kUsualShare = 0.8, kSpotShare = 0.5;
    const std::vector<QuotedOffer> offers = trial_offers(column);
    const bool has_instances = std::ranges::any_of(
        offers, [](const QuotedOffer& offer) { return offer.size.instance > 0; });
    const bool says_instance = column.unit.basis == PriceBasis::kInstance;
    const auto gpus_of = [&](const QuotedOffer& offer) {
      const std::int64_t count =
          has_instances || says_instance ? offer.size.instance : offer.size.fixed;
      const bool is_node = offer.gpu.is_machine || (says_instance && !has_instances);
      return static_cast<double>(count > 0 ? count : is_node ? offer.gpu.node_gpus : 1);
    };
    const auto product = [](const QuotedOffer& offer) {
      return offer.gpu.topology +
             (offer.texts.contains("provider") ? offer.texts.at("provider") : "");
    };
    std::map<std::string, double> single_prices;
    for (const QuotedOffer& offer : offers)
      if (gpus_of(offer) == 1) single_prices.emplace(product(offer), offer.price);
    double weights = 0, votes = 0;
    bool is_too_high = false;
    for (const QuotedOffer& offer : offers) {
      const double usual = std::max(kLeastPrice, kUsualShare * offer.gpu.list_price) *
                           (column.term.term == Term::kSpot ? kSpotShare : 1);
      const double single = single_prices.try_emplace(product(offer), usual).first->second;
      weights += std::log(gpus_of(offer));
      if (offer.price > single * std::sqrt(gpus_of(offer))) votes += std::log(gpus_of(offer));
      is_too_high |= gpus_of(offer) > 1 && offer.price > offer.gpu.list_price &&
                     !is_plausible_price(offer.price, offer.gpu.list_price);
    }
    const bool is_for_several = 2 * votes > weights;
    const auto has_basis = [](const std::string& cell) {
      return read_price(cell, DecimalMark::kPoint).unit.basis != PriceBasis::kUnstated;
    };
    const bool has_row_units = column.share(has_basis) == 1 ||
                               std::ranges::any_of(columns_, [](const ProposedColumn& other) {
                                 return other.field == "unit" && other.share(is_basis_cell) > 0;
                               });
    const bool is_plain = proposal_.is_standard && !is_too_high && (!has_instances || weights == 0);
    if (column.unit.basis == PriceBasis::kUnstated && !has_row_units && !is_plain) {
      proposal_.is_standard = false;
      const bool has_totals = !has_instances && (has("gpus") || has("nodes") || has("gpu_count"));
      if (3 * std::min(votes, weights - votes) > weights)
        proposal_.has_unclear_unit = true;
      else if (is_for_several)
        column.unit.basis = has_totals ? PriceBasis::kCluster : PriceBasis::kInstance;
      else
        column.unit.basis = PriceBasis::kGpu;
    }
    std::vector<double> levels;
    for (const QuotedOffer& offer : offers) {
      column.prices[offer.line] = offer.price / (is_for_several ? gpus_of(offer) : 1);
      levels.push_back(column.prices[offer.line] / offer.gpu.list_price);
    }
    std::ranges::sort(levels);
    if (!levels.empty()) column.level = levels[levels.size() / 2];
  }

  /// Returns whether the prices of `column` are `factor` times those of `other`, but for rounding
  /// and the length of a month.
  static bool restates(const ProposedColumn& column, const ProposedColumn& other, double factor) {
    return std::ranges::all_of(column.prices, [&](const auto& price) {
      const auto same = other.prices.find(price.first);
      return same != other.prices.end() &&
             std::abs(price.second / same->second / factor - 1) < 0.02;
    });
  }

  enum class Rivalry : std::uint8_t { kNone, kReplaced, kContested };

  /// Returns whether `other` has the offers of `column`, or may have. Only equal amounts drop a
  /// column. No heading does, since its words may name another vendor or product.
  static Rivalry rivalry(const ProposedColumn& column, const ProposedColumn& other) {
    const auto offer = [](const ProposedColumn& of) {
      return std::tuple(
          of.term.hours > 0 ? Term::kReserved : of.term.term.value_or(Term::kOnDemand),
          of.term.hours, of.gpu);
    };
    if (&column == &other || column.gpu != other.gpu) return Rivalry::kNone;
    // A column such as "2-hr cost" has totals.
    const bool has_totals = column.term.hours > 0 && column.level > 0;
    if (has_totals && restates(column, other, column.term.hours)) return Rivalry::kReplaced;
    if ((offer(column) == offer(other) || (has_totals && other.term.hours == 0)) &&
        column.unit.hours >= other.unit.hours && restates(column, other, 1))
      return Rivalry::kReplaced;
    // A month's price is a separate offer if it has a discount, and an estimate otherwise.
    const auto is_discounted = [](const ProposedColumn& longer, const ProposedColumn& shorter) {
      const double ratio = longer.level / shorter.level;
      return longer.unit.hours > std::max(shorter.unit.hours, 1.0) && ratio > 0.4 && ratio < 0.95 &&
             longer.term.term != Term::kOnDemand;
    };
    const QuoteWords own = column.product(), others = other.product();
    return offer(column) != offer(other) || is_discounted(column, other) ||
                   is_discounted(other, column) ||
                   (!own.empty() && !others.empty() && own != others)
               ? Rivalry::kNone
               : Rivalry::kContested;
  }

  void choose_prices() {
    // No market explains prices that differ from the catalog's by this factor.
    constexpr double kAbsurdRatio = 20;
    std::vector<ProposedColumn*> prices, dropped;
    for (ProposedColumn& column : columns_) {
      if (column.field != "price") continue;
      if (!proposal_.is_standard && column.level > 0 &&
          std::abs(std::log(column.level)) > std::log(kAbsurdRatio))
        column.field.clear();
      else
        prices.push_back(&column);
    }
    for (const Rivalry kind : {Rivalry::kReplaced, Rivalry::kContested})
      for (ProposedColumn* const column : prices | std::views::reverse)
        for (const ProposedColumn* const other : prices) {
          if (rivalry(*column, *other) != kind || std::ranges::contains(dropped, column) ||
              std::ranges::contains(dropped, other))
            continue;
          dropped.push_back(column);
          if (kind == Rivalry::kContested)
            proposal_.rivals[other->entry()].insert(0, "|" + column->entry());
        }
    for (ProposedColumn* const column : dropped) column->field.clear();
    const bool is_net = std::ranges::any_of(prices, [](const ProposedColumn* column) {
      return column->field == "price" && column->is_paid();
    });
    const bool is_per_instance = std::ranges::any_of(prices, [](const ProposedColumn* column) {
      return column->unit.basis == PriceBasis::kInstance;
    });
    for (ProposedColumn& column : columns_) {
      // An effective price has its discount. Beside several prices, it is unclear which ones do.
      if ((column.field == "discount" || (column.field == "setup_fee" && column.has("upfront"))) &&
          (is_net || prices.size() > dropped.size() + 1))
        column.field.clear();
      if (column.field == "gpus" && column.has("qty quantity") && !column.has(kGpuWords) &&
          !has("nodes") && (is_per_instance || has("gpus_per_node")))
        column.field = "nodes";
    }
  }

  static bool is_notable(const ProposedColumn& column) {
    return column.level > 0 || column.has(kPriceWords) ||
           column.has("fee* discount availab* date % hour* month*") ||
           column.share([](const std::string& cell) {
             return has_word(quote_words(cell), "$ usd % sold stock *available") ||
                    !foreign_money(quote_words(cell)).empty() || is_date_cell(cell) ||
                    is_term_cell(cell);
           }) > 0;
  }

  const QuoteSheet& sheet_;
  GpuFinder& gpus_;
  std::chrono::year_month_day today_;
  std::vector<std::string> fields_ = mapping_fields();
  std::vector<ProposedColumn> columns_;
  std::string file_gpu_;  ///< the GPU in the file's name or title, if no column has one
  ColumnProposal proposal_;
};

}  // namespace

ColumnProposal propose_columns(const QuoteSheet& sheet, GpuFinder& gpus,
                               std::chrono::year_month_day today) {
  return ColumnProposer(sheet, gpus, today).propose();
}

}  // namespace stepcast

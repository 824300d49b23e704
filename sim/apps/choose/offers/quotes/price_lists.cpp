#include "sim/apps/choose/offers/quotes/price_lists.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <optional>
#include <set>
#include <span>
#include <utility>

#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text_encoding.h"
#include "sim/topology/parts/price_check.h"

namespace stepcast {
namespace {

/// The assumed number of preemptions per spot node and day, since price lists do not state it.
constexpr double kAssumedPreemptionsPerNodeDay = 1;

/// Returns the unit of a plain number in a copied field that holds money, or "" for other fields.
std::string_view money_unit_of(std::string_view field) {
  if (is_listed(field, "capital upfront_per_gpu setup_fee_per_gpu")) return "USD";
  if (field == "storage_price") return "USD/GB/month";
  if (field == "egress_price") return "USD/GB";
  return field == "electricity_price" ? "USD/kWh" : "";
}

/// Returns the number of instances or GPUs in stock, or 0 if the row states none.
std::int64_t stock_of(const QuoteRow& row) {
  const std::string text = row.text("available");
  return read_quoted_date(text, true) ? 0 : read_count(text).value_or(QuotedCount{}).number;
}

class SheetReader {
 public:
  SheetReader(const QuoteSheet& sheet, const ColumnMapping& mapping, GpuFinder& gpus,
              std::chrono::year_month_day today)
      : sheet_(sheet), mapping_(mapping), gpus_(gpus), today_(std::chrono::sys_days(today)) {}

  SheetReading read() && {
    for (const CsvRecord& record : sheet_.table.records) add_row(record);
    const std::vector<std::string> reasons = reasons_against_rows(has_days_first());
    for (std::size_t i = 0; i < rows_.size(); ++i)
      if (reasons[i].empty())
        read_row(rows_[i]);
      else if (reasons[i] != kSuperseded)
        leave_out(rows_[i], reasons[i]);
    reading_.has_delisted = std::ranges::count(reasons, kDelisted) > 0;
    if (const auto older = std::ranges::count(reasons, kSuperseded); older > 0)
      assume(fmt::format("each offer has its newest price, and not that of {}",
                         counted(older, "older row")));
    check_prices();
    return std::move(reading_);
  }

 private:
  static constexpr std::string_view kSuperseded = "has a newer row";
  static constexpr std::string_view kDelisted = "is missing from the newer prices";

  void assume(const std::string& text) {
    Note note = note_about_file(sheet_.table.file, assumption_note("interpreted_quote", text));
    if (std::ranges::count(reading_.notes, note) == 0) reading_.notes.push_back(std::move(note));
  }

  void warn(int line, Note note) {
    note.fields.emplace_back("file", sheet_.table.file);
    reading_.notes.push_back(warning_note(
        note.code, fmt::format("{}:{}: {}", sheet_.table.file, line, note.text), note.fields));
  }

  /// Warns of the lowest and the highest price, relative to the catalog, if they are implausible.
  void check_prices() {
    std::map<double, const QuotedOffer*> unusual;
    for (const QuotedOffer& offer : reading_.offers)
      if (!is_plausible_price(offer.price, offer.gpu.list_price))
        unusual.emplace(offer.price / offer.gpu.list_price, &offer);
    for (const auto& [ratio, offer] : unusual)
      if (ratio == (ratio < 1 ? unusual.begin()->first : unusual.rbegin()->first))
        warn(offer->line, implausible_price_note("the price of " + offer->texts.at("name"),
                                                 offer->price, offer->gpu.list_price));
  }

  void leave_out(const QuoteRow& row, const std::string& why) {
    if (reading_.left_out.empty() || reading_.left_out.back().line != row.line)
      reading_.left_out.push_back({.file = sheet_.table.file, .line = row.line, .message = why});
  }

  void add_row(const CsvRecord& record) {
    QuoteRow row{.sheet = &sheet_, .line = record.line};
    for (const QuoteColumn& column : mapping_.columns) {
      const std::string& text = column.index ? record.fields[*column.index] : column.text;
      if (!column.index && !row.of(column.field).empty()) continue;
      if (!text.empty() || column.field == "network") row.cells.push_back({&column, text});
      if (is_listed(column.field, "price setup_fee surcharge discount"))
        marks_[&column].add(read_price(text, DecimalMark::kUnknown).mark);
    }
    if (!rows_.empty()) fill_merged_cells(row, rows_.back());
    for (const QuoteCell& cell : row.of("available"))
      counts_stock_ |=
          stock_of(row) > 1 || has_word(quote_words(cell.column->text),
                                        "nodes servers instances machines vms hosts gpus");
    rows_.push_back(std::move(row));
  }

  /// A spreadsheet exports a merged cell only in its first row, so an empty cell may continue the
  /// one above. The buyer can rely only on that reading of a commitment.
  void fill_merged_cells(QuoteRow& row, const QuoteRow& above) {
    if (row.of("provider name").empty())
      for (const QuoteCell& cell : above.of("provider")) row.cells.push_back(cell);
    const bool is_same_seller = row.text("provider name") == above.text("provider name");
    if (!row.of("term months min_hours capital").empty() || term_of_row(row).is_stated()) return;
    for (const QuoteCell& cell : above.of(is_same_seller ? "term months" : "term")) {
      const QuotedTerm term = term_of_cell(cell);
      if (term.hours == 0 && term.term <= Term::kOnDemand) continue;
      row.cells.push_back(cell);
      if (!std::exchange(has_merged_cells_, true))
        warn(row.line,
             warning_note("interpreted_quote",
                          fmt::format(R"(an empty "{}" is taken as the "{}" above it, as in a )"
                                      R"(merged cell; otherwise write "on demand")",
                                      cell.column->text, cell.text)));
    }
  }

  /// Returns why each row is not valid today, or "". An unreadable date is left to read_row().
  std::vector<std::string> reasons_against_rows(bool is_day_first) const {
    const QuotedDate tomorrow = today_ + std::chrono::days(1);
    const auto identity = [](const QuoteRow& row) {
      std::string key;
      for (const QuoteCell& cell : row.of(word_list("identity")))
        key += lower_case(cell.text) + "\n";
      return key;
    };
    std::map<std::string, QuotedDate> newest;
    for (const QuoteRow& row : rows_)
      if (const auto date = read_quoted_date(row.text("valid_on"), is_day_first);
          date && *date < tomorrow)
        newest[identity(row)] = std::max(newest[identity(row)], *date);
    const auto day = [](QuotedDate date) { return std::chrono::floor<std::chrono::days>(date); };
    // An offer may have been renamed, so any newer price of its seller may have replaced it.
    const auto seller = [](const QuoteRow& row) {
      return lower_case(row.text(row.text("provider").empty() ? "name" : "provider"));
    };
    std::map<std::string, QuotedDate> newest_of_seller;
    for (const QuoteRow& row : rows_)
      newest_of_seller[seller(row)] =
          std::max(newest_of_seller[seller(row)], newest[identity(row)]);
    std::set<QuotedDate> replaced_days;
    for (const QuoteRow& row : rows_)
      if (const auto date = read_quoted_date(row.text("valid_on"), is_day_first);
          date && day(*date) < day(newest[identity(row)]))
        replaced_days.insert(day(*date));
    std::vector<std::string> reasons;
    for (const QuoteRow& row : rows_) {
      const auto date = [&](std::string_view field) {
        return read_quoted_date(row.text(field), is_day_first, field == "valid_until");
      };
      std::string& reason = reasons.emplace_back();
      if (date("valid_on") >= tomorrow)
        reason = "is valid only from " + row.text("valid_on");
      else if (date("valid_on") && date("valid_on") < newest[identity(row)])
        reason = kSuperseded;
      else if (date("valid_until").value_or(today_) < today_)
        reason = "expired on " + row.text("valid_until");
      else if (date("available") >= tomorrow)
        reason = "is available only from " + row.text("available");
      else if (date("valid_on") && !date("valid_until") &&
               (replaced_days.contains(day(*date("valid_on"))) ||
                day(*date("valid_on")) < day(newest_of_seller[seller(row)])))
        reason = kDelisted;
      if (const auto cell = sold_out_cell(row); cell && reason != kSuperseded)
        reason = fmt::format(R"(is not available ("{}"))", cell->text);
    }
    return reasons;
  }

  /// Decides dates such as 03/12/2026 by those that have only one reading.
  bool has_days_first() {
    for (const QuoteRow& row : rows_)
      for (const QuoteCell& cell : row.of("valid_on valid_until available")) {
        const auto date = read_quoted_date(cell.text, true);
        const std::vector<std::string> parts = split_at(cell.text, "/-");
        if (!date || parts[0].size() > 2 || parts.size() < 3 || parts[1].size() > 2) continue;
        if (parts[0].size() == 2 && parts[0] > "12") return is_day_first_ = true;
        if (parts[1].size() == 2 && parts[1] > "12") return false;
      }
    if (reasons_against_rows(true) == reasons_against_rows(false)) return false;
    throw Error(ErrorKind::kInput,
                {{.file = sheet_.table.file,
                  .message = "has dates that may begin with the day or with the month, which "
                             "changes the valid offers; write them as in 2026-12-03"}});
  }

  void read_row(const QuoteRow& row) {
    std::vector<QuoteCell> prices = row.of("price");
    std::erase_if(prices, [&](const QuoteCell& cell) {
      const QuotedPrice price = read_price(cell.text, sheet_.table.decimal_mark);
      return price.is_withheld || price.amount == 0;
    });
    if (prices.empty() && row.of("capital").empty())
      return leave_out(row, fmt::format("\"{}\" has no price", row.text("gpu")));
    if (prices.empty()) prices.emplace_back();
    const std::size_t first = reading_.offers.size();
    for (const QuoteCell& price : prices) try {
        add_offer(row, price);
      } catch (const Error& error) {
        Problem problem = error.problems().front();
        // A mistake in another file, such as a topology, is not one of this row.
        if (problem.file.ends_with(".json")) throw;
        problem.file = sheet_.table.file;
        problem.line = row.line;
        if (reading_.unreadable.empty() || reading_.unreadable.back().text() != problem.text())
          reading_.unreadable.push_back(std::move(problem));
      }
    // In a row with several prices, a field such as "upfront_per_gpu" is for those that can have
    // it.
    const std::span<QuotedOffer> offers = std::span(reading_.offers).subspan(first);
    for (const QuoteCell& cell : row.cells) {
      const auto lacks_it = [&](const QuotedOffer& offer) {
        return is_of_other_terms(cell.column->field, offer.texts.at("term"));
      };
      for (QuotedOffer& offer : offers)
        if (lacks_it(offer) && !std::ranges::all_of(offers, lacks_it)) {
          offer.texts.erase(cell.column->field);
          offer.numbers.erase(cell.column->field);
        }
    }
  }

  /// Parses an amount in USD. Its unit is that of the cell, or else the declared one.
  QuotedPrice amount_in(const QuoteRow& row, const QuoteCell& cell) {
    const bool has_dollars = has_word(quote_words(cell.text + " " + cell.column->text), "$ usd");
    for (const std::string& text :
         {cell.text, cell.column->text, has_dollars ? "" : row.text("remark comment")})
      if (const std::string unit = foreign_money(quote_words(text)); !unit.empty())
        throw row.error(cell, fmt::format("is in \"{}\"; give the full amounts in USD", unit));
    QuotedPrice price = read_price(cell.text, marks_[cell.column].mark(sheet_.table.decimal_mark));
    price.unit.complete(cell.column->unit);
    // Three decimals are usual only in the price of a short period.
    if (price.needs_mark && (!price.amount || (*price.amount < 1000 && price.unit.hours >= 24)))
      throw row.error(cell,
                      "has a separator that may mark thousands or decimals; write it without "
                      "thousands separators, or with two or four decimals");
    const QuotedTerm term = read_term(price.unit.rest);
    if (!price.amount || !term.is_readable || !term.unused.empty())
      throw row.error(cell, R"(is not one price; write it as in "2.10" or "$12,000/node/month")");
    return price;
  }

  /// Returns the number of GPUs that share an amount in `unit`.
  static double gpus_of_unit(const QuoteRow& row, const QuoteCell& cell, const PriceUnit& unit,
                             const QuotedSize& size) {
    if (unit.basis == PriceBasis::kGpu) return 1;
    if (unit.basis == PriceBasis::kUnstated && size.instance > 1)
      throw row.error(cell, R"(may be the price of one GPU or of several; add ":gpu-hour" or )"
                            R"(":instance-hour" to its column in --columns)");
    if (unit.basis == PriceBasis::kUnstated) return 1;
    const bool is_total = unit.basis == PriceBasis::kCluster && size.fixed > 0;
    if (!is_total && size.instance == 0)
      throw row.error(cell, "is for an unknown number of GPUs; add gpus_per_node:=N to --columns");
    return static_cast<double>(is_total ? size.fixed : size.instance);
  }

  /// Applies the row's discounts, surcharges and setup fees. `unit` is that of its price.
  void add_charges(const QuoteRow& row, const PriceUnit& unit, QuotedOffer& offer) {
    const double listed = offer.price;
    double fee = 0, fee_per_gpu = 0;
    for (QuoteCell cell : row.of("discount surcharge setup_fee")) {
      if (is_blank_cell(cell.text) || is_listed(lower_case(cell.text), "no none free waived incl*"))
        continue;
      const bool is_discount = cell.column->field == "discount";
      if (is_discount && cell.text.starts_with('-')) cell.text.erase(0, 1);
      QuotedPrice charge = amount_in(row, cell);
      PriceUnit& own = charge.unit;
      const double amount = charge.amount.value_or(0);
      if (amount == 0) continue;
      if (!own.rest.empty()) throw row.error(cell, "depends on a term; give that term its own row");
      if (cell.column->field == "setup_fee") {
        if (own.hours > 0 || own.is_percent) throw row.error(cell, "is not a one-time fee in USD");
        if (own.basis == PriceBasis::kUnstated || own.basis == PriceBasis::kCluster)
          fee += amount;
        else
          fee_per_gpu += amount / gpus_of_unit(row, cell, own, offer.size);
        continue;
      }
      const bool has_unit = own.hours > 0 || cell.text.find('$') != std::string::npos;
      if (is_discount && (own.is_percent ? amount < 1 && !cell.text.ends_with('%') : !has_unit))
        throw row.error(cell, R"(has no clear unit; write it as in "30%" or "$0.30")");
      own.complete(unit);
      offer.price += (is_discount ? -amount : amount) *
                     (own.is_percent ? listed / 100
                                     : 1 / own.hours / gpus_of_unit(row, cell, own, offer.size));
      if (offer.price <= 0) throw row.error(cell, "leaves no price; correct it or its unit");
    }
    if (fee > 0) offer.texts["setup_fee"] = number_text(fee) + " USD";
    if (fee_per_gpu > 0) offer.texts["setup_fee_per_gpu"] = number_text(fee_per_gpu) + " USD";
  }

  /// Sets the term: that of the price's cell or column, or else that of the row.
  void set_term(const QuoteRow& row, const QuoteCell& cell, const PriceUnit& unit,
                QuotedOffer& offer) {
    QuotedTerm term = read_term(unit.rest);
    if (!term.is_stated() && cell.column) term = cell.column->term;
    const auto is_hourly = [&] { return term.term && term.term < Term::kReserved; };
    if (!term.is_stated()) {
      term = term_of_row(row);
    } else if (!is_hourly() || row.of("price").size() == 1) {
      // Beside several prices, a row's commitment is that of the reserved ones.
      const QuotedTerm own = term_of_row(row);
      if (own.hours > 0 && (is_hourly() || (term.hours > 0 && term.hours != own.hours)))
        throw row.error(cell, "has another term than its row; remove one of them");
      term.hours = std::max(term.hours, own.hours);
    }
    for (const QuoteCell& remark : row.of("remark comment"))
      if (const QuotedTerm named = term_in_name(quote_words(remark.text));
          !term.is_stated() && (named.hours > 0 || named.term > Term::kOnDemand))
        throw row.error(remark, R"(may state a term; add a column "term", or term:=on-demand to )"
                                "--columns");
    const bool has_hours = !row.of("min_hours").empty();
    if (term.hours == 0 && unit.hours > 1 && !is_hourly() && !has_hours) {
      term.hours = unit.hours;
      assume(fmt::format("a price for {:.3g} days is taken as a commitment of that length",
                         unit.hours / 24));
    }
    std::vector<QuoteCell> stated = row.of("term months");
    if (stated.empty()) stated = {cell.column ? cell : row.cells.front()};
    if (is_hourly() && term.hours > 0)
      throw row.error(stated.back(), "is both hourly and a commitment; remove one of them");
    if (term.term == Term::kReserved && term.hours == 0 && !has_hours)
      throw row.error(stated.front(),
                      R"(is reserved for an unknown time; add the length, as in "1 year")");
    if (!term.is_stated() && !has_hours &&
        std::ranges::none_of(mapping_.columns, [](const QuoteColumn& column) {
          return is_listed(column.field, "term months");
        }))
      assume(unit.basis == PriceBasis::kUnstated
                 ? "a price without a unit or a term is that of one GPU for one hour, on demand"
                 : "a price without a term is taken as on demand");
    offer.texts["term"] = name_of(
        term.term.value_or(term.hours > 0 || has_hours ? Term::kReserved : Term::kOnDemand));
    if (term.hours > 0 && !has_hours) offer.numbers["months"] = term.hours / kHoursPerQuotedMonth;
    if (term.term == Term::kSpot && row.of("interruptions_per_node_day").empty()) {
      offer.numbers["interruptions_per_node_day"] = kAssumedPreemptionsPerNodeDay;
      assume(R"(a spot node is preempted once a day; "interruptions_per_node_day" changes that)");
    }
  }

  void set_size(const QuoteRow& row, QuotedOffer& offer) {
    QuotedSize& size = offer.size;
    const std::int64_t unit = std::max(size.instance, size.least), node = offer.gpu.node_gpus;
    if (unit > 1) offer.numbers["rented_in"] = static_cast<double>(unit);
    // Instances that are smaller than a node have no fast network between them.
    if (size.instance > 0 && unit == size.instance && unit < node && node <= kMaxInstanceGpus &&
        size.fixed + size.most == 0) {
      size.most = unit;
      assume(
          R"(a job uses only one instance that is smaller than a node; "max_gpus" changes that)");
    }
    require_clear_stock(row, is_day_first_);
    if (counts_stock_ && size.fixed + size.most == 0 && stock_of(row) > 0) {
      // The stock counts the row's instances, unless its heading has a unit.
      const HeadingUnits units = units_of_heading(row, row.of("available").front());
      const std::int64_t each = size.instance > 0 ? size.instance : units.nodes ? node : 1;
      size.most = stock_of(row) * (units.gpus ? 1 : each);
    }
    if (size.fixed > 0) offer.numbers["gpus"] = static_cast<double>(size.fixed);
    if (size.most > 0) offer.numbers["max_gpus"] = static_cast<double>(size.most);
  }

  void copy_fields(const QuoteRow& row, QuotedOffer& offer) const {
    offer.texts["source"] = sheet_.table.file;
    for (const auto& [column, text] : row.cells) {
      const std::string_view unit = money_unit_of(column->field);
      const bool is_text = is_listed(column->field, word_list("copied_texts"));
      if (!is_text && unit.empty() && !is_listed(column->field, word_list("copied_numbers")))
        continue;
      const ParsedNumber number = parse_table_number(text, sheet_.table.decimal_mark);
      if (is_text || number.bad != BadNumber::kNone)
        offer.texts[column->field] = text;
      else if (unit.empty())
        offer.numbers[column->field] = number.value;
      else
        offer.texts[column->field] = fmt::format("{} {}", number.value, unit);
    }
    for (const QuoteCell& cell : row.of("valid_on valid_until")) {
      const auto date = read_quoted_date(cell.text, is_day_first_);
      if (!date && !is_blank_cell(cell.text))
        throw row.error(cell, "is not a date; write it as in 2026-12-03");
      if (date && cell.column->field == "valid_on")
        offer.texts["valid_on"] = to_text(std::chrono::floor<std::chrono::days>(*date));
    }
  }

  static std::string name_of_offer(const QuoteRow& row, const QuoteCell& price,
                                   const QuotedGpu& gpu) {
    const bool has_own_gpu = price.column && !price.column->gpu.empty();
    std::vector<std::string> parts = {row.text("name")};
    if (parts.front().empty()) {
      parts = {row.text(row.of("provider").empty() ? "instance" : "provider"), row.text("region"),
               has_own_gpu ? "" : gpu.label};
      for (const QuoteCell& cell : row.of("label term"))
        if (cell.column->field == "label" || lower_case(cell.column->text) == "term")
          parts.push_back(cell.text);
    }
    if (has_own_gpu || (row.of("price").size() > 1 && price.column))
      parts.push_back(price.column->text);
    const std::string name = fmt::format("{}", fmt::join(parts, " "));
    return fmt::format("{}", fmt::join(split_at(name, " \n\t"), " "));
  }

  /// `cell` has the price. Its column is null for owned GPUs.
  void add_offer(const QuoteRow& row, const QuoteCell& cell) {
    const std::string name =
        cell.column && !cell.column->gpu.empty() ? cell.column->gpu : row.text("gpu");
    if (is_blank_cell(name)) {
      const std::string count = row.text("gpus_per_node gpu_count");
      if (count.starts_with('0') || (count.empty() && !row.of("instance").empty()))
        return leave_out(row, "has no GPU");
      throw Error(ErrorKind::kInput, "has no GPU; fill in each row, or add gpu:=NAME to --columns");
    }
    QuotedOffer offer{.line = row.line, .gpu = gpus_.find(name, row)};
    const QuotedGpu& gpu = offer.gpu;
    if (gpu.topology.empty())
      return leave_out(row,
                       fmt::format("\"{}\" is not a shipped GPU, in this form and size", name));
    QuotedPrice price = cell.column ? amount_in(row, cell) : QuotedPrice{};
    PriceUnit& unit = price.unit;
    for (const QuoteCell& other : row.of("unit")) {
      const PriceUnit stated = read_price_unit(quote_words(other.text));
      if (!stated.rest.empty())
        throw row.error(other,
                        R"(is not a unit in USD, such as "per GPU hour"; convert the price)");
      unit.complete(stated);
    }
    if (unit.is_percent) throw row.error(cell, "is not a price in USD");
    if (unit.hours == 0) unit.hours = 1;
    offer.texts["term"] = name_of(Term::kOnDemand);
    if (!mapping_.ignores_terms) set_term(row, cell, unit, offer);
    const bool is_per_instance = unit.basis == PriceBasis::kInstance;
    offer.size = size_of_row(row, gpu, is_per_instance, offer.numbers.contains("months"));
    if (is_per_instance && unit.gpus > 0) offer.size.instance = unit.gpus;
    const bool is_node =
        gpu.is_machine || has_word(quote_words(cell.text + " " + row.text("unit")), "node server");
    if (is_per_instance && offer.size.instance == 0 && is_node && gpu.node_gpus <= kMaxInstanceGpus)
      offer.size.instance = gpu.node_gpus;
    set_size(row, offer);
    copy_fields(row, offer);
    if (price.amount) {
      offer.price = *price.amount / unit.hours / gpus_of_unit(row, cell, unit, offer.size);
      add_charges(row, unit, offer);
      offer.texts["price_per_gpu_hour"] = number_text(offer.price) + " USD/h";
    }
    offer.texts["name"] = name_of_offer(row, cell, gpu);
    offer.texts["topology"] = gpu.topology;
    offer.texts["network"] = network_of_row(row);
    if (gpu.has_unknown_words) assume(fmt::format("\"{}\" is taken as {}", name, gpu.device));
    if (price.is_lowest) assume("a price \"from\" is taken as it is; a quote may be higher");
    reading_.offers.push_back(std::move(offer));
  }

  const QuoteSheet& sheet_;
  const ColumnMapping& mapping_;
  GpuFinder& gpus_;
  QuotedDate today_;
  bool is_day_first_ = false, has_merged_cells_ = false;
  bool counts_stock_ = false;  ///< If not, a 1 under `available` is a yes.
  std::vector<QuoteRow> rows_;
  std::map<const QuoteColumn*, MarkCounts> marks_;  ///< the decimal marks of each column's amounts

  SheetReading reading_;
};

}  // namespace

SheetReading read_quotes(const QuoteSheet& sheet, const ColumnMapping& mapping, GpuFinder& gpus,
                         std::chrono::year_month_day today) {
  return SheetReader(sheet, mapping, gpus, today).read();
}

}  // namespace stepcast

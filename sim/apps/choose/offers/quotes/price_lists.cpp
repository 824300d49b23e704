#include "sim/apps/choose/offers/quotes/price_lists.h"

#include <algorithm>
#include <cmath>
#include <optional>
#include <set>
#include <utility>

#include "sim/apps/choose/offers/quotes/quote_rows.h"
#include "sim/base/numerics/arithmetic.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text_encoding.h"
#include "sim/scenario/gpus/gpu_names.h"
#include "sim/topology/parts/price_check.h"

namespace stepcast {
namespace {

/// The plausible range of a provider's price per GPU, relative to stepcast's built-in list price.
/// The range is narrow enough that a price for 8 GPUs can nearly always be distinguished from a
/// price for one GPU.
constexpr double kLowestPriceRatio = 0.25, kHighestPriceRatio = 3;
/// No market explains a price that differs from the list price by this factor.
constexpr double kAbsurdPriceRatio = 30;
/// The assumed number of preemptions per spot node and day, since price lists do not state it. The
/// user is warned about this assumption.
constexpr double kAssumedPreemptionsPerNodeDay = 1;

/// The standard names of a price column. With one of these names, prices are per GPU by default,
/// and a "gpus" column gives the fixed size of the cluster instead of the size of an instance.
constexpr std::string_view kPlainPriceHeadings =
    "price_per_gpu_hour price price_usd price_per_hour price_per_hour_usd price_hr price_h "
    "hourly_price usd_per_hour usd_per_gpu_hour usd_h";

/// One price from a vendor's table, with the GPU model, GPU count, rental term and unit parsed from
/// its row and column heading.
struct SheetPrice {
  QuoteRow row;
  QuotedGpu gpu;
  QuotedSize size;
  RowTerm row_term;
  QuoteCell cell = {};  ///< the price's cell; its column is null for owned GPUs
  double amount = 0;
  PriceUnit unit = {};
  /// The row's other prices for the same offer, which are not used.
  std::vector<std::pair<QuoteCell, QuotedPrice>> dropped = {};

  double hourly() const { return amount / unit.package / (unit.hours > 0 ? unit.hours : 1); }
  bool has_plain_heading() const {
    return cell.column == nullptr || is_listed(cell.column->name, kPlainPriceHeadings);
  }

  /// Returns whether this is a small amount for an unknown item, such as "InfiniBand ($/h)".
  bool is_surcharge_of(const SheetPrice& rent) const {
    const auto per_gpu = [&](const SheetPrice& of) {
      return of.hourly() /
             static_cast<double>(of.unit.basis == PriceBasis::kInstance ? gpu.node_gpus : 1);
    };
    const QuotedTerm term = read_term(unit.rest);
    return !term.unused.empty() && !term.term && term.hours == 0 &&
           per_gpu(*this) < 0.4 * per_gpu(rent) &&
           (gpu.list_price == 0 || per_gpu(*this) < kLowestPriceRatio * gpu.list_price);
  }

  bool fits_one_node(std::int64_t gpus) const {
    return gpus <= std::clamp<std::int64_t>(gpu.node_gpus, 8, kMaxInstanceGpus);
  }

  /// Returns the number of GPUs that the price's row mentions, or 0 if it mentions none. The price
  /// may be for all these GPUs or for one.
  std::int64_t stated_gpus() const {
    if (unit.gpus > 0) return unit.gpus;
    if (size.instance_gpus > 0) return size.instance_gpus;
    if (gpu.count > 0) return gpu.count;
    if (size.count.counts_gpus && size.count.bound == CountBound::kExact) return size.count.number;
    for (const QuoteCell& product : row.cells(ColumnRole::kProduct))
      if (const DescribedGpu name = read_gpu_name(product.text, row.known_gpus());
          !name.model.empty() && name.count > 0)
        return name.count;
    return 0;
  }

  /// Returns the number of GPUs per instance, or 0 if the row does not state it.
  std::int64_t instance_gpus() const {
    const std::int64_t gpus = stated_gpus();
    return size.instance_gpus > 0 || unit.gpus > 0 || fits_one_node(gpus) ? gpus : 0;
  }

  /// Infers whether the price is for one GPU or for several, by comparing it with stepcast's
  /// built-in list price. Returns kUnstated if both interpretations are plausible, or neither is.
  PriceBasis plausible_basis() const {
    std::int64_t gpus = stated_gpus();
    if (gpus <= 0) gpus = gpu.is_machine ? gpu.node_gpus : 1;
    if (gpus == 1) return PriceBasis::kGpu;
    if (gpu.list_price == 0) return PriceBasis::kUnstated;
    const double ratio = hourly() / gpu.list_price;
    const bool may_be_one = ratio <= kHighestPriceRatio;
    if (may_be_one == (ratio / static_cast<double>(gpus) >= kLowestPriceRatio))
      return PriceBasis::kUnstated;
    if (may_be_one) return PriceBasis::kGpu;
    return stated_gpus() > 0 && instance_gpus() == 0 ? PriceBasis::kAllGpus : PriceBasis::kInstance;
  }
};

class SheetReader {
 public:
  SheetReader(const QuoteSheet& sheet, const Library& library) : sheet_(sheet), library_(library) {
    for (const auto& [line, text] : sheet.captions) {
      if (commitment_hours(text) > 0) commitment_line_ = line;
      if (const QuoteWords words = quote_words(text);
          !foreign_currency(words).empty() || !money_scale(words).empty())
        money_captions_[line] = text;
    }
  }

  std::vector<QuotedOffer> read(const NoteListener& note) {
    for (const CsvRecord& record : sheet_.table.records) {
      collect_errors([&] { read_row(QuoteRow(sheet_, record)); });
      for (std::size_t i = 0; i < record.fields.size(); ++i)
        if (!record.fields[i].empty()) last_filled_[i] = &record;
    }
    std::vector<QuotedOffer> offers;
    for (const SheetPrice& price : prices_) {
      if (surcharges_.contains(price.cell.column))
        leave_out(price.row, "\"" + price.cell.text + "\" is in a column of surcharges");
      else
        collect_errors([&] { offers.push_back(offer_of(price)); });
    }
    if (offers.empty() && errors_.empty()) errors_ = left_out_;
    std::ranges::stable_sort(errors_, {}, &Problem::line);
    if (!errors_.empty()) throw Error(ErrorKind::kInput, errors_);
    for (const Problem& problem : left_out_)
      note(warning_note(
          "unusable_quote",
          problem.file + ":" + std::to_string(problem.line) + ": left out: " + problem.message,
          {{"file", problem.file}, {"line", std::to_string(problem.line)}}));
    for (const auto& [code, text, lines] : readings_)
      note(warning_note(code, place_of(lines) + ": " + text, {{"file", sheet_.table.file}}));
    return offers;
  }

 private:
  template <typename Work>
  void collect_errors(const Work& work) {
    try {
      work();
    } catch (const Error& error) {
      errors_.insert(errors_.end(), error.problems().begin(), error.problems().end());
    }
  }

  /// Records the assumption `text` about `row`, to be reported to the user. Rows with the same
  /// assumption are reported in one message.
  void state(const QuoteRow& row, const std::string& text,
             std::string_view code = "interpreted_quote") {
    auto known = std::ranges::find(readings_, text, &Reading::text);
    if (known == readings_.end()) known = readings_.insert(known, {code, text, {}});
    known->lines.insert(row.record().line);
  }

  void state_unused(const QuoteRow& row, const QuoteCell& unused) {
    state(row,
          unused.text + " in column \"" + unused.column->name +
              "\" is ignored; check that it does not change the offer",
          "unused_quote_words");
  }

  /// Reports the empty cells of `row` that may continue a cell above them. A spreadsheet exports a
  /// merged cell only in its first row.
  void state_empty_cells(const QuoteRow& row) {
    const auto seller = [](const QuoteRow& of) {
      return of.field(of.field("provider").empty() ? "name" : "provider");
    };
    for (std::size_t i = 0; i < sheet_.columns.size(); ++i) {
      const QuoteColumn& column = sheet_.columns[i];
      if (!row.record().fields[i].empty()) continue;
      const bool is_term = column.role == ColumnRole::kTerm;
      if (column.role == ColumnRole::kNetwork && has_word(column.words, "infiniband ib rdma") &&
          network_of_row(row).empty())
        state(row, "an empty \"" + column.name +
                       R"(" is taken as the shipped network; otherwise write "no")");
      if (!last_filled_.contains(i) ||
          !(is_term || column.role == ColumnRole::kCount || column.role == ColumnRole::kPriceUnit ||
            column.role == ColumnRole::kNetwork))
        continue;
      const QuoteRow above(sheet_, *last_filled_.at(i));
      const std::string& text = above.record().fields[i];
      const QuotedTerm term = read_term(quote_words(text), kHoursPerQuotedMonth);
      if (is_term && term.term.value_or(Term::kOnDemand) == Term::kOnDemand &&
          term.hours + term.billing_hours <= 1)
        continue;
      if (const QuotedTerm own = term_of_row(row).quoted;
          is_term && (own.hours > 0 || own.term.value_or(Term::kReserved) != Term::kReserved))
        continue;
      // Another seller's empty cell is the usual way to state no size.
      if (is_term || seller(row).empty() || seller(row) == seller(above))
        state(row, "an empty \"" + column.name + "\" is taken as " +
                       (is_term ? "no commitment" : "not stated") + ", not as the \"" + text +
                       "\" above it; if the cells were merged, fill in each row");
    }
  }

  std::string place_of(const std::set<int>& lines) const {
    constexpr std::size_t kMaxLines = 8;
    std::string place = sheet_.table.file;
    if (lines.size() == sheet_.table.records.size()) return place;
    std::size_t shown = 0;
    for (const int line : lines) {
      if (shown == kMaxLines) return place + ",...";
      place += (shown++ == 0 ? ":" : ",") + std::to_string(line);
    }
    return place;
  }

  void leave_out(const QuoteRow& row, const std::string& why) {
    left_out_.push_back({.file = sheet_.table.file, .line = row.record().line, .message = why});
  }

  bool has_column(ColumnRole role) const {
    return std::ranges::count(sheet_.columns, role, &QuoteColumn::role) > 0;
  }

  void read_row(const QuoteRow& row) {
    std::vector<QuoteCell> cells = row.cells(ColumnRole::kPrice);
    const std::string withheld = cells.empty() ? "" : " (\"" + cells.front().text + "\")";
    std::erase_if(cells, [&](const QuoteCell& cell) {
      return read_price(cell.text, sheet_.table.decimal_mark).is_withheld;
    });
    const QuotedGpu gpu = gpu_of_row(row, library_);
    if (cells.empty() && row.field("capital").empty() && has_column(ColumnRole::kPrice))
      return leave_out(row, "\"" + gpu.cell.text + "\" has no price" + withheld);
    if (!gpu.cell.column && !cells.empty())
      throw row.error(cells.front(),
                      "has no GPU in its row; if cells were merged, fill in each row");
    if (!gpu.missing.empty()) return leave_out(row, gpu.missing);
    if (!gpu.reading.empty()) state(row, "\"" + gpu.cell.text + "\" is taken as " + gpu.reading);
    const SheetPrice common{row, gpu, size_of_row(row, gpu), term_of_row(row)};
    for (const QuoteCell& unused : unused_text_of_row(row)) state_unused(row, unused);
    state_empty_cells(row);
    if (const QuotedCount& count = common.size.count;
        count.is_order_assumed && count.gpus_per_node != gpu.node_gpus)
      state(row, "\"" + common.size.cell.text +
                     R"(" is taken as nodes x GPUs; otherwise write it as in "8 GPUs x 4 nodes")");
    if (cells.empty()) prices_.push_back(common);
    const std::size_t first = prices_.size();
    for (const QuoteCell& cell : cells) add_price(with_price(common, cell), first);
  }

  /// Appends `price` to `prices_`. A row of the price list may quote one offer in several units,
  /// such as per GPU and per instance. Only one of those prices is kept, preferably the one per GPU
  /// hour, which is the most exact. The row's earlier prices start at index `first_of_row`.
  void add_price(SheetPrice price, std::size_t first_of_row) {
    const auto offer_key = [](const SheetPrice& each) {
      return std::pair(each.unit.rest,
                       each.row_term.quoted.hours > 0 ? 1 : std::max(each.unit.hours, 1.0));
    };
    const auto exactness = [](const SheetPrice& each) {
      return std::pair(each.unit.hours <= 1, each.unit.basis == PriceBasis::kGpu);
    };
    for (std::size_t i = first_of_row; i < prices_.size(); ++i)
      if (const bool is_same = offer_key(prices_[i]) == offer_key(price);
          is_same || price.is_surcharge_of(prices_[i]) || prices_[i].is_surcharge_of(price)) {
        if (is_same ? exactness(price) > exactness(prices_[i]) : prices_[i].is_surcharge_of(price))
          std::swap(prices_[i], price);
        if (!is_same) surcharges_.insert(price.cell.column);
        auto& dropped = prices_[i].dropped;
        dropped.insert(dropped.end(), price.dropped.begin(), price.dropped.end());
        dropped.emplace_back(price.cell, QuotedPrice{.amount = price.amount, .unit = price.unit});
        return;
      }
    prices_.push_back(std::move(price));
  }

  /// Throws if a caption, a remark or an ignored cell names another currency or a scale for the
  /// price in `cell`. `own` has the words of the price, its unit and its heading.
  void require_dollars_in_context(const QuoteRow& row, const QuoteCell& cell,
                                  const QuoteWords& own) const {
    const auto check = [&](int line, const std::string& text) {
      const QuoteWords words = words_without_false_units(text);
      std::string unit = foreign_currency(words);
      const auto says_in = [&](const std::string& name) {
        const QuoteWords phrase = {"in", name};
        return std::search(words.begin(), words.end(), phrase.begin(), phrase.end()) != words.end();
      };
      // A "$" at the price rules out the euro, but not another dollar. "A $5 fee" names no "A$".
      if (has_word(own, "usd") || says_in("usd") || (has_word(words, "usd") && !says_in(unit)) ||
          (has_word(own, "$") && !is_listed(unit, "*d *$ *dollar mxn clp ars cop")) ||
          lower_case(text).find(unit) == std::string::npos)
        unit.clear();
      if (unit.empty() && !money_scale(quote_words(text)).empty()) unit = money_scale(words);
      if (!unit.empty())
        throw row.error(cell, "may be in \"" + unit + "\", as line " + std::to_string(line) +
                                  " says; give the prices in USD, and remove that text");
    };
    for (const auto& [line, text] : money_captions_) check(line, text);
    for (const QuoteCell& remark : row.cells(ColumnRole::kRemark))
      check(row.record().line, remark.text);
    for (const QuoteCell& other : row.cells(ColumnRole::kIgnored))
      if (other.text.size() == 3) check(row.record().line, other.text);
  }

  /// Completes the unit of `price`. `sources` has the words of its cell, of the row's unit columns
  /// and of its heading, in that order.
  void complete_unit(SheetPrice& price, const std::vector<QuoteWords>& sources) {
    const PriceUnit heading = read_price_unit(sources.back());
    // The row's unit belongs to the prices whose headings lack one.
    const auto needs_unit = [](const QuoteCell& cell) {
      const PriceUnit unit = read_price_unit(cell.column->words);
      return unit.basis == PriceBasis::kUnstated || unit.hours == 0;
    };
    for (std::size_t i = 1; i < sources.size(); ++i) {
      const PriceUnit unit = read_price_unit(sources[i]);
      const bool differs = (unit.basis != PriceBasis::kUnstated && unit.basis != heading.basis) ||
                           (unit.hours > 0 && unit.hours != heading.hours);
      if (differs && !needs_unit(price.cell)) {
        if (std::ranges::any_of(price.row.cells(ColumnRole::kPrice), needs_unit)) continue;
        throw price.row.error(price.cell,
                              "has the unit " + cited_words(sources[i]) +
                                  " in its row and another in its heading; remove one of them");
      }
      if ((unit.basis != heading.basis && unit.basis != PriceBasis::kUnstated &&
           heading.basis != PriceBasis::kUnstated) ||
          (unit.hours != heading.hours && unit.hours > 0 && heading.hours > 0))
        state(price.row,
              "the unit " + cited_words(sources[i]) + " overrides the heading \"" +
                  price.cell.column->name + "\"; remove one of them",
              "unused_quote_words");
      if (price.unit.basis == PriceBasis::kUnstated) {
        price.unit.basis = unit.basis;
        price.unit.package = unit.package;
      }
      if (price.unit.hours == 0) price.unit.hours = unit.hours;
      if (price.unit.gpus == 0) price.unit.gpus = unit.gpus;
      price.unit.rest.insert(price.unit.rest.end(), unit.rest.begin(), unit.rest.end());
    }
    // In "per GPU (256 GPUs)" and "total (256 GPUs)", the count is not the size of an instance.
    if (price.fits_one_node(price.unit.gpus)) return;
    if (price.unit.basis == PriceBasis::kGpu) {
      state_unused(price.row, {price.cell.column, cited_words({counted(price.unit.gpus, "GPU")})});
      price.unit.gpus = 0;
    } else if (const QuotedCount& count = price.size.count;
               count.counts_nodes && count.number > 1 &&
               count.number * price.gpu.node_gpus == price.unit.gpus) {
      price.unit.basis = PriceBasis::kAllGpus;
      price.unit.gpus = 0;
    }
  }

  /// Returns `price` with its amount parsed from `cell`. The unit is taken from the cell itself if
  /// stated there, otherwise from the row's unit columns, and otherwise from the column heading.
  SheetPrice with_price(SheetPrice price, const QuoteCell& cell) {
    const QuoteRow& row = price.row;
    std::vector<QuoteWords> sources = {quote_words(cell.text)};
    std::string currency;
    for (const QuoteCell& unit : row.cells(ColumnRole::kPriceUnit)) {
      sources.push_back(quote_words(unit.text));
      if (has_word(unit.column->words, "currency") && !has_word(sources.back(), "usd $ us"))
        currency = lower_case(unit.text);
    }
    sources.push_back(cell.column->words);
    for (const QuoteWords& words : sources)
      if (currency.empty()) currency = foreign_currency(words);
    if (!currency.empty())
      throw row.error(cell,
                      "is in the currency \"" + currency +
                          "\", and stepcast has no exchange rates; convert the prices to USD");
    QuoteWords own;
    for (const QuoteWords& words : sources) {
      if (const std::string scale = money_scale(words); !scale.empty())
        throw row.error(cell, "is scaled by \"" + scale + "\"; write the full amounts in USD");
      own.insert(own.end(), words.begin(), words.end());
    }
    require_dollars_in_context(row, cell, own);
    const MarkCounts& marks =
        sheet_.marks[static_cast<std::size_t>(cell.column - sheet_.columns.data())];
    const QuotedPrice quoted = read_price(cell.text, marks.mark(sheet_.table.decimal_mark));
    const auto ambiguity = [&] {
      return row.error(cell,
                       "has a separator that may mark thousands or decimals; write it without "
                       "thousands separators, or with two or four decimals");
    };
    if (quoted.needs_mark && !quoted.amount && read_price(cell.text, DecimalMark::kPoint).amount)
      throw ambiguity();
    if (!quoted.amount)
      throw row.error(cell,
                      "is not one price; write it as in \"2.10\", \"$2.10/GPU/hr\" or "
                      "\"$12,000/node/month\"");
    if (quoted.is_lowest || has_word(own, "from"))
      state(row, "a price \"from\" is taken as it is; a quote may be higher");
    if (row.field("upfront_per_gpu").empty() && !has_word(own, "effective") &&
        (has_word(own, "partial") || has_word(quote_words(price.row_term.cell.text), "partial")))
      state(row,
            "a partial prepayment is taken as part of the price; otherwise add a column "
            "\"upfront_per_gpu\"");
    price.cell = cell;
    price.amount = *quoted.amount;
    price.unit = quoted.unit;
    if (!quoted.aside.empty())
      price.dropped.emplace_back(
          QuoteCell{cell.column, quoted.aside},
          read_price(quoted.aside.substr(1), marks.mark(sheet_.table.decimal_mark)));
    complete_unit(price, sources);
    // Three decimals are usual only in the price of a short period.
    if (quoted.needs_mark && price.amount < 1000 && price.unit.hours >= 24) throw ambiguity();
    return price;
  }

  /// Infers whether `price` is per GPU, per instance or a total. The evidence is the other prices
  /// that the same provider lists in the same column. Returns kUnstated if those prices disagree or
  /// give no indication.
  PriceBasis basis_of_column(const SheetPrice& price) const {
    std::set<PriceBasis> bases;
    for (const SheetPrice& other : prices_)
      if (other.cell.column == price.cell.column && other.stated_gpus() > 1 &&
          other.unit.basis == PriceBasis::kUnstated &&
          other.row.field("provider") == price.row.field("provider"))
        bases.insert(other.plausible_basis());
    bases.erase(PriceBasis::kUnstated);
    return bases.size() == 1 ? *bases.begin() : PriceBasis::kUnstated;
  }

  PriceBasis basis_of(const SheetPrice& price) {
    if (price.unit.basis != PriceBasis::kUnstated) return price.unit.basis;
    PriceBasis basis = price.plausible_basis();
    const bool is_plain = price.has_plain_heading() && price.size.instance_gpus == 0;
    if (basis == PriceBasis::kUnstated)
      basis = is_plain ? PriceBasis::kGpu : basis_of_column(price);
    if (basis == PriceBasis::kUnstated)
      throw price.row.error(price.cell,
                            "may be the price of one GPU or of several; add \"per GPU\" or \"per "
                            "instance\" to the heading or the cell");
    const std::string prices = "prices under \"" + price.cell.column->name + "\" are taken ";
    if (basis != PriceBasis::kGpu)
      state(price.row, prices + (basis == PriceBasis::kInstance ? "per instance" : "for all GPUs") +
                           ", because they are too high for one GPU; otherwise add \"per GPU\"");
    else if (price.stated_gpus() > 1 && (!is_plain || price.plausible_basis() != basis))
      state(price.row, prices + "per GPU; otherwise add \"per instance\"");
    return basis;
  }

  std::int64_t node_size(const SheetPrice& price) {
    if (const std::int64_t gpus = price.instance_gpus(); gpus > 0) return gpus;
    if (price.gpu.node_gpus > kMaxInstanceGpus)
      throw price.row.error(
          price.gpu.cell, "is sold in instances of several sizes; add a column \"GPUs per node\"");
    state(price.row, "a node is taken to have " + counted(price.gpu.node_gpus, "GPU") +
                         "; otherwise add a column \"GPUs per node\"");
    return price.gpu.node_gpus;
  }

  /// Sets the offer's rental term (on demand, reserved, ...) and the length of its commitment. A
  /// term in the price's cell or column heading overrides the row's term columns.
  void set_term(const SheetPrice& price, QuotedOffer& offer) {
    const QuotedTerm own = read_term(price.unit.rest);
    const QuotedTerm& of_row = price.row_term.quoted;
    const bool is_own = own.term || own.hours > 0;
    const QuoteCell& cell =
        is_own || !price.row_term.cell.column ? price.cell : price.row_term.cell;
    std::optional<Term> term = is_own ? own.term : of_row.term;
    const bool is_hourly = term == Term::kOnDemand || term == Term::kSpot;
    double hours = own.hours > 0 || (is_own && is_hourly) ? own.hours : of_row.hours;
    if (!own.is_readable)
      throw price.row.error(price.cell,
                            "has no single term; write its heading as in \"1-year price\"");
    if (is_hourly && hours > 0)
      throw price.row.error(cell, "is a commitment, but the term is " +
                                      std::string(name_of(*term)) + "; remove one of them");
    const bool has_hours = !price.row.field("min_hours").empty();
    const double period = std::max({price.unit.hours, own.billing_hours, of_row.billing_hours});
    if (hours == 0 && period > 1 && !is_hourly && !has_hours) {
      hours = period;
      state(price.row, "a price or a bill for " + number_text(hours / 24, 3) +
                           " days is taken as a commitment of that length; otherwise state "
                           "the term, such as \"on demand\", in a column \"term\"");
    }
    if (hours > 0 && cell.column->role != ColumnRole::kTerm && cell.column != price.cell.column)
      state(price.row, "\"" + cell.text + "\" is taken as a commitment of " +
                           number_text(hours / 24, 4) + " days");
    if (term == Term::kReserved && hours == 0 && !has_hours)
      throw price.row.error(cell,
                            "is reserved for an unknown time; add the length, as in \"1 year "
                            "reserved\", or a column \"months\"");
    if (!term) term = hours > 0 || has_hours ? Term::kReserved : Term::kOnDemand;
    offer.texts["term"] = name_of(*term);
    if (hours > 0) offer.numbers["months"] = hours / kHoursPerQuotedMonth;
    if (term == Term::kSpot && price.row.field("interruptions_per_node_day").empty()) {
      offer.numbers["interruptions_per_node_day"] = kAssumedPreemptionsPerNodeDay;
      state(price.row,
            "a spot node is taken to be preempted once a day; a column "
            "\"interruptions_per_node_day\" changes that");
    }
    // Among several prices, the row's term may belong to another one.
    const bool has_row_term = own.hours > 0 || price.row.cells(ColumnRole::kPrice).size() == 1;
    if (has_row_term &&
        (of_row.hours > hours || (of_row.term == Term::kSpot && term != Term::kSpot)))
      state_unused(price.row,
                   {price.row_term.cell.column, cited_words({price.row_term.cell.text})});
    else if (!has_hours &&
             (own.bills_beyond(hours) || ((has_row_term || !is_own) && of_row.bills_beyond(hours))))
      state(price.row,
            "a term or a bill of " +
                number_text(std::max(own.billing_hours, of_row.billing_hours) / 24, 3) +
                " days is ignored beside a shorter term; remove one of them",
            "unused_quote_words");
    if (is_own || of_row.hours > 0 || has_hours) return;
    if (commitment_line_ > 0 && price.cell.column && price.row.cells(ColumnRole::kTerm).empty())
      throw price.row.error(price.cell, "may need the commitment that line " +
                                            std::to_string(commitment_line_) +
                                            " states; add a column \"term\", and fill it in");
    if (hours == 0 && !has_column(ColumnRole::kTerm))
      state(price.row, price.unit.basis == PriceBasis::kUnstated && price.unit.hours <= 1 &&
                               price.stated_gpus() == 0 && !price.gpu.is_machine &&
                               price.hourly() == price.amount
                           ? "has no column \"term\", so each price is taken as that of one GPU "
                             "for one hour, on demand"
                           : "has no column \"term\", so prices are taken as on demand");
  }

  /// Sets the offer's fixed or maximum GPU count, and the multiple in which its GPUs are billed.
  /// Returns the total number of GPUs that the price's row states. If the row states none, returns
  /// the GPUs per instance.
  std::int64_t set_size(const SheetPrice& price, PriceBasis basis, QuotedOffer& offer) {
    const QuotedCount& count = price.size.count;
    const QuoteColumn* const column = price.size.cell.column;
    const bool is_per_instance = basis == PriceBasis::kInstance;
    // A quantity without a unit counts nodes if the row sells instances, and GPUs otherwise.
    const auto is_in_nodes = [&](const QuotedCount& of) {
      return of.counts_nodes || (!of.counts_gpus && of.number > 0 &&
                                 (is_per_instance || price.size.instance_gpus > 1));
    };
    const bool counts_nodes = is_in_nodes(count);
    const std::int64_t gpus = count.number * (counts_nodes ? node_size(price) : 1);
    // The bill depends on the size of a node, so a count in the other unit must confirm that size.
    if (count.restated > 0 && (counts_nodes || is_per_instance || price.size.instance_gpus > 1))
      if (const std::int64_t node = node_size(price);
          counts_nodes ? count.restated != gpus && count.restated != node
                       : count.restated != divided_up(gpus, node))
        throw price.row.error(price.size.cell,
                              "does not agree with nodes of " + counted(node, "GPU") +
                                  "; correct it, or add a column \"GPUs per node\"");
    const bool is_plain =
        column && column->name == "gpus" && price.has_plain_heading() && !is_per_instance;
    const bool is_one_node = !counts_nodes && price.fits_one_node(gpus);
    const bool is_committed = offer.numbers.contains("months");
    const bool has_limit = !price.row.field("max_gpus").empty();
    std::int64_t instance = price.size.instance_gpus;
    std::int64_t least =
        price.size.least.number * (is_in_nodes(price.size.least) ? node_size(price) : 1);
    if (gpus > 0 && count.bound == CountBound::kAtMost) {
      offer.numbers["max_gpus"] = static_cast<double>(gpus);
    } else if (gpus > 0 && count.bound == CountBound::kAtLeast &&
               (is_one_node || count.number == 1 || has_limit)) {
      least = gpus;
    } else if (gpus > 0 && !is_plain && is_one_node && (is_per_instance || !is_committed)) {
      instance = gpus;
      state(price.row,
            "\"" + column->name +
                "\" is taken as the size of an instance; for a fixed size, write \"1 node\"");
    } else if (gpus > 0) {
      offer.numbers["gpus"] = static_cast<double>(gpus);
      if (!is_plain)
        state(price.row, "\"" + column->name + "\" is taken as a fixed number of " +
                             (counts_nodes ? "nodes" : "GPUs") +
                             ", all of which are paid; for a limit, use a column \"max_gpus\"");
    }
    if (instance == 0 && is_per_instance) instance = node_size(price);
    if (instance != price.gpu.node_gpus) offer.machine_gpus = instance;
    std::int64_t unit = instance;
    if (least > std::max<std::int64_t>(unit, 1)) {
      unit = least;
      state(price.row,
            "GPUs are taken to be billed in multiples of the minimum; a column \"rented_in\" "
            "changes that");
    }
    if (unit > 1 && price.row.field("rented_in").empty())
      offer.numbers["rented_in"] = static_cast<double>(unit);
    // Limit the job to one instance if instances are smaller than a node, because such instances
    // have no fast network between them.
    const bool is_part =
        instance > 0 && instance < price.gpu.node_gpus && price.gpu.node_gpus <= kMaxInstanceGpus;
    if (is_part && !offer.numbers.contains("gpus") && !offer.numbers.contains("max_gpus") &&
        !has_limit && least <= instance) {
      offer.numbers["max_gpus"] = static_cast<double>(instance);
      state(
          price.row,
          "a job is taken to use only one of the instances that are smaller than a node; a column "
          "\"max_gpus\" changes that");
    } else if (is_part && gpus != instance) {
      state(price.row, "instances of " + counted(instance, "GPU") + " are predicted as nodes of " +
                           std::to_string(price.gpu.node_gpus) +
                           "; for their real network, name a topology file in place of the GPU");
    }
    return gpus > 0 ? gpus : instance;
  }

  void set_price(const SheetPrice& price, std::int64_t gpus, QuotedOffer& offer) {
    if (gpus == 0)
      throw price.row.error(price.cell,
                            "is a total, but the row has no size; add a column \"gpus\"");
    const double per_gpu = price.hourly() / static_cast<double>(gpus);
    offer.texts["price_per_gpu_hour"] = number_text(per_gpu) + " USD/h";
    const QuoteWords unused = read_term(price.unit.rest).unused;
    if (!unused.empty()) state_unused(price.row, {price.cell.column, cited_words(unused)});
    if (is_plausible_price(per_gpu, price.gpu.list_price)) return;
    const double ratio = per_gpu / price.gpu.list_price;
    const bool has_whole_unit = price.unit.basis != PriceBasis::kUnstated && price.unit.hours > 0;
    const std::string caveat =
        number_text(per_gpu, 4) + " USD per GPU hour, which is " + number_text(ratio, 3) +
        " times the shipped price; " +
        (has_whole_unit ? "check its unit, currency and decimal mark"
                        : R"(state its unit, as in "per GPU hour" or "per node per month")");
    const double most = has_whole_unit ? kAbsurdPriceRatio : 2 * kHighestPriceRatio;
    // An unused word beside a high price is probably its currency.
    if (has_whole_unit && !unused.empty() && ratio > 1.5 * kHighestPriceRatio)
      throw price.row.error(
          price.cell, "has the unknown words " + cited_words(unused) + " and would be " + caveat);
    const bool is_as_typed = price.has_plain_heading() && (price.unit.hours <= 1 || ratio > 1);
    if (!is_as_typed && (ratio > most || ratio < 1 / kAbsurdPriceRatio))
      throw price.row.error(price.cell, "would be " + caveat);
    state(price.row, "\"" + price.cell.text + "\" is taken as " + caveat,
          has_whole_unit ? "implausible_price" : "interpreted_quote");
  }

  /// Reports the dropped prices by column, unless they restate the price `per_gpu` and hour in
  /// another unit.
  void state_dropped(const SheetPrice& price, double per_gpu, std::int64_t all_gpus) {
    for (const auto& [cell, other] : price.dropped) {
      const double hours = other.unit.hours > 0 ? other.unit.hours : price.amount / price.hourly();
      std::int64_t gpus = price.instance_gpus() > 0 ? price.instance_gpus() : price.gpu.node_gpus;
      if (other.unit.basis == PriceBasis::kGpu) gpus = 1;
      if (other.unit.basis == PriceBasis::kAllGpus) gpus = all_gpus;
      // Vendors round, and their months have 720 to 744 hours.
      const double ratio = other.amount.value_or(0) / other.unit.package / hours / per_gpu,
                   tolerance = hours == 1 ? 0.005 : 0.02;
      const bool restates =
          std::abs(ratio / static_cast<double>(gpus) - 1) <= tolerance ||
          (other.unit.basis == PriceBasis::kUnstated && std::abs(ratio - 1) <= tolerance);
      if (restates && (other.unit.rest.empty() || other.unit.rest == price.unit.rest)) continue;
      state(price.row,
            "second prices under \"" + cell.column->name + "\", such as \"" +
                first_dropped_.try_emplace(cell.column, cell.text).first->second +
                "\", are ignored; to compare them, give each its own row",
            "dropped_price");
    }
  }

  std::string name_of_offer(const SheetPrice& price, const QuotedOffer& offer) const {
    std::vector<std::string> parts = {price.row.field("name")};
    if (parts.front().empty()) {
      parts = {price.row.field("provider"), price.row.field("region"), price.gpu.label};
      for (const QuoteCell& cell : price.row.cells(ColumnRole::kTerm))
        if (cell.column->name == "term") parts.push_back(cell.text);
    }
    // If a row has several prices, give their offers distinct names by appending the descriptive
    // words of each price's column heading. If a heading has no such words and the price is for
    // more than an hour, append the rental term instead.
    if (price.row.cells(ColumnRole::kPrice).size() > 1) {
      for (const std::string& word : price.unit.rest)
        if (!is_listed(word, "reserved commit commitment") || price.unit.rest.size() == 1)
          parts.push_back(word == "ondemand" ? "on demand" : word);
      if (price.unit.rest.empty() && price.unit.hours > 1) parts.push_back(offer.texts.at("term"));
    }
    std::string name;
    for (const std::string& part : parts)
      if (!part.empty()) name += (name.empty() ? "" : " ") + part;
    return name;
  }

  QuotedOffer offer_of(const SheetPrice& price) {
    QuotedOffer offer{.record = &price.row.record()};
    set_term(price, offer);
    const PriceBasis basis = price.cell.column ? basis_of(price) : PriceBasis::kGpu;
    const std::int64_t all_gpus = set_size(price, basis, offer);
    if (price.cell.column) {
      std::int64_t priced_gpus = all_gpus;
      if (basis == PriceBasis::kGpu) priced_gpus = 1;
      if (basis == PriceBasis::kInstance) priced_gpus = node_size(price);
      set_price(price, priced_gpus, offer);
      state_dropped(price, price.hourly() / static_cast<double>(priced_gpus), all_gpus);
    }
    offer.texts["name"] = name_of_offer(price, offer);
    offer.texts["topology"] = price.gpu.topology;
    offer.texts["network"] = network_of_row(price.row);
    if (!sheet_.table.column("source")) offer.texts["source"] = sheet_.table.file;
    return offer;
  }

  struct Reading {
    std::string_view code;
    std::string text;
    std::set<int> lines;
  };
  const QuoteSheet& sheet_;
  const Library& library_;
  std::map<int, std::string> money_captions_;  ///< the captions that name a currency or a scale
  int commitment_line_ = 0;                    ///< a caption that states a commitment, or 0
  std::map<const QuoteColumn*, std::string> first_dropped_;  ///< an example for each column
  std::vector<SheetPrice> prices_;
  std::set<const QuoteColumn*> surcharges_;
  std::vector<Problem> errors_, left_out_;
  std::vector<Reading> readings_;
  std::map<std::size_t, const CsvRecord*> last_filled_;  ///< the last row with a value, by column
};

}  // namespace

std::vector<QuotedOffer> quoted_offers(const QuoteSheet& sheet, const Library& library,
                                       const NoteListener& note) {
  return SheetReader(sheet, library).read(note);
}

}  // namespace stepcast

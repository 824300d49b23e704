#include "sim/apps/choose/offers/quotes/quote_cells.h"

#include <algorithm>
#include <cctype>
#include <cmath>
#include <map>
#include <utility>

#include "sim/base/embedded_file.h"
#include "sim/base/plain_text.h"
#include "sim/base/text/number_suffix.h"
#include "sim/base/text/time_units.h"
#include "sim/base/text_encoding.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

constexpr EmbeddedFile kQuoteWords[] = {
#include "quote_words.inc"
};

constexpr auto kQuotedTimes = time_words("s", "y");
constexpr std::string_view kNodeWords =
    "node nodes instance instances server servers machine* vm vms host hosts";

bool begins_with_digit(std::string_view word) { return word.find_first_of("0123456789") == 0; }

/// Returns the hours of the time unit `word`, such as "mo" or "weeks", or else 0.
double hours_in_unit(std::string_view word) {
  const TimeWord* const time = find_time_word(word, kQuotedTimes, "mo");
  return time != nullptr ? time->seconds() / 3600 : 0;
}

/// Like hours_in_unit(), but also accepts an adverb such as "weekly", and no "min" for "minimum".
double hours_in_period(std::string_view word) {
  for (const TimeWord& time : kQuotedTimes)
    if (is_listed(word, time.adverbs)) return time.seconds() / 3600;
  return word == "min" ? 0 : hours_in_unit(word);
}

std::optional<double> number_in_term(const std::string& word) {
  constexpr std::pair<std::string_view, double> kSpelled[] = {
      {"one", 1}, {"two", 2}, {"three", 3}, {"four", 4}, {"five", 5}, {"six", 6}, {"twelve", 12}};
  for (const auto& [name, number] : kSpelled)
    if (word == name) return number;
  if (!begins_with_digit(word)) return std::nullopt;
  const ParsedNumber parsed =
      parse_table_number(word, decimal_mark_of(word) == DecimalMark::kComma ? DecimalMark::kComma
                                                                            : DecimalMark::kPoint);
  return parsed.bad == BadNumber::kNone ? std::optional(parsed.value) : std::nullopt;
}

std::optional<Term> term_named(std::string_view word) {
  if (is_listed(word, "ondemand payg serverless")) return Term::kOnDemand;
  if (is_listed(word, kSpotWords)) return Term::kSpot;
  if (is_listed(word, "reserved reserve reservation reservations cud")) return Term::kReserved;
  if (is_listed(word, "block blocks")) return Term::kBlock;
  if (word == "owned") return Term::kOwned;
  return std::nullopt;
}

/// Replaces the phrases for rental terms with keywords. "Non-reserved" becomes "ondemand".
/// "Non-spot" is removed, since it fits any other term.
QuoteWords with_joined_phrases(const QuoteWords& words) {
  QuoteWords joined;
  for (const std::string& word : with_keywords(words, "term")) {
    const bool is_negated = !joined.empty() && is_listed(joined.back(), kQuoteNegations);
    if (is_negated && term_named(word) == Term::kSpot)
      joined.pop_back();
    else if (is_negated && term_named(word) == Term::kReserved)
      joined.back() = "ondemand";
    else if (is_negated && is_listed(word, "commit* contract"))
      joined.back() = "none";
    else
      joined.push_back(word);
  }
  return joined;
}

/// Rewrites the first number of a price so that it is one word: "14 300 USD" becomes "14'300 USD",
/// and "14.300,-" becomes "14.300,00-".
std::string with_joined_amount(const std::string& text) {
  const std::size_t begin = text.find_first_of("0123456789");
  if (begin == std::string::npos) return text;
  std::string number(leading_number(std::string_view(text).substr(begin), /*joins_words=*/true));
  std::string rest = text.substr(begin + number.size());
  // In "$2 365 days", the second number has its own unit.
  if (const QuoteWords next = quote_words(rest);
      next.empty() || (hours_in_unit(next[0]) == 0 && !is_listed(next[0], "gpu gpus x") &&
                       !is_listed(next[0], kNodeWords)))
    std::ranges::replace(number, ' ', '\'');
  if (is_listed(rest, ",-* .-* ,–* .–* ,—* .—*") && number.find(rest[0]) == std::string::npos)
    rest.insert(1, "00");
  return text.substr(0, begin) + number + rest;
}

}  // namespace

QuoteWords quote_words(const std::string& text) {
  constexpr std::string_view kLetters = "abcdefghijklmnopqrstuvwxyz", kSymbols = "/+<>$%";
  constexpr std::string_view kSymbolWords[] = {"per", "plus", "max", "from", "$", "%"};
  const std::string lower = lower_case(text);
  QuoteWords words;
  for (std::string_view rest = lower; !rest.empty();) {
    std::size_t size = 1;
    if (begins_with_digit(rest) || (rest[0] == '.' && begins_with_digit(rest.substr(1)) &&
                                    (words.empty() || is_listed(words.back(), "$ usd from")))) {
      size =
          leading_number(rest, /*joins_words=*/lower.find_first_of(kLetters) == std::string::npos)
              .size();
      words.push_back((rest[0] == '.' ? "0" : "") + std::string(rest.substr(0, size)));
    } else if (kLetters.find(rest[0]) != std::string_view::npos) {
      size = std::min(rest.find_first_not_of(kLetters), rest.size());
      words.emplace_back(rest.substr(0, size));
    } else if (static_cast<unsigned char>(rest[0]) >= 0x80) {
      while (size < rest.size() && continues_character(rest[size])) ++size;
      // The UTF-8 multiplication sign becomes "x". Punctuation (U+2000 to U+203F), such as dashes
      // and footnote daggers, only separates words.
      if (rest.starts_with("\xC3\x97"))
        words.emplace_back("x");
      else if (!rest.starts_with("\xE2\x80"))
        words.emplace_back(rest.substr(0, size));
    } else if (const std::size_t at = kSymbols.find(rest[0]); at < kSymbols.size()) {
      words.emplace_back(kSymbolWords[at]);
    }
    rest.remove_prefix(size);
  }
  return words;
}

bool has_word(const QuoteWords& words, std::string_view list) {
  return std::ranges::any_of(words, [&](const std::string& word) { return is_listed(word, list); });
}

QuoteWords words_except(QuoteWords words, std::string_view list) {
  std::erase_if(words, [&](const std::string& word) { return is_listed(word, list); });
  return words;
}

const std::vector<std::vector<std::string>>& word_table(const std::string& table) {
  static const auto tables = [] {
    std::map<std::string, std::vector<std::vector<std::string>>> all;
    for (const std::string& line : split_at(std::string(kQuoteWords[0].text), "\n")) {
      std::vector<std::string> cells = split_at(line, "\t");
      std::ranges::replace(cells, "-", "");
      all[cells.front()].emplace_back(cells.begin() + 1, cells.end());
    }
    return all;
  }();
  return tables.at(table);
}

QuoteWords with_keywords(const QuoteWords& words, const std::string& table) {
  std::string text = " ";
  for (const std::string& word : words) text += word + " ";
  for (const std::vector<std::string>& row : word_table(table))
    // In "NDR 400 Gb/s", the number is a speed, and not part of the name "NDR 400".
    if (const std::size_t at = text.find(" " + row[0] + " ");
        at != std::string::npos && text.find(" " + row[0] + " gb") != at &&
        text.find(" " + row[0] + " g ") != at)
      text.replace(at + 1, row[0].size(), row[1]);
  return split_at(text, " ");
}

bool is_blank_cell(const std::string& text) {
  return quote_words(text).empty() || is_listed(lower_case(text), "n/a na n.a. nan null");
}

std::optional<bool> read_yes_or_no(const std::string& text) {
  if (is_listed(lower_case(text), "yes y true 1 ✓* ✔* ✅*")) return true;
  if (is_listed(lower_case(text), "no n false 0 none ✗* ❌*")) return false;
  return std::nullopt;
}

std::string foreign_money(const QuoteWords& words) {
  for (std::size_t i = 0; i < words.size(); ++i) {
    // Unicode's block of currency symbols begins with these bytes.
    if (words[i].starts_with("\xE2\x82") || is_listed(words[i], word_list("money")))
      return words[i];
    if (i > 0 && (is_listed(words[i - 1] + words[i], "$k usdk kusd $mn usdmn $000") ||
                  is_listed(words[i - 1] + words[i], "au$ c$ ca$ s$ sg$ hk$ nz$ nt$ r$ k$")))
      return words[i - 1] + words[i];
  }
  return "";
}

QuotedTerm read_term(const QuoteWords& given, double unit_hours) {
  const QuoteWords words = with_joined_phrases(given);
  QuotedTerm quoted;
  double period = 0;  // as in "monthly"
  for (std::size_t i = 0; i < words.size(); ++i) {
    if (const auto number = number_in_term(words[i])) {
      const double stated = i + 1 < words.size() ? hours_in_unit(words[i + 1]) : 0;
      const double hours = *number * (stated > 0 ? stated : unit_hours);
      if ((*number > 0 && hours == 0) || quoted.hours > 0 || (i > 0 && words[i - 1] == "no"))
        quoted.is_readable = false;
      quoted.hours = std::max(quoted.hours, hours);
      if (stated > 0) ++i;
    } else if (const auto term = term_named(words[i])) {
      // A capacity block is a kind of reservation.
      if (quoted.term && quoted.term != term && term != Term::kBlock) quoted.is_readable = false;
      quoted.term = term;
    } else if (hours_in_period(words[i]) > 0) {
      period = std::max(period, hours_in_period(words[i]));
    } else if (!is_listed(words[i], word_list("term_fillers"))) {
      quoted.unused.push_back(words[i]);
    }
  }
  const bool binds = has_word(words, "commit* contract minimum") && !has_word(words, "no none");
  const bool is_hourly = quoted.term == Term::kOnDemand || quoted.term == Term::kSpot;
  // Monthly bills suit a commitment of any length, and also an hourly rental.
  if ((quoted.hours == 0 && (!is_hourly || binds)) || period > kHoursPerQuotedMonth)
    quoted.hours = std::max(quoted.hours, period);
  // A minimum of one hour or less is ordinary hourly billing.
  if (!quoted.term && binds && quoted.hours == 0) quoted.term = Term::kReserved;
  if (quoted.hours <= 1) quoted.hours = 0;
  // These words change the meaning of a term, unlike "dedicated".
  if (has_word(words, "or up max maximum under less except after negotiable not non") ||
      (!quoted.unused.empty() && !quoted.is_stated()) || (is_hourly && quoted.hours > 0))
    quoted.is_readable = false;
  return quoted;
}

QuotedTerm term_in_name(const QuoteWords& words) {
  if (QuotedTerm whole = read_term(words); whole.term == Term::kBlock && whole.unused.empty())
    return whole;
  // Single letters are no units here, because of names such as "H100" and "us-east-1d".
  const QuotedTerm term = read_term(words_except(words, "s h d w m minimum block* owned"));
  return {.term = term.term, .hours = term.term >= Term::kReserved || !term.term ? term.hours : 0};
}

void PriceUnit::complete(const PriceUnit& other) {
  if (basis == PriceBasis::kUnstated) basis = other.basis;
  if (hours == 0) hours = other.hours;
  if (gpus == 0) gpus = other.gpus;
  is_percent |= other.is_percent;
}

PriceUnit read_price_unit(const QuoteWords& given) {
  const QuoteWords words = with_joined_phrases(given);
  PriceUnit unit;
  std::string period;
  bool is_per_gpu = false;
  for (std::size_t i = 0; i < words.size(); ++i) {
    std::string word = words[i];
    const std::string next = i + 1 < words.size() ? words[i + 1] : "";
    const bool follows_per = i > 0 && words[i - 1] == "per";
    const auto number = number_in_term(word);
    const double hours = follows_per ? hours_in_unit(word) : hours_in_period(word);
    if (number && *number <= kMaxInstanceGpus && is_listed(next, "gpu gpus x") &&
        !has_word(words, "min minimum")) {
      unit.gpus = static_cast<std::int64_t>(*number);
      ++i;
    } else if (number && hours_in_unit(next) > 0) {
      unit.rest.insert(unit.rest.end(), {word, words[++i]});
    } else if (hours > 0 && (follows_per || word.size() > 1 || word == "h")) {
      // The longer of two periods is the commitment, as in "annual price per month".
      if (unit.hours == 0 || hours < unit.hours) {
        unit.hours = hours;
        std::swap(period, word);
      }
      if (hours_in_period(word) > unit.hours) unit.rest.push_back(word);
    } else if (is_listed(word, "gpu card accelerator chip")) {
      is_per_gpu |= follows_per;
      unit.basis = std::max(unit.basis, PriceBasis::kGpu);
    } else if (is_listed(word, kNodeWords)) {
      unit.basis = std::max(unit.basis, PriceBasis::kInstance);
    } else if (word == "cluster") {
      unit.basis = PriceBasis::kCluster;
    } else if (is_listed(word, "% percent pct")) {
      unit.is_percent = true;
    } else if (!is_listed(word, "$ us usd dollar* per pric* cost rate unit in an each for")) {
      unit.rest.push_back(word);
    }
  }
  if (unit.gpus > 1) unit.basis = PriceBasis::kInstance;
  if (is_per_gpu || unit.gpus == 1) unit.basis = PriceBasis::kGpu;
  return unit;
}

std::string without_other_price(const std::string& text) {
  const std::size_t aside = text.find('(');
  const bool has_other = aside != 0 && text.find('$', aside) != std::string::npos;
  return has_other ? text.substr(0, aside) : text;
}

QuotedPrice read_price(const std::string& text, DecimalMark mark) {
  QuoteWords words = quote_words(with_joined_amount(without_other_price(text)));
  QuotedPrice price;
  auto number = std::ranges::find_if(words, begins_with_digit);
  // Skip numbers that are durations, as in "6 months". A number after a dollar sign is always the
  // price.
  while (words.end() - number > 1 && hours_in_unit(number[1]) >= 24 &&
         (number == words.begin() || number[-1] != "$"))
    number = std::find_if(number + 1, words.end(), begins_with_digit);
  if (number == words.end()) {
    price.is_withheld = is_blank_cell(text) || has_word(words, word_list("withheld"));
    return price;
  }
  // The buyer can rely only on the upper end of a range.
  const auto upper = std::find_if(number + 1, words.end(),
                                  [](const std::string& word) { return !is_listed(word, "$ to"); });
  if (upper != words.end() && begins_with_digit(*upper) &&
      (upper + 1 == words.end() || is_listed(upper[1], "per usd")))
    number = words.erase(number, upper);
  const ParsedNumber parsed = parse_table_number(*number, mark);
  price.mark = decimal_mark_of(*number);
  price.needs_mark = parse_table_number(*number, DecimalMark::kBoth).bad == BadNumber::kAmbiguous;
  // A dash of any kind before the amount makes it negative, as do an accountant's parentheses.
  const std::string lead = text.substr(0, text.find_first_of("0123456789"));
  const bool is_negative = lead.find_first_not_of("USD$ ") != std::string::npos &&
                           lead.find_first_not_of("USD$ (-–—−") == std::string::npos;
  if (parsed.bad != BadNumber::kNone || is_negative) return price;
  const bool has_thousands = number + 1 != words.end() && number[1] == "k";
  words.erase(number, number + (has_thousands ? 2 : 1));
  price.amount = parsed.value * (has_thousands ? 1000 : 1);
  price.is_lowest = has_word(words, "from starting starts low plus");
  price.unit = read_price_unit(words_except(words, "from starting starts low plus as at ≈ approx"));
  return price;
}

std::optional<QuotedCount> read_count(const std::string& text) {
  constexpr double kMaxGpus = 1e7;
  QuotedCount count;
  const QuoteWords words = quote_words(text);
  if (is_blank_cell(text) || is_listed(lower_case(text), "any flexible unlimited")) return count;
  std::vector<std::int64_t> numbers;
  bool has_gpus_first = false;
  for (std::size_t i = 0; i < words.size(); ++i) {
    const std::string& word = words[i];
    if (auto number = number_in_term(word)) {
      if (i + 1 < words.size() && words[i + 1] == "k")
        number = suffixed_number("gpus", word + words[++i]);
      if (!number || *number != std::floor(*number) || *number > kMaxGpus ||
          !ambiguous_point(word).empty())
        return std::nullopt;
      numbers.push_back(static_cast<std::int64_t>(*number));
    } else if (is_listed(word, kNodeWords)) {
      count.counts_nodes = true;
    } else if (is_listed(word, "gpu gpus cards")) {
      has_gpus_first |= numbers.size() == 1;
    } else if (is_listed(word, "plus min minimum least from")) {
      count.bound = CountBound::kAtLeast;
    } else if (is_listed(word, "up max maximum")) {
      count.bound = CountBound::kAtMost;
    } else if (!is_listed(word, "x at to of total") ||
               (word == "of" && !count.counts_nodes && !numbers.empty())) {  // "16 of 64"
      return std::nullopt;
    }
  }
  bool is_product = numbers.size() == 2 && has_word(words, "x of");
  if (!is_product && numbers.size() == 2 && count.counts_nodes && text.ends_with(')')) {
    const auto [nodes, gpus] = std::minmax({numbers[0], numbers[1]});
    is_product = nodes > 0 && gpus % nodes == 0;
    if (is_product) numbers = {nodes, gpus / nodes};
    has_gpus_first = false;
  }
  if ((numbers.size() != 1 && !is_product) || text.starts_with('-')) return std::nullopt;
  if (has_gpus_first) std::ranges::reverse(numbers);
  count.number = numbers.front();
  if (is_product) count.gpus_per_node = numbers.back();
  count.counts_nodes |= is_product;
  return count;
}

QuoteWords heading_words(const std::string& heading) {
  const auto is_lower = [&](std::size_t i) {
    return i < heading.size() && std::islower(static_cast<unsigned char>(heading[i])) != 0;
  };
  std::string spaced;
  for (std::size_t i = 0; i < heading.size(); ++i) {
    if (i > 0 && std::isupper(static_cast<unsigned char>(heading[i])) != 0 &&
        (is_lower(i - 1) || (is_lower(i + 1) && is_lower(i + 2))))
      spaced += ' ';
    spaced += heading[i];
  }
  return quote_words(spaced);
}

HeadingUnits read_heading_units(const std::string& heading) {
  const QuoteWords words = heading_words(heading);
  HeadingUnits units;
  for (std::size_t i = 0; i < words.size(); ++i) {
    const std::string previous = i > 0 ? words[i - 1] : "";
    const std::string next = i + 1 < words.size() ? words[i + 1] : "";
    if (previous == "per") continue;
    units.gpus |= is_listed(words[i], "gpu* card*") &&
                  (!is_listed(next, kNodeWords) || begins_with_digit(previous));
    units.nodes |= is_listed(words[i], kNodeWords) && next != "size";
  }
  return units;
}

std::optional<QuotedDate> read_quoted_date(const std::string& text, bool is_day_first,
                                           bool is_end) {
  namespace chrono = std::chrono;
  const std::vector<std::string> months =
      split_at("jan feb mar apr may jun jul aug sep oct nov dec", " ");
  std::string spaced = text;
  if (text.size() == 8 && text.starts_with("20") && number_of<int>(text))
    spaced = text.substr(0, 4) + "-" + text.substr(4, 2) + "-" + text.substr(6);
  std::ranges::replace_if(
      spaced, [](char c) { return c == '.' || c == ',' || c == ' '; }, '-');
  std::vector<int> numbers;
  int month = 0;
  const QuoteWords words = quote_words(spaced);
  for (const std::string& word : words) {
    if (const auto number = number_of<int>(word))
      numbers.push_back(*number);
    else if (const auto named = std::ranges::find(months, word.substr(0, 3)); named != months.end())
      month = static_cast<int>(named - months.begin()) + 1;
    else if (numbers.size() < 3 &&
             !is_listed(word, "per st nd rd th mon* tue* wed* thu* fri* sat* sun*"))
      return std::nullopt;
  }
  if (numbers.empty()) return std::nullopt;
  const bool is_year_first = numbers[0] > 31;
  if (month > 0) numbers.insert(numbers.begin() + 1, month);
  const bool is_month = numbers.size() == 2 && is_year_first;
  if (is_month) numbers.push_back(1);
  if (numbers.size() < 3) return std::nullopt;
  int year = numbers[is_year_first ? 0 : 2], day = numbers[is_year_first ? 2 : 0];
  const bool may_swap = month == 0 && !is_year_first && text.find('.') > 2;
  month = numbers[1];
  if (may_swap && day <= 12 && (month > 12 || !is_day_first)) std::swap(day, month);
  if (year < 100) year += 2000;
  if (year < 2000 || year > 2200 || month > 12 || day > 31) return std::nullopt;
  const auto date = chrono::year(year) / month / day;
  if (!date.ok()) return std::nullopt;
  if (is_month && is_end) return chrono::sys_days(date.year() / date.month() / chrono::last);
  numbers.resize(5);
  if (has_word(words, "am pm m")) numbers[3] = numbers[3] % 12 + (has_word(words, "pm p") ? 12 : 0);
  return chrono::sys_days(date) + chrono::hours(numbers[3] % 24) + chrono::minutes(numbers[4] % 60);
}

std::optional<bool> read_availability(const std::string& text) {
  const QuoteWords words = quote_words(text);
  if (const auto answer = read_yes_or_no(text)) return answer;
  if (const auto count = read_count(text); count && words.size() == 1)
    return count->number > 0 || !begins_with_digit(text);
  const QuoteWords rest = words_except(words, word_list("available") + " no not");
  if (rest.empty()) return !has_word(words, "no not");
  if (!has_word(words, "no not") && words_except(rest, word_list("unavailable")).empty())
    return has_word(rest, "often sometimes");
  return std::nullopt;
}

}  // namespace stepcast

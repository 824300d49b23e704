#include "sim/apps/choose/offers/quotes/quote_cells.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "sim/base/plain_text.h"
#include "sim/base/text/number_suffix.h"
#include "sim/base/text/time_units.h"
#include "sim/base/text_encoding.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

constexpr auto kQuotedTimes = time_words("s", "y");

double hours_of_word(const TimeWord& time) { return time.seconds() / 3600; }

constexpr std::string_view kNodeWords = "node nodes instance instances server servers machine vm";
constexpr std::string_view kTermFillers =
    "min minimum term terms contract commit commitment committed at least a of for with per by the "
    "billed billing paid prepaid upfront all partial plan fixed rental lease instance instances "
    "cloud capacity price pricing from use then";

bool begins_with_digit(std::string_view word) { return word.find_first_of("0123456789") == 0; }

/// Returns the length in hours of the period that `word` names, either as a unit ("week") or as an
/// adverb ("weekly"). Returns 0 for any other word.
double hours_in_period(std::string_view word) {
  for (const TimeWord& time : kQuotedTimes)
    if (is_listed(word, time.adverbs)) return hours_of_word(time);
  return hours_in_unit(word);
}

/// Returns the name of the time unit that is `hours` long, such as "day" for 24. `hours` must be a
/// nonzero result of hours_in_period().
std::string unit_of_hours(double hours) {
  return std::string(std::ranges::find(kQuotedTimes, hours, hours_of_word)->name);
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
  if (is_listed(word, "reserved reserve reservation reservations")) return Term::kReserved;
  if (is_listed(word, "block blocks")) return Term::kBlock;
  if (word == "owned") return Term::kOwned;
  return std::nullopt;
}

/// Replaces multi-word phrases for rental terms with single keywords, such as "pay as you go" with
/// "ondemand". "Non-reserved" becomes "ondemand" too. "Non-spot" is removed, since it fits any
/// other term.
QuoteWords with_joined_phrases(const QuoteWords& words) {
  constexpr std::pair<std::string_view, std::string_view> kPhrases[] = {
      {" on demand ", " ondemand "},     {" pay as you go ", " ondemand "},
      {" pay per use ", " ondemand "},   {" no upfront ", " "},
      {" month to month ", " monthly "}, {" no commitment ", " none "},
      {" savings plan ", " reserved "},  {" pre emptible ", " spot "},
      {" long term ", " reserved "},     {" low priority ", " spot "}};
  std::string text = " ";
  for (const std::string& word : words) text += word + " ";
  for (const auto& [phrase, word] : kPhrases)
    if (const std::size_t at = text.find(phrase); at != std::string::npos)
      text.replace(at, phrase.size(), word);
  QuoteWords joined;
  for (const std::string& word : split_at(text, " ")) {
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

/// Returns the length in bytes of the Latin, Greek or Cyrillic letters at the start of the
/// lowercase `text`.
std::size_t leading_letters(std::string_view text) {
  std::size_t size = 0;
  while (size < text.size()) {
    const auto byte = static_cast<unsigned char>(text[size]);
    if (byte >= 'a' && byte <= 'z')
      ++size;
    else if (byte >= 0xC3 && byte <= 0xD3 && !text.substr(size).starts_with("×"))
      size += 2;
    else
      break;
  }
  return std::min(size, text.size());
}

/// Returns the keyword for `symbol`, such as "per" for "/", or else the symbol itself.
std::string_view word_for_symbol(std::string_view symbol) {
  if (symbol == "/") return "per";
  if (symbol == "+") return "plus";
  if (symbol == "<") return "max";
  if (symbol == ">") return "from";
  return symbol;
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

/// Returns whether `words[i]` is the number of a condition such as "min 64 GPUs" or "30 min
/// minimum", and so no part of a price's unit.
bool begins_minimum(const QuoteWords& words, std::size_t i) {
  if (i + 3 == words.size() && is_listed(words.back(), "min minimum")) return true;
  return i > 0 && is_listed(words[i - 1], "min minimum") && (i == 1 || words[i - 2] != "per");
}

/// Inserts the "per" that a heading such as "$/GPU/hr" has lost with its slashes.
QuoteWords with_implied_per(QuoteWords words) {
  for (std::size_t i = 1; i + 1 < words.size(); ++i)
    if (is_listed(words[i - 1], "$ usd price cost rate per") && is_listed(words[i], "gpu node") &&
        words[i + 1] != "min" && hours_in_unit(words[i + 1]) > 0) {
      const auto unit = words.insert(words.begin() + static_cast<std::ptrdiff_t>(i) + 1, "per");
      words.insert(unit - 1, "per");
    }
  return words;
}

}  // namespace

QuoteWords quote_words(const std::string& text) {
  constexpr std::string_view kLetters = "abcdefghijklmnopqrstuvwxyz";
  const std::string lower = lower_case(text);
  QuoteWords words;
  for (std::string_view rest = lower; !rest.empty();) {
    const auto first = static_cast<unsigned char>(rest[0]);
    std::size_t size = 1;
    if (begins_with_digit(rest) || (first == '.' && begins_with_digit(rest.substr(1)) &&
                                    (words.empty() || is_listed(words.back(), "$ usd from")))) {
      size =
          leading_number(rest, /*joins_words=*/lower.find_first_of(kLetters) == std::string::npos)
              .size();
      words.push_back((first == '.' ? "0" : "") + std::string(rest.substr(0, size)));
    } else if (leading_letters(rest) > 0) {
      size = leading_letters(rest);
      words.emplace_back(rest.substr(0, size));
    } else if (first >= 0x80) {
      while (size < rest.size() && continues_character(rest[size])) ++size;
      // The UTF-8 multiplication sign becomes "x". Punctuation (U+2000 to U+203F), such as dashes
      // and footnote daggers, only separates words.
      if (rest.starts_with("\xC3\x97"))
        words.emplace_back("x");
      else if (!rest.starts_with("\xE2\x80"))
        words.emplace_back(rest.substr(0, size));
    } else if (std::string_view("/$+%<>").find(rest[0]) != std::string_view::npos) {
      words.emplace_back(word_for_symbol(rest.substr(0, 1)));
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

std::string cited_words(const QuoteWords& words) {
  std::string text;
  for (const std::string& word : words) text += (text.empty() ? "" : " ") + word;
  return "\"" + text + "\"";
}

bool is_blank_cell(const std::string& text) {
  return quote_words(text).empty() || is_listed(lower_case(text), "n/a na n.a.");
}

double hours_in_unit(std::string_view word) {
  const TimeWord* const time = find_time_word(word, kQuotedTimes, "mo");
  return time != nullptr ? hours_of_word(*time) : 0;
}

std::string foreign_currency(const QuoteWords& words) {
  // The list need not be complete: any other currency is reported as an unused word. The first
  // entry matches Unicode's currency symbols.
  constexpr std::string_view kCurrencies =
      "\xE2\x82* £ ¥ ￥ ฿ 元 円 원 zł kč руб eur euro euros gbp jpy yen cny rmb yuan inr rs rupees "
      "krw chf cad aud nzd sgd hkd twd sek nok dkk isk kr pln czk huf brl mxn clp ars aed sar qar "
      "kwd ils egp zar ngn myr thb idr vnd php pkr uah kzt rub";
  for (std::size_t i = 0; i < words.size(); ++i) {
    // These codes are also ordinary words, so they count only in the position of a unit.
    const bool is_unit = i + 1 == words.size() || (i > 0 && is_listed(words[i - 1], "in price"));
    if (is_listed(words[i], kCurrencies) || (is_unit && is_listed(words[i], "try ron cop")))
      return words[i];
    if (i > 0 && words[i] == "$" && is_listed(words[i - 1], "a au c ca s sg hk nz nt r mx"))
      return words[i - 1] + "$";
    if (i > 0 && words[i].starts_with("dollar") &&
        is_listed(words[i - 1], "canadian australian singapore kong zealand taiwan"))
      return words[i - 1] + " dollar";
  }
  return "";
}

std::string money_scale(const QuoteWords& words) {
  for (std::size_t i = 0; i < words.size(); ++i) {
    const std::string before = i > 0 ? words[i - 1] : "";
    // In "$12k" and "5 cents", the scale belongs to one amount.
    if (begins_with_digit(before)) continue;
    const bool is_at_unit = words.size() == 1 || is_listed(before, "$ usd in") ||
                            (i + 1 < words.size() && is_listed(words[i + 1], "$ usd"));
    if (is_listed(words[i], "cents ¢ kusd musd") ||
        (is_at_unit && is_listed(words[i], "k mn mm mio 000 thousand* million* cent")))
      return words[i];
  }
  return "";
}

QuoteWords words_without_false_units(const std::string& text) {
  const QuoteWords all = quote_words(text);
  const bool is_about_prices = all.size() == 1 || has_word(all, "price prices currency per");
  QuoteWords kept;
  for (const std::string& clause : split_at(lower_case(text), ",;()")) {
    const QuoteWords words = quote_words(clause);
    const auto at = [&](std::size_t i) { return i < words.size() ? words[i] : ""; };
    const auto is_money = [](const std::string& word) {
      return begins_with_digit(word) ||
             is_listed(word, "$ us usd dollar* pric* rate* amount* currency billed invoiced");
    };
    const auto is_unit = [&](std::size_t i) {
      // Two letters on their own are usually a country.
      if (words.size() == 1) return is_about_prices || words[i].size() > 2;
      const std::string before = i > 0 ? words[i - 1] : "";
      if (clause.find(before + "." + words[i]) != std::string::npos) return false;
      if (words[i].size() > 2 &&
          (before == "list" || hours_in_unit(before) > 0 || (i == 0 && at(1) == "only")))
        return true;
      return is_listed(before, "in is are") || is_money(before) || is_money(at(i + 1)) ||
             (at(i + 1) == "per" && read_price_unit({"per", at(i + 2)}).rest.empty());
    };
    // These units are also ordinary words, so their position decides.
    for (std::size_t i = 0; i < words.size(); ++i)
      if (!is_listed(words[i], "kr php try ron cop cad cents") || is_unit(i))
        kept.push_back(words[i]);
  }
  return kept;
}

QuotedTerm read_term(const QuoteWords& given, double unit_hours) {
  const QuoteWords words = words_except(with_joined_phrases(given), "plus");  // as in "2+ years"
  QuotedTerm quoted;
  // In "1 year + 1 year", the second length is an extension or an option, and restates nothing.
  for (std::size_t i = 2; i + 2 < given.size(); ++i)
    if (given[i] == "plus" && hours_in_unit(given[i - 1]) > 1 && number_in_term(given[i + 1]) &&
        hours_in_unit(given[i + 2]) == hours_in_unit(given[i - 1]) && number_in_term(given[i - 2]))
      quoted.is_readable = false;
  for (std::size_t i = 0; i < words.size(); ++i) {
    // "Not on demand" and "no 1-year term" do not say what the term is.
    if (i > 0 && is_listed(words[i - 1], kQuoteNegations) &&
        (number_in_term(words[i]) || term_named(words[i]) ||
         (words[i] != "min" && hours_in_period(words[i]) > 0)))
      quoted.is_readable = false;
    if (i + 1 < words.size() && begins_with_digit(words[i]) &&
        is_listed(words[i + 1], "% vat tax gpus")) {
      quoted.unused.push_back(words[i]);
      continue;
    }
    if (const auto number = number_in_term(words[i])) {
      const double stated = i + 1 < words.size() ? hours_in_unit(words[i + 1]) : 0;
      const double hours = *number * (stated > 0 ? stated : unit_hours);
      if ((*number > 0 && hours == 0) || (quoted.hours > 0 && quoted.hours != hours))
        quoted.is_readable = false;
      quoted.hours = hours;
      if (stated > 0) ++i;
    } else if (const auto term = term_named(words[i])) {
      // Two different rental terms contradict each other. The exception is a following "block", as
      // in "reserved block", because a capacity block is a kind of reservation.
      if (quoted.term && quoted.term != term && term != Term::kBlock) quoted.is_readable = false;
      quoted.term = term;
    } else if (words[i] != "min" && hours_in_period(words[i]) > 0) {
      quoted.billing_hours = std::max(quoted.billing_hours, hours_in_period(words[i]));
    } else if (!is_listed(words[i], kTermFillers) &&
               !is_listed(words[i], "no none flexible current list")) {
      quoted.unused.push_back(words[i]);
    }
  }
  if (!quoted.term && has_word(words, "commit commitment committed contract") &&
      !has_word(words, "no none") && quoted.billing_hours <= 1)
    quoted.term = Term::kReserved;
  // In "on demand (monthly minimum)", the period is a commitment, and not only that of the bills.
  if ((quoted.term == Term::kOnDemand || quoted.term == Term::kSpot) && quoted.hours == 0)
    for (std::size_t i = 0; i + 1 < words.size(); ++i)
      if (is_listed(words[i + 1], "minimum commit* contract") &&
          (i == 0 || !is_listed(words[i - 1], "bill* paid invoiced charged per")) &&
          (i + 2 == words.size() ||
           !(begins_with_digit(words[i + 2]) || is_listed(words[i + 2], "none free"))))
        quoted.hours = std::max(quoted.hours, hours_in_period(words[i]));
  // A minimum of one hour or less is ordinary hourly billing, not a commitment.
  if (quoted.hours > 0 && quoted.hours <= 1 && quoted.term == Term::kReserved) quoted.term = {};
  if (quoted.hours <= 1) quoted.hours = 0;
  // "Annual (3 months prepaid)" has two lengths, unlike "1 week, billed monthly".
  if (quoted.hours > 0 && quoted.bills_beyond(quoted.hours)) quoted.is_readable = false;
  if (quoted.hours > 0 && has_word(words, "none")) quoted.unused.emplace_back("no commitment");
  return quoted;
}

PriceUnit read_price_unit(const QuoteWords& given) {
  const QuoteWords words = with_implied_per(with_joined_phrases(given));
  PriceUnit unit;
  bool is_per_gpu = false, names_gpu = false, names_node = false, is_for_all = false;
  double stated_hours = has_word(words, "h hr hour hourly") ? 1 : 0;
  for (std::size_t i = 1; i < words.size() && stated_hours < 1; ++i)
    if (words[i - 1] == "per") stated_hours = hours_in_unit(words[i]);
  for (std::size_t i = 0; i < words.size(); ++i) {
    const std::string& word = words[i];
    const std::string next = i + 1 < words.size() ? words[i + 1] : "";
    const bool follows_per = i > 0 && words[i - 1] == "per";
    const bool is_minimum = !follows_per && begins_minimum(words, i);
    if (const auto number = number_in_term(word); number && is_listed(next, "gpu gpus x")) {
      // "100 GPU hours" is a package, unlike the rack of "$/72-GPU hour". After an hourly unit, as
      // in "$2/GPU/hr for 500 GPU hours", it is a volume tier.
      const bool counts_hours =
          *number > 16 && i + 2 < words.size() && hours_in_unit(words[i + 2]) == 1 &&
          (is_listed(words[i + 2], "hours hrs") || std::fmod(*number, 50) == 0);
      const bool is_tier =
          counts_hours && !follows_per && (is_per_gpu || (unit.hours > 0 && unit.hours <= 1));
      if ((is_minimum && *number > 1) || is_tier)
        unit.rest.insert(unit.rest.end(), {word, "gpus"});
      else if (counts_hours)
        unit.package = *number;
      else
        unit.gpus = static_cast<std::int64_t>(std::min(*number, 1e7));
      ++i;
    } else if (number && hours_in_unit(next) > 0) {
      if (unit.hours == 0 && !is_minimum && (*number * hours_in_unit(next) <= 1 || follows_per))
        unit.hours = *number * hours_in_unit(next);
      else
        unit.rest.insert(unit.rest.end(), {word, next});
      ++i;
    } else if (word == "all" && (next == "gpus" || is_listed(next, kNodeWords))) {
      is_for_all = true;
      ++i;
    } else if (is_listed(word, "gpu card accelerator chip")) {
      names_gpu = true;
      is_per_gpu |= follows_per;
    } else if (is_listed(word, kNodeWords)) {
      names_node = true;
    } else if (hours_in_period(word) > 0 && unit.hours == 0 &&
               (word != "min" || follows_per || (next.empty() && unit.rest.empty()))) {
      // A period that is longer than the stated unit is the commitment, as in "annual price per
      // month".
      if (stated_hours >= 1 && hours_in_period(word) > stated_hours && !follows_per)
        unit.rest.insert(unit.rest.end(), {"1", unit_of_hours(hours_in_period(word))});
      else
        unit.hours = hours_in_period(word);
    } else if (!is_listed(word,
                          "$ us usd dollar dollars per price prices pricing cost rate unit "
                          "in an each effective total cluster")) {
      unit.rest.push_back(word);
    }
  }
  // Decide what the price covers. Later rules override earlier ones, so "GPU node" means per
  // instance, but an explicit "per GPU" always wins.
  if (names_gpu) unit.basis = PriceBasis::kGpu;
  if (has_word(words, "total cluster")) unit.basis = PriceBasis::kAllGpus;
  if (names_node || unit.gpus > 1) unit.basis = PriceBasis::kInstance;
  if (is_for_all && !names_node) unit.basis = PriceBasis::kAllGpus;
  if (is_per_gpu || unit.gpus == 1 || unit.package > 1) unit.basis = PriceBasis::kGpu;
  return unit;
}

double commitment_hours(const std::string& text) {
  constexpr std::string_view kBindingWords = "commit* reserv* contract term min minimum";
  for (const std::string& clause : split_at(text, ",;()")) {
    const bool is_about_payment = lower_case(clause).find("payment term") != std::string::npos;
    const QuoteWords words = words_except(quote_words(clause), is_about_payment ? "term" : "");
    // Take the first duration beside a binding word, or else the first. Others may be lead times.
    const auto binds = [&](auto at) {
      return (at != words.begin() && is_listed(at[-1], kBindingWords)) ||
             (words.end() - at > 2 && is_listed(at[2], kBindingWords));
    };
    auto length = words.end();
    for (auto at = words.begin(); words.end() - at > 1; ++at)
      if (read_term({at[0], at[1]}).hours >= 24 &&
          (length == words.end() || (binds(at) && !binds(length))))
        length = at;
    const auto denies = [](const auto& a, const auto& b) {
      return a == "not" && !is_listed(b, "be cancel* refund* negotiable");
    };
    const bool is_negated = (length != words.begin() && is_listed(length[-1], kQuoteNegations)) ||
                            has_word(words, "optional") ||
                            std::ranges::adjacent_find(words, denies) != words.end();
    if (length != words.end() && !is_negated && has_word(words, kBindingWords))
      return read_term({length[0], length[1]}).hours;
  }
  return 0;
}

QuotedPrice read_price(const std::string& text, DecimalMark mark) {
  const std::size_t aside = text.find('(');
  const bool repeats = aside != std::string::npos && text.find('$') < aside &&
                       text.find('$', aside) != std::string::npos;
  QuoteWords words = quote_words(with_joined_amount(repeats ? text.substr(0, aside) : text));
  QuotedPrice price;
  if (repeats) price.aside = text.substr(aside);
  auto number = std::ranges::find_if(words, begins_with_digit);
  // Skip numbers that are durations, as in "6 months". A number after a dollar sign is always the
  // price.
  while (words.end() - number > 1 && hours_in_unit(number[1]) >= 24 &&
         (number == words.begin() || number[-1] != "$"))
    number = std::find_if(number + 1, words.end(), begins_with_digit);
  if (number == words.end()) {
    price.is_withheld =
        is_blank_cell(text) ||
        has_word(words,
                 "contact call talk ask request quote inquire enquire sales custom tbd tba "
                 "tbc poa soon unavailable available sold stock waitlist reserve none");
    return price;
  }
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
  price.is_lowest = has_word(words, "from starting starts low plus");
  std::erase_if(words, [](const std::string& word) {
    return is_listed(word, "from starting starts low as at");
  });
  price.unit = read_price_unit(words);
  const QuotedTerm term = read_term(price.unit.rest);
  // A minimum such as "min 64 GPUs" leaves a price per GPU clear, and only gets a warning.
  const bool has_minimum = price.unit.basis == PriceBasis::kGpu && term.unused.size() == 2 &&
                           begins_with_digit(term.unused[0]) && term.unused[1] == "gpus";
  if (term.is_readable && (term.unused.empty() || has_minimum))
    price.amount = parsed.value * (has_thousands ? 1000 : 1);
  return price;
}

std::optional<QuotedCount> read_count(const std::string& text) {
  constexpr double kMaxGpus = 1e7;
  QuotedCount count;
  QuoteWords words = quote_words(text);
  if (is_blank_cell(text) || (words.size() == 1 && has_word(words, "any flexible unlimited")))
    return count;
  QuoteWords remark;
  if (const std::size_t aside = text.find('('); aside != std::string::npos && aside > 0) {
    words = quote_words(text.substr(0, aside));
    remark = quote_words(text.substr(aside));
  }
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
      // In "4 x 8-GPU nodes", the second factor already has its unit.
      has_gpus_first |= numbers.size() == 2 && !count.counts_gpus;
    } else if (is_listed(word, "gpu gpus cards")) {
      count.counts_gpus = true;
      has_gpus_first |= numbers.size() == 1;
    } else if (is_listed(word, "plus min minimum least from")) {
      count.bound = CountBound::kAtLeast;
    } else if (is_listed(word, "up max maximum")) {
      count.bound = CountBound::kAtMost;
    } else if (!is_listed(word, "x at to of total")) {
      return std::nullopt;
    }
  }
  const bool is_product = numbers.size() == 2 && has_word(words, "x of");
  if ((numbers.size() != 1 && !is_product) || text.starts_with('-')) return std::nullopt;
  if (has_gpus_first) std::ranges::reverse(numbers);
  count.is_order_assumed = is_product && !count.counts_nodes && !count.counts_gpus;
  // A remark may restate the count in the other unit, as in "256 (32 nodes)".
  const bool restates =
      remark.size() == 2 && begins_with_digit(remark[0]) &&
      is_listed(remark[1], count.counts_nodes || is_product ? "gpus" : kNodeWords);
  if (!restates) count.unused = remark;
  count.number = numbers.front();
  if (is_product) count.gpus_per_node = numbers.back();
  count.counts_nodes |= is_product;
  if (const double other = restates ? number_in_term(remark[0]).value_or(0) : 0;
      other > 0 && other <= kMaxGpus && other != static_cast<double>(count.number)) {
    count.restated = static_cast<std::int64_t>(other);
    count.counts_gpus |= !count.counts_nodes;
  }
  return count;
}

}  // namespace stepcast

#include "sim/apps/interop/timings/log_fields.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "sim/apps/interop/timings/chinese_terms.h"
#include "sim/apps/interop/timings/line_cursor.h"
#include "sim/apps/interop/timings/log_clocks.h"
#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

constexpr std::string_view kStampName = "time stamp";

/// Takes the "k" of "step 10/100k" and returns its value, or else 1. It belongs to the total alone,
/// unlike the "G" of "mem 30/80G".
double take_multiplier_of_total(std::string_view& text, const FieldMeaning& named) {
  if ((named.role < FieldRole::kBatchCounter && !named.name.empty()) ||
      is_ascii_letter(char_at(text, 1)))
    return 1;
  return take_prefix(text, "k") || take_prefix(text, "K") ? 1e3 : take_prefix(text, "M") ? 1e6 : 1;
}

/// Takes an amount such as "1,000 steps" or "1k steps", and returns it as "1000 steps", or else "".
/// Its word must be in the list `nouns`.
std::string take_counted_noun(std::string_view& text, std::string_view nouns = kStepNouns) {
  if (digits_at(text) == 0) return "";
  std::string_view rest = text;
  double count = take_point_number(rest).value;
  count *= take_multiplier(rest);
  if (!take_prefix(rest, "-")) skip_blanks(rest);
  const std::string word(rest.begin(), std::ranges::find_if_not(rest, is_ascii_letter));
  if (count != std::floor(count) || count > 1e9 || word.empty() || !is_listed(word, nouns))
    return "";
  text = rest.substr(word.size());
  return std::to_string(std::lround(count)) + ' ' + word;
}

/// Takes the end of "20 s per 100 steps" or "20 s/100it", and returns its amount, or "". In a line
/// without a counter so far, the amount of "20 s for 100 steps" is left to be the counter.
std::string take_covered_amount(std::string_view& text, NumberPlace place) {
  std::string_view rest = text;
  const bool is_ratio = take_prefix(rest, " per ") || take_prefix(rest, "/");
  if (!is_ratio && !(place == NumberPlace::kAfterCounter &&
                     (take_prefix(rest, " / ") || take_prefix(rest, " for "))))
    return "";
  std::string amount = take_counted_noun(rest);
  if (!amount.empty())
    amount = amount.substr(0, amount.find(' ')) + " steps";
  else if (is_ratio)
    amount = take_counted_noun(rest, "tok* words sample* im* example* seq* epoch*");
  if (!amount.empty()) text = rest;
  return amount;
}

/// Takes the ": " or " is " between a name and its number. Returns whether a number follows.
bool take_assignment(std::string_view& text) {
  take_prefix(text, ")");
  skip_blanks(text);
  const bool assigns = take_prefix(text, ":") || take_prefix(text, "=") ||
                       take_prefix(text, "is ") || take_prefix(text, "was ");
  skip_blanks(text);
  return assigns && digits_at(text) > 0;
}

/// Takes a list such as "1.5/2.0" or "1.5s / 2.0s", and returns its elements. The unit of the last
/// one stays in `text`.
std::vector<std::string> take_slashed_values(std::string_view& text) {
  std::vector<std::string> values;
  for (std::string_view rest = text; digits_at(rest) > 0;) {
    const std::string_view start = rest;
    take_point_number(rest);
    text = rest;
    skip_blanks(rest);
    while (is_ascii_letter(char_at(rest, 0))) rest.remove_prefix(1);
    const std::string with_unit(start.begin(), rest.begin());
    skip_blanks(rest);
    if (!take_prefix(rest, "/ ") && !take_prefix(rest, "/")) rest = {};
    values.push_back(digits_at(rest) > 0 ? with_unit.substr(0, with_unit.find_last_not_of(' ') + 1)
                                         : std::string(start.begin(), text.begin()));
  }
  return values;
}

/// Removes the deviation of "2000 ± 100 ms" or "2.0 +/- 5%", so that a unit after it belongs to the
/// value.
void skip_deviation(std::string_view& text) {
  std::string_view rest = text;
  skip_blanks(rest);
  if (!take_prefix(rest, "±") && !take_prefix(rest, "+/-") && !take_prefix(rest, "+-")) return;
  skip_blanks(rest);
  if (digits_at(rest) == 0) return;
  take_point_number(rest);
  take_prefix(rest, "%");
  text = rest;
}

/// Removes the word of "60 GB reserved / 80 GB total", which would otherwise name the next size.
void skip_word_after_size(std::string_view& text) {
  std::string_view rest = text;
  if (!take_prefix(rest, " ")) return;
  const std::string word = lower_case(rest.substr(0, rest.find_first_of(" /")));
  rest.remove_prefix(word.size());
  take_prefix(rest, " ");
  if (is_listed(word, "reserved cached peak") &&
      (rest.starts_with("of ") || rest.starts_with("out of ") || rest.starts_with('/') ||
       (rest.starts_with('(') && digits_at(rest, 1) > 0)))
    text = rest;
}

bool ends_with_preposition(std::string_view label) {
  return label.ends_with(" for") || label.ends_with(" last") || label.ends_with(" per") ||
         label.ends_with(" over");
}

bool is_counter_or_epoch(const FieldMeaning& meaning) {
  return meaning.role >= FieldRole::kTokenCounter || meaning.role == FieldRole::kEpoch;
}

bool has_counter_field(const LogRecord& record) {
  return std::ranges::any_of(record.fields, [](const LogField& field) {
    return field.meaning->role >= FieldRole::kTokenCounter || field.total > 0;
  });
}

/// Returns whether the digits that start `text` may be the counter of "step_10 loss 3.1".
bool may_count_losses(std::string_view text, const LogRecord& record) {
  take_digits(text);
  const std::size_t gap = text.find_first_not_of(" :,|]");
  return gap < text.size() && text.substr(gap).starts_with("loss") && !has_counter_field(record) &&
         record.mentions == StepInterval::Kind::kTraining;
}

bool is_unix_time(double value) { return value > 1e9 && value < 4e9; }

/// Returns the name at the end of `text`, which is the text between two numbers.
std::string_view label_in(std::string_view text) {
  constexpr std::size_t kMaxLabel = 64;
  static constexpr CharacterSet kBeforeValue(" \t:=\"'[(#~-+."), kBeforeName("|,;:={}[\"'\t<>");
  if (text.ends_with('-')) text.remove_suffix(1);
  // The type in "loss: np.float32(3.1)" is no name.
  if (text.ends_with('(') || text.ends_with("(["))
    if (const std::size_t type = text.find_last_of(" :=") + 1; is_listed(
            text.substr(type, text.rfind('(') - type), "np.* numpy.* tensor tf.Tensor array Array"))
      text = text.substr(0, type);
  while (!text.empty() &&
         (kBeforeValue.has(text.back()) || text.ends_with("->") || text.ends_with("=>")))
    text.remove_suffix(1);
  std::size_t begin = text.size();
  // A unit in brackets belongs to the name: "time [ms]".
  if (text.ends_with("s]") || text.ends_with("B]")) begin = std::min(begin, text.rfind('['));
  for (; begin > 0 && text.size() - begin < kMaxLabel; --begin) {
    const char c = text[begin - 1];
    if (kBeforeName.has(c) || c == ']' || static_cast<unsigned char>(c) >= 0x80) break;
    if (c == ' ' && begin > 1 && (text[begin - 2] == ' ' || text[begin - 2] == '-')) break;
  }
  while (begin < text.size() && !is_ascii_letter(text[begin]) && text[begin] != '_') ++begin;
  return text.substr(begin, kMaxLabel);
}

/// Returns the interruption of training that `word` mentions, or kTraining.
StepInterval::Kind pause_named(std::string_view word) {
  using Kind = StepInterval::Kind;
  static constexpr std::pair<std::string_view, Kind> kWords[] = {
      {"eval", Kind::kEvaluation},       {"evaluate", Kind::kEvaluation},
      {"evaluating", Kind::kEvaluation}, {"evaluation", Kind::kEvaluation},
      {"val", Kind::kEvaluation},        {"valid", Kind::kEvaluation},
      {"validate", Kind::kEvaluation},   {"validating", Kind::kEvaluation},
      {"validation", Kind::kEvaluation}, {"test", Kind::kEvaluation},
      {"testing", Kind::kEvaluation},    {"save", Kind::kCheckpoint},
      {"saving", Kind::kCheckpoint},     {"saved", Kind::kCheckpoint},
      {"checkpoint", Kind::kCheckpoint}, {"dumping", Kind::kCheckpoint},
      {"resuming", Kind::kRestart},      {"resumed", Kind::kRestart},
      {"restarting", Kind::kRestart}};
  static constexpr CharacterSet kInitials("cdersvtCDERSVT");
  if (word.size() < 3 || !kInitials.has(word[0])) return Kind::kTraining;
  for (const auto& [name, kind] : kWords)
    if (name[0] == (word[0] | 0x20) && name.size() == word.size() &&
        std::equal(name.begin(), name.end(), word.begin(),
                   [](char a, char b) { return a == (b | 0x20); }))
      return kind;
  return Kind::kTraining;
}

/// Returns the end of the possible unit that starts at `at`, such as "tok/s" or "ms per step".
std::size_t end_of_unit(std::string_view text, std::size_t at) {
  const std::size_t begin = at;
  while (true) {
    while (is_ascii_letter(char_at(text, at)) || char_at(text, at) == '%' ||
           (char_at(text, at) == '/' && is_ascii_letter(char_at(text, at + 1))))
      ++at;
    const std::string_view rest = text.substr(at);
    const std::size_t joint = rest.starts_with(" per ") ? 5 : rest.starts_with(" / ") ? 3 : 0;
    if (at == begin || joint == 0 || !is_ascii_letter(char_at(rest, joint))) return at;
    at += joint;
  }
}

/// Returns whether `text` starts with a space and the multiplier of a rate, as in " k tokens/s".
/// It follows a number with the meaning `named`.
bool has_spaced_multiplier(std::string_view text, const FieldMeaning& named) {
  const bool is_rate = named.role == FieldRole::kSpeed && !named.unit.times_steps();
  if (!(is_rate || named.name.empty()) || !take_prefix(text, " ") || take_multiplier(text) == 1)
    return false;
  skip_blanks(text);
  const std::string_view unit = text.substr(0, end_of_unit(text, 0));
  const bool is_next_name = digits_at(text, text.find_first_not_of(" :=", unit.size())) > 0;
  return !is_next_name && (is_rate || text_after(unit, "/"));
}

/// Takes blanks and the sign or the word of a percentage, unless it begins the next name, as in
/// "%mfu" or "percent_done".
bool take_percent(std::string_view& text) {
  std::string_view rest = text.substr(std::min(text.find_first_not_of(" \t"), text.size()));
  const bool is_spaced = rest.size() < text.size();
  const std::string lower = lower_case(rest.substr(0, 10));
  for (const std::string_view word : {"%", "pct", "percentage", "percent", "per cent"})
    if (is_spaced && lower.starts_with(word)) {
      rest.remove_prefix(word.size());
      const char next = char_at(rest, 0);
      if (is_ascii_letter(next) || next == '_' || next == '=' || (next == ':' && word != "%"))
        return false;
      text = rest;
      return true;
    }
  return false;
}

/// Returns the number of digits at `at`, or 0 if decimals follow them. A name never ends within a
/// decimal number.
std::size_t integer_digits_at(std::string_view text, std::size_t at) {
  const std::size_t digits = digits_at(text, at);
  return char_at(text, at + digits) == '.' && digits_at(text, at + digits + 1) > 0 ? 0 : digits;
}

/// Returns whether a word such as "nan" is part of a name or a path. It stands between `before`,
/// which ends with `label`, and `after`.
bool is_part_of_name(std::string_view before, std::string_view label, std::string_view after) {
  static constexpr CharacterSet kJoints("-./");
  const auto joins = [](char joint, char other) {
    return joint == '_' || (kJoints.has(joint) && is_ascii_letter(other));
  };
  if (joins(char_at(before, before.size() - 1), char_at(before, before.size() - 2)) ||
      (joins(char_at(after, 0), char_at(after, 1)) && !after.starts_with("/nan")))
    return true;
  // It begins or continues a name in "| nan steps: 0" and "number of nan steps: 0".
  if (after.starts_with(' ') && is_ascii_letter(char_at(after, 1)))
    return label.empty() ? !before.ends_with(", ") && !before.ends_with(": ")
                         : label.ends_with(" of");
  // It ends one in "has NaN: False" and {"inf": 0}. The label of a bar ends with a colon, too.
  return digits_at(after) > 0 || is_listed(after.substr(0, 2), "=* \": ':") ||
         (after.starts_with(':') && after.size() > 2 && !before.ends_with('=') &&
          !before.ends_with(": "));
}

/// Returns whether the text `after` a word continues or ends a sentence, and not a list of fields
/// such as " lr 0.1".
bool is_rest_of_sentence(std::string_view after) {
  if (after.starts_with(". ") || after.starts_with("! ")) return true;
  take_prefix(after, ",");
  after = after.substr(0, 64);
  const std::size_t value = after.find_first_of(":=0123456789");
  return after.starts_with(' ') && is_ascii_letter(char_at(after, 1)) &&
         (value == std::string_view::npos || std::ranges::count(after.substr(0, value), ' ') > 3);
}

}  // namespace

LogField::Kind kind_of_value(std::string_view word) {
  static constexpr CharacterSet kInitials("inIN");
  if (!take_prefix(word, "-")) take_prefix(word, "+");
  if (word.size() < 3 || word.size() > 8 || !kInitials.has(word[0])) return LogField::kNumber;
  const std::string lower = lower_case(word);
  if (lower == "nan" || lower == "inf" || lower == "infinity") return LogField::kNotFinite;
  return lower == "null" ? LogField::kNull : LogField::kNumber;
}

bool LogRecord::has_finite_loss() const {
  return has_loss && std::ranges::any_of(fields, [](const LogField& field) {
           return field.meaning->role == FieldRole::kLoss && field.kind == LogField::kNumber;
         });
}

const LogField* LogRecord::find(FieldRole role) const {
  for (const LogField& field : fields)
    if (field.meaning->role == role) return &field;
  return nullptr;
}

void LogRecord::add(const LogField& field) {
  constexpr std::size_t kMaxFields = 256, kMaxOtherFields = 64;
  const FieldRole role = field.meaning->role;
  if (field.meaning->is_of_evaluation)
    mentions = std::max(mentions, StepInterval::Kind::kEvaluation);
  has_loss |= role == FieldRole::kLoss && mentions != StepInterval::Kind::kEvaluation;
  (fields.size() < (role <= FieldRole::kLoss ? kMaxOtherFields : kMaxFields) ? fields : surplus)
      .push_back(field);
}

const FieldMeaning& FieldScanner::meaning(std::string_view label, std::string_view suffix) {
  const std::hash<std::string_view> hash;
  const auto [entry, is_new] =
      meanings_.try_emplace(hash(label) + (suffix.empty() ? 0 : 31 * hash(suffix)));
  if (is_new)
    entry->second = field_meaning(with_english_terms(label).value_or(std::string(label)), suffix);
  return entry->second;
}

const FieldMeaning& FieldScanner::take_suffix(std::string_view label, const FieldMeaning& named,
                                              double value, std::string_view& text) {
  if (named.role == FieldRole::kMemory && value < 1000 && take_percent(text))
    return meaning(label, "%");
  if (has_spaced_multiplier(text, named)) text.remove_prefix(1);
  std::size_t attached = end_of_unit(text, 0);
  // In "epoch=0/step=10", the slash separates two fields.
  if (text.starts_with('/') && !meaning(label, text.substr(0, attached)).unit.is_speed())
    attached = 0;
  const FieldMeaning& plain = attached == 0 ? named : meaning(label, text.substr(0, attached));
  // A word after a space is either this number's unit or the next number's name.
  if (char_at(text, attached) == ' ' && is_ascii_letter(char_at(text, attached + 1)) &&
      (attached == 0 || plain.multiplier > 1 || text[0] == '%')) {
    const std::size_t end = end_of_unit(text, attached + 1);
    std::string_view rest = text.substr(end);
    const bool expects_unit =
        label.empty() || (attached == 0 && plain.unit.measure != MeasuredUnit::Measure::kNone &&
                          plain.unit.scale == 0);
    if (named.role != FieldRole::kOther && !expects_unit)
      take_covered_amount(rest, NumberPlace::kText);
    skip_blanks(rest);
    const char next = char_at(rest, 0);
    const bool is_minimum =
        text.starts_with(" min ") && is_ascii_digit(next) && text_after(rest, " max ");
    if (!is_minimum && next != '=' && next != '_' && char_at(text, end) != ':' &&
        (expects_unit || (!is_ascii_digit(next) && next != ':'))) {
      const FieldMeaning& spaced = meaning(label, text.substr(0, end));
      const bool is_name = (spaced.unit.measure == MeasuredUnit::Measure::kNone ||
                            (named.role == FieldRole::kLoss &&
                             spaced.unit.measure > MeasuredUnit::Measure::kTime)) &&
                           (is_ascii_letter(next) || is_ascii_digit(next));
      // The "M" of "tok/s 4000 M loss 0.3" does not turn the rate into minutes.
      using enum MeasuredUnit::Measure;
      const bool contradicts = spaced.unit.measure == kTime && (named.unit.measure == kTokenRate ||
                                                                named.unit.measure == kSampleRate);
      if (spaced.has_unit_suffix && !is_name && !contradicts) {
        text.remove_prefix(end);
        return spaced;
      }
    }
  }
  text.remove_prefix(attached);
  return plain;
}

/// Returns the meaning of a time, with the amount of work that may follow its `unit`.
const FieldMeaning& FieldScanner::take_span(std::string_view label, std::string_view unit,
                                            std::string_view& text, NumberPlace place) {
  const std::string amount = take_covered_amount(text, place);
  // "2 s/step per 10 steps" and "step time 2 s per 4096 tokens" are times of one step.
  const FieldMeaning& plain = meaning(label, unit);
  if (amount.empty() || (amount.ends_with(" steps") ? unit_named(unit) : plain.unit).span !=
                            MeasuredUnit::Span::kUnstated)
    return plain;
  return meaning(std::string(label.empty() ? "time" : label) + " per " + amount, unit);
}

std::optional<LogField> FieldScanner::take_field(std::string_view label, std::string_view& text,
                                                 NumberPlace place) {
  if (digits_at(text, text.starts_with('.') ? 1 : 0) == 0) return {};
  const FieldMeaning& named = meaning(label);
  if (std::optional<LogField> date = take_dated_time(label, text)) {
    date->meaning = named.role == FieldRole::kRemainingTime ? &meaning("") : &meaning(kStampName);
    return date;
  }
  const double days =
      named.may_be_clock || named.role == FieldRole::kRemainingTime ? take_leading_days(text) : 0;
  const std::string_view start = text;
  // The counts of "step 10 min 1.9 s" and "step 10:10.53" begin no duration.
  const std::string_view after = text.substr(digits_at(text));
  const bool is_count =
      is_counter_or_epoch(named) &&
      (after.starts_with(' ') || (after.starts_with(':') && char_at(after, 3) == '.'));
  if (std::optional<LogField> time = is_count ? std::nullopt : take_duration(text)) {
    const bool is_named = named.role == FieldRole::kRemainingTime ||
                          named.unit.measure == MeasuredUnit::Measure::kTime ||
                          label.ends_with(" for");
    time->value += days;
    time->meaning = is_named ? &take_span(label, "s", text, place) : &meaning(kStampName);
    time->may_be_minutes = !is_named && start.size() - text.size() <= 5 &&
                           char_at(start, digits_at(start)) == ':' && time->value < 24 * 60;
    return time;
  }
  const ParsedNumber number = numbers_.take(text, named, place);
  LogField field{.value = number.value, .resolution = number.resolution};
  std::string_view rest = text;
  skip_blanks(rest);
  if (field.resolution == 1 && (take_prefix(rest, "/") || take_prefix(rest, "of "))) {
    skip_blanks(rest);
    if (digits_at(rest) > 0) {
      field.total = numbers_.take(rest, named, NumberPlace::kText).value;
      field.total *= take_multiplier_of_total(rest, named);
      text = rest;
    }
  }
  skip_deviation(text);
  const std::string_view suffix = text;
  // The name follows the unit in "9.5 hours left".
  if (label.empty() && text.starts_with(' ') &&
      text.substr(end_of_unit(text, 1)).starts_with(" left"))
    field.meaning = &take_suffix("left", meaning("left"), field.value, text);
  else
    field.meaning = &take_suffix(label, named, field.value, text);
  const std::string_view unit = suffix.substr(0, suffix.size() - text.size());
  if (field.meaning->unit.measure == MeasuredUnit::Measure::kTime &&
      field.meaning->role != FieldRole::kRemainingTime)
    field.meaning = &take_span(label, unit, text, place);
  if (field.meaning->unit.measure == MeasuredUnit::Measure::kMemory && !unit.empty())
    skip_word_after_size(text);
  if (field.meaning->name.empty() && field.resolution < 1 && is_unix_time(field.value))
    field.meaning = &meaning(kStampName);
  field.value *= field.meaning->multiplier;
  field.resolution *= field.meaning->multiplier;
  if (field.resolution > 1) field.value = std::round(field.value);
  if (!(field.value <= kMaxLoggedNumber)) field.value = NAN;
  if (!(field.total <= kMaxLoggedNumber)) field.total = 0;
  return field;
}

/// Removes the logger or the host from the name of a counter, as in "test_run INFO step". Such a
/// line may still be of an evaluation.
std::string_view FieldScanner::without_logger(std::string_view label, LogRecord& record) {
  const std::size_t space = label.find(' ');
  if (space == std::string_view::npos || is_counter_or_epoch(meaning(label))) return label;
  const bool may_evaluate = meaning(label).is_of_evaluation;
  const std::string_view name =
      text_after(label, " INFO ")
          .value_or(may_evaluate && label.find_first_of("_-.") < space ? label.substr(space + 1)
                                                                       : label);
  if (!is_counter_or_epoch(meaning(name))) return label;
  if (may_evaluate) record.mentions = std::max(record.mentions, StepInterval::Kind::kEvaluation);
  return name;
}

/// Takes a count that stands between a name and its value, and returns the value's name, or else
/// "".
std::string FieldScanner::take_inner_count(std::string_view label, bool is_bracketed,
                                           std::string_view& text, LogRecord& record) {
  std::string_view rest = text.substr(digits_at(text));
  // The count of "loss at step 10: 3.1" is a separate field, but "time for step 01:30" has none.
  if (take_assignment(rest) && !is_counter_or_epoch(meaning(label)))
    for (const std::string_view joint : {" at ", " for ", " after ", " of ", " in ", " on "})
      if (const auto counter = text_after(label, joint);
          counter && meaning(*counter).role >= FieldRole::kBatchCounter &&
          (meaning(label).role == FieldRole::kLoss || digits_at(text, digits_at(text) + 1) != 2)) {
        record.add({&meaning(*counter), take_digits(text), 1});
        text = rest;
        return std::string(label.substr(0, label.find(joint)));
      }
  // The counts of "time for 100 steps: 20s" and "100 step time: 20s" are part of the name.
  const bool is_joined = label.ends_with('/') || ends_with_preposition(label);
  if (label.empty() ? !has_counter_field(record)
                    : !(is_joined || is_bracketed) ||
                          meaning(label).unit.measure != MeasuredUnit::Measure::kTime)
    return "";
  rest = text;
  const std::string steps = take_counted_noun(rest, label.empty() ? "step steps" : kStepNouns);
  if (steps.empty() || (label.empty() && !take_prefix(rest, " time"))) return "";
  if (!take_assignment(rest) && (!is_joined || digits_at(rest) == 0)) return "";
  text = rest;
  if (label.empty()) return "time for " + steps.substr(0, steps.find(' ')) + " steps";
  return std::string(label) + (label.ends_with('/') ? "" : is_joined ? " " : " for ") + steps;
}

/// Adds each number of "time (data/total): 0.1/2.0 s" under its own name. Returns false unless
/// `label` lists as many names as `text` has speeds or memory sizes.
bool FieldScanner::add_listed_fields(std::string_view label, std::string_view& text,
                                     LogRecord& record) {
  const std::size_t slash = label.rfind('/');
  if (slash == std::string_view::npos) return false;
  const std::size_t begin = label.find_last_of(" (", slash) + 1;
  const std::string_view list = label.substr(begin, label.find_first_of(" )", slash) - begin);
  // The slash of "s/it 2.0/2.1" belongs to a unit.
  if (meaning(list).has_plain_name) return false;
  std::string_view rest = text;
  const std::vector<std::string> values = take_slashed_values(rest);
  if (values.size() < 2) return false;
  const std::vector<std::string> names = split_at(list, "/");
  const std::string_view suffix = rest;
  // "mem cur/peak: 20/50 GB" lists two sizes, but "memory/peak" and "used/max" end with the
  // capacity.
  const auto names_memory = [](std::string_view name) {
    return has_listed_word(name_words(name), "mem memory vram");
  };
  if (names.size() != values.size()) return false;
  const bool lists_speeds =
      take_suffix(label, meaning(label), number_of<double>(values.back()).value_or(0), rest)
          .unit.is_speed();
  if (!(lists_speeds || (names_memory(label) && !names_memory(list) &&
                         has_listed_word(name_words(list), "peak"))) ||
      rest.empty())
    return false;
  const std::string unit(suffix.begin(), rest.begin());
  const std::size_t bracket =
      char_at(label, begin - 1) == '(' && char_at(label, begin + list.size()) == ')' ? 1 : 0;
  // The first name of "mem peak alloc/peak resv" starts before the list.
  const std::string before = name_key(label.substr(0, begin));
  const bool follows_peak = before.ends_with("peak") || before.ends_with("max");
  for (std::size_t i = 0; i < names.size(); ++i) {
    // Beside a peak, "alloc" alone is the current size, and "max" or "cap" may be the capacity.
    const auto words = name_words(names[i]);
    const bool is_largest = has_listed_word(words, "max") || (i == 0 && follows_peak);
    if (!lists_speeds && !has_listed_word(words, "peak reserved cached") &&
        !(is_largest && has_listed_word(words, "alloc*")))
      continue;
    const std::string value = values[i] + (is_ascii_letter(values[i].back()) ? "" : unit) + ' ';
    std::string name(label.substr(0, begin - bracket));
    if (!name.empty() && !name.ends_with(' ')) name += ' ';
    // The peak of "peak/alloc" is that of the allocated memory.
    if (lower_case(names[i]) == "peak" && i + 1 < names.size() &&
        is_listed(lower_case(names[i + 1]), "alloc allocated"))
      name += "allocated ";
    name.append(names[i]).append(label.substr(begin + list.size() + bracket));
    std::string_view field = value;
    add_field(name, /*is_negative=*/false, field, record);
  }
  text = rest;
  return true;
}

/// Returns whether `text` starts with an integer that continues the name `label`, as in "loss for
/// 100 steps". One with a unit, as in "running for 20s", is a value.
bool FieldScanner::continues_name(std::string_view label, std::string_view text) {
  if (!ends_with_preposition(label) || integer_digits_at(text, 0) == 0) return false;
  // The time of "(for the last 60s)" is the window of another field.
  if (!label.ends_with(" for") && meaning(label).unit.measure != MeasuredUnit::Measure::kTime)
    return true;
  if (take_duration(text)) return false;
  take_digits(text);
  skip_blanks(text);
  const std::string_view unit = text.substr(0, end_of_unit(text, 0));
  text.remove_prefix(unit.size());
  return !meaning("", unit).unit.is_speed() || digits_at(text, text.find_first_not_of(" ):=")) > 0;
}

void FieldScanner::add_field(std::string_view label, bool is_negative, std::string_view& text,
                             LogRecord& record) {
  // The first number of "step: [3, 20]" is the epoch.
  if (const std::string_view second = text.substr(digits_at(text));
      second.starts_with(", ") && digits_at(second, 2) > 0 &&
      char_at(second, 2 + digits_at(second, 2)) == ']' &&
      meaning(label).role >= FieldRole::kBatchCounter) {
    record.add({&meaning("epoch"), take_digits(text), 1});
    text.remove_prefix(2);
  }
  const NumberPlace place =
      has_counter_field(record) ? NumberPlace::kAfterCounter : NumberPlace::kText;
  if (place == NumberPlace::kText) label = without_logger(label, record);
  LogField field = take_field(label, text, place).value_or(LogField{});
  if (is_negative) field.value = -field.value;
  if (record.fields.empty() && field.meaning->name.empty() && field.total == 0) {
    if (is_unix_time(field.value)) {
      field.meaning = &meaning(kStampName);
    } else if (text.starts_with(':')) {
      // The number before a colon is the rank that a launcher put there, except in Darknet's lines.
      if (!text_after(text, " rate, ")) return;
      field.meaning = &meaning("global step");
    }
  }
  if (!text.empty()) record.add(field);
}

/// Adds the field whose number starts at `at`, and removes it and its name from `text`. Returns the
/// place in `text` at which to go on.
std::size_t FieldScanner::scan_number(std::string_view& text, std::size_t at, LogRecord& record) {
  const char before = char_at(text, at - 1);
  const bool is_negative = at > 1 && before == '-' && !is_ascii_letter(text[at - 2]);
  const std::string_view label = label_in(text.substr(0, at));
  // The point belongs to the number in "time .95", but not in "no.5" or "...5".
  static constexpr CharacterSet kBeforePoint(" \t:=([|\"'~");
  if (before == '.' && kBeforePoint.has(char_at(text, at - 2))) --at;
  std::string_view rest = text.substr(at);
  if (const std::string name = take_inner_count(label, before == '(', rest, record); !name.empty())
    add_field(name, /*is_negative=*/false, rest, record);
  else if (continues_name(label, rest))
    return at + digits_at(rest);
  else if (!add_listed_fields(label, rest, record))
    add_field(label, is_negative, rest, record);
  text = rest;
  return 0;
}

/// Adds `word`, a part of `text`, as a field if it is a value such as "nan", and then removes it
/// and its name from `text`. Python's None is removed too, but is no field: no NaN is printed that
/// way.
bool FieldScanner::take_missing_value(std::string_view& text, std::string_view word,
                                      LogRecord& record) {
  constexpr std::size_t kMaxLookBack = 256;
  const auto at = static_cast<std::size_t>(word.data() - text.data());
  // A program may print the next name without a space, as in "loss: nanlr: 0.1".
  if (word.starts_with("nan") && char_at(text, at + word.size()) == ':' &&
      text.substr(0, at).ends_with(": "))
    word = word.substr(0, 3);
  const LogField::Kind kind = kind_of_value(word);
  if (kind == LogField::kNumber && word != "None" && word != "none") return false;
  std::string_view before = text.substr(0, at), after = text.substr(at + word.size());
  while (before.ends_with("   ")) before.remove_suffix(1);
  before.remove_prefix(before.size() - std::min(before.size(), kMaxLookBack));
  const std::string_view label = label_in(before);
  // Some loggers abbreviate the level INFO in this way.
  if ((word == "INF" && label.empty()) || is_part_of_name(before, label, after)) return false;
  const bool is_assigned =
      before.find_first_of(":=", before.size() - std::min<std::size_t>(before.size(), 3)) !=
      std::string_view::npos;
  if (is_rest_of_sentence(after) &&
      !(is_assigned && (after[0] == '.' || has_counter_field(record)))) {
    if (kind == LogField::kNotFinite && !label.empty())
      record.surplus.push_back(missing_field(meaning(label), LogField::kInSentence));
    return false;
  }
  text = after;
  if (kind != LogField::kNumber)
    record.add(missing_field(take_suffix(label, meaning(label), NAN, text), kind));
  return true;
}

void FieldScanner::scan(std::string_view text, LogRecord& record) {
  const std::optional<std::string> english = with_english_terms(text);
  if (english) text = *english;
  for (std::size_t at = 0; at < text.size();) {
    if (is_ascii_letter(text[at])) {
      const std::size_t begin = at;
      while (is_ascii_letter(char_at(text, at))) ++at;
      const std::string_view word = text.substr(begin, at - begin);
      if (take_missing_value(text, word, record)) {
        at = 0;
        continue;
      }
      // A word in a path or a host name, such as "runs/test-3", mentions nothing.
      if (char_at(text, begin - 1) != '/' && char_at(text, at) != '-')
        record.mentions = std::max(record.mentions, pause_named(word));
      if (char_at(text, at) == '_' || char_at(text, at) == '@') ++at;
      // Digits belong to the name in "top5" and "lr_0", but not in "step100".
      if (digits_at(text, at) > 0 &&
          ((at > begin + word.size() && !may_count_losses(text.substr(at), record)) ||
           (meaning(word).role < FieldRole::kBatchCounter &&
            meaning(word).role != FieldRole::kEpoch)))
        at += integer_digits_at(text, at);
    } else if (is_ascii_digit(text[at])) {
      at = scan_number(text, at, record);
    } else {
      ++at;
    }
  }
}

}  // namespace stepcast

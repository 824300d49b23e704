// Splits a line of any log into its numbers, each with the name before it and the unit after it:
//
//   2026-03-01 12:00:07,250 step 20/500 | loss: 7.6 | 1,307 ms/step | eta 10m 27s
//
// has a time stamp, "step" with a total, "loss", "ms/step" and "eta".
#pragma once

#include <array>
#include <cmath>
#include <optional>
#include <unordered_map>
#include <vector>

#include "sim/apps/interop/timings/log_numbers.h"
#include "sim/apps/interop/timings/run_times.h"

namespace stepcast {

/// The numbers of a date such as "03/01/26", whose order is uncertain. A year has two digits, and
/// is 0 if it is missing. All numbers are 0 if there is no such date.
using UncertainDate = std::array<std::uint8_t, 3>;

struct LogField {
  /// What the log has printed. `value` is NaN unless that is a number. kInSentence is a NaN or an
  /// infinity among words, as in "found inf in the gradients", which need not be a value.
  enum Kind : std::uint8_t { kNumber, kNotFinite, kNull, kInSentence, kEmptyCell };

  const FieldMeaning* meaning = nullptr;  ///< owned by the FieldScanner
  double value = 0;
  double resolution = 0;  ///< the value of the last printed digit
  double total = 0;       ///< the 500 of "20/500"; 0: none
  double utc_offset = 0;  ///< the seconds that were subtracted from a time stamp for its time zone
  bool may_be_minutes = false;  ///< A time stamp such as "14:10" may be a time of day.
  UncertainDate date = {};      ///< the date of a time stamp whose `value` is only the time of day
  Kind kind = kNumber;
};

inline LogField missing_field(const FieldMeaning& meaning, LogField::Kind kind) {
  return {.meaning = &meaning, .value = NAN, .resolution = INFINITY, .kind = kind};
}

/// Returns kNotFinite if `word` spells a NaN or an infinity, kNull for "null", and else kNumber.
LogField::Kind kind_of_value(std::string_view word);

inline std::uint64_t name_hash(std::string_view name) {
  return std::hash<std::string_view>()(name);
}
inline std::uint64_t mixed_key(std::uint64_t key, std::uint64_t part) {
  return key * 1'000'003 + part;
}

/// The fields of one report, and what the words around them say.
struct LogRecord {
  std::vector<LogField> fields = {};
  /// The fields that count only for the run's health: those in sentences, empty cells, and the
  /// further ones of a very long record.
  std::vector<LogField> surplus = {};
  /// The interruption of training that a word mentions; kTraining: none.
  StepInterval::Kind mentions = StepInterval::Kind::kTraining;
  bool has_loss = false;       ///< A training loss precedes any mention of evaluation.
  bool is_bar = false;         ///< The record begins with tqdm's counter, elapsed time and speed.
  std::string_view text = {};  ///< the line, or empty in a binary file
  std::int64_t line = 0;
  std::string run = {};  ///< the name_key() of the run that a row of a table names, or empty

  bool is_evaluation() const { return mentions == StepInterval::Kind::kEvaluation && !has_loss; }
  bool has_finite_loss() const;
  const LogField* find(FieldRole role) const;
  void add(const LogField& field);
};

/// Finds fields, and remembers the meaning of each name, since the lines of a log repeat them.
class FieldScanner {
 public:
  /// Adds the fields and words of `text` to `record`. A number at the very end may be truncated,
  /// and is left out.
  void scan(std::string_view text, LogRecord& record);
  /// Parses the value at the start of `text` as the field `label`, and advances `text` past it.
  std::optional<LogField> take_field(std::string_view label, std::string_view& text,
                                     NumberPlace place = NumberPlace::kText);
  const FieldMeaning& meaning(std::string_view label, std::string_view suffix = {});
  /// Returns whether the scanner remembers so many names that it should forget them.
  bool is_full() const { return meanings_.size() > (1U << 15); }
  /// Invalidates the meanings of all fields so far.
  void forget_names() { meanings_.clear(); }

 private:
  std::size_t scan_number(std::string_view& text, std::size_t at, LogRecord& record);
  bool take_missing_value(std::string_view& text, std::string_view word, LogRecord& record);
  std::string take_inner_count(std::string_view label, bool is_bracketed, std::string_view& text,
                               LogRecord& record);
  bool continues_name(std::string_view label, std::string_view text);
  std::string_view without_logger(std::string_view label, LogRecord& record);
  bool add_listed_fields(std::string_view label, std::string_view& text, LogRecord& record);
  const FieldMeaning& take_span(std::string_view label, std::string_view unit,
                                std::string_view& text, NumberPlace place);
  void add_field(std::string_view label, bool is_negative, std::string_view& text,
                 LogRecord& record);
  const FieldMeaning& take_suffix(std::string_view label, const FieldMeaning& named, double value,
                                  std::string_view& text);

  std::unordered_map<std::uint64_t, FieldMeaning> meanings_;
  LogNumbers numbers_;
};

}  // namespace stepcast

#include "sim/apps/interop/timings/metric_name.h"

#include <algorithm>
#include <vector>

#include "sim/apps/interop/timings/field_meaning.h"
#include "sim/apps/interop/timings/line_cursor.h"
#include "sim/apps/interop/timings/measured_unit.h"
#include "sim/base/csv/csv_numbers.h"
#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"

namespace stepcast {
namespace {

/// The punctuation that may stand between a name and its value.
constexpr std::string_view kAfterName = " \t:=\"'([+-|>";

/// Removes the name at the end of `text`, with the punctuation after it, and returns that name.
std::string_view take_last_name(std::string_view& text) {
  text = text.substr(0, text.find_last_not_of(kAfterName) + 1);
  const std::string_view name = text.substr(text.find_last_of(" \t:=\"'([{,;|") + 1);
  text.remove_suffix(name.size());
  return name;
}

/// Returns whether Python prints `word` around a number, as in "tensor(3.1)".
bool is_wrapper(std::string_view word) {
  return is_listed(lower_case(word), "tensor array np.float*");
}

/// Returns whether the `qualifier` of a loss names an evaluation. "Valid tokens" are no such thing.
bool names_evaluation(std::string_view qualifier) {
  const std::vector<std::string> words = name_words(qualifier);
  return has_listed_word(words, "val valset validation eval* dev test* best") ||
         (has_listed_word(words, "valid") && has_listed_word(words, "set data* split"));
}

/// Like take_last_name(), but skips qualifiers, as in "loss (avg of 10 steps)" and "loss at step
/// 10".
std::string_view take_metric_name(std::string_view& text) {
  std::string_view name = take_last_name(text);
  if (const std::size_t open = text.rfind('(');
      name.ends_with(')') && open != std::string_view::npos &&
      is_listed(text.substr(open + 1), "avg* mean* train*") &&
      !names_evaluation(std::string(text.substr(open)) + std::string(name))) {
    text = text.substr(0, open);
    name = take_last_name(text);
  }
  while (is_wrapper(name) ||
         is_listed(lower_case(name), "is avg avg) mean total value train train) per token"))
    name = take_last_name(text);
  std::string_view before = text;
  const std::string_view middle = take_last_name(before), joint = take_last_name(before);
  if (leading_number(name).empty() || !is_listed(middle, "step iter* batch epoch") ||
      !is_listed(joint, "at after for"))
    return name;
  text = before;
  return take_last_name(text);
}

/// Returns the end of `text` after its last decimal point or separator of fields. A separator in
/// brackets does not count, nor does the comma of "1,024".
std::string_view last_field_in(std::string_view text) {
  // A value without a name may have a column of its own, as in "| -nan" and "| tensor(nan)".
  for (std::string_view rest = text; is_wrapper(take_last_name(rest));) text = rest;
  std::size_t begin = text.find_last_not_of(kAfterName) + 1;
  for (int depth = 0; begin > 0; --begin) {
    const char c = text[begin - 1];
    const bool follows_digit = is_ascii_digit(char_at(text, begin - 2));
    const bool is_separator =
        c == ';' || c == '|' || (c == ',' && !(follows_digit && digits_at(text, begin) > 0));
    if ((c == '.' && follows_digit) || (is_separator && depth == 0)) break;
    if (c == ')' || c == ']') ++depth;
    if ((c == '(' || c == '[') && depth > 0) --depth;
  }
  return text.substr(begin);
}

/// Returns whether `text`, which follows a name, starts with its value. An integer may instead
/// continue the name, as in "loss 2:" and "loss[2]".
bool starts_with_value(std::string_view text) {
  const std::string_view punctuation = text.substr(0, text.find_first_not_of(" \t:=\"'([.+-"));
  text.remove_prefix(punctuation.size());
  if (digits_at(text) == 0) return is_listed(lower_case(text.substr(0, 4)), "none null n/a*");
  return punctuation.find_first_of(":=") != std::string_view::npos ||
         (punctuation.find_first_of("([") == std::string_view::npos &&
          char_at(text, digits_at(text)) != ':');
}

}  // namespace

std::string metric_name_in(std::string_view text) {
  text = text.substr(0, text.find_last_not_of(" \t") + 1);
  // This limit keeps the time for a line of many such values linear in its length.
  constexpr std::size_t kMaxNameBytes = 256;
  text.remove_prefix(text.size() - std::min(text.size(), kMaxNameBytes));
  std::string name = lower_case(take_metric_name(text));
  const bool follows_word = is_ascii_letter(char_at(text, text.find_last_not_of(" \t")));
  std::string before = lower_case(take_last_name(text));
  if (follows_word && (name == "cost" ? is_listed(before, "time data reader estimated")
                                      : name == "entropy" && before == "cross")) {
    name.insert(0, before + ' ');
    before = lower_case(take_last_name(text));
  }
  return is_listed(before, "best lowest eval* val valid* test if") ? "" : name;
}

bool ends_within_phrase(std::string_view text) {
  if (text.ends_with('-')) text.remove_suffix(1);
  text = text.substr(0, text.find_last_not_of(" \t\"'+") + 1);
  return is_ascii_letter(char_at(text, text.size() - 1)) &&
         is_listed(lower_case(take_last_name(text)),
                   "from for no not non without excluding ignoring");
}

bool ends_with_improvement(std::string_view text) {
  return is_listed(lower_case(take_last_name(text)), "improved decreased") &&
         names_training_loss(metric_name_in(text));
}

bool has_loss_without_value(std::string_view text) {
  constexpr std::string_view kPunctuation = " \t:=\"'([{,;|";
  text = last_field_in(text);
  for (std::string_view before = text; !before.empty();) {
    before = before.substr(0, before.find_last_not_of(kPunctuation) + 1);
    if (names_training_loss(metric_name_in(before))) {
      const std::string_view rest = text.substr(before.size());
      if (names_evaluation(rest)) return false;
      // The next word may make it the name of another quantity.
      const std::vector<std::string> words = name_words(rest);
      if (!starts_with_value(rest) &&
          (words.empty() || !is_listed(words[0], "lowest scale scaler scaling time")))
        return true;
      // An earlier name may still lack its value, as in "loss (clip_loss=0): ".
      text = before;
    }
    before = before.substr(0, before.find_last_of(kPunctuation) + 1);
  }
  return false;
}

}  // namespace stepcast

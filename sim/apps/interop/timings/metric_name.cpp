#include "sim/apps/interop/timings/metric_name.h"

#include <algorithm>
#include <vector>

#include "sim/apps/interop/timings/line_cursor.h"
#include "sim/apps/interop/timings/measured_unit.h"
#include "sim/base/csv/csv_numbers.h"
#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"

namespace stepcast {
namespace {

/// Removes the name at the end of `text`, with the punctuation after it, and returns that name.
std::string_view take_last_name(std::string_view& text) {
  text = text.substr(0, text.find_last_not_of(" \t:=\"'([+-|>") + 1);
  const std::string_view name = text.substr(text.find_last_of(" \t:=\"'([{,;|") + 1);
  text.remove_suffix(name.size());
  return name;
}

/// Returns whether the `qualifier` of a loss names an evaluation. "Valid tokens" are no such thing.
bool names_evaluation(std::string_view qualifier) {
  const std::vector<std::string> words = name_words(qualifier);
  return has_listed_word(words, "val valset validation eval* dev test* best") ||
         (has_listed_word(words, "valid") && has_listed_word(words, "set data* split"));
}

/// Like take_last_name(), but skips qualifiers, as in "loss (avg of 10 steps)", "loss at step 10"
/// and "loss of 64 samples".
std::string_view take_metric_name(std::string_view& text) {
  std::string_view name = take_last_name(text);
  if (const std::size_t open = text.rfind('(');
      name.ends_with(')') && open != std::string_view::npos &&
      is_listed(text.substr(open + 1), "avg* mean* train*") &&
      !names_evaluation(std::string(text.substr(open)) + std::string(name))) {
    text = text.substr(0, open);
    name = take_last_name(text);
  }
  while (is_listed(lower_case(name),
                   "tensor array np.float* is avg avg) mean total value train train) per token"))
    name = take_last_name(text);
  std::string_view before = text;
  const std::string_view middle = take_last_name(before), joint = take_last_name(before);
  const bool is_place = !leading_number(name).empty() &&
                        is_listed(middle, "step iter* batch epoch") &&
                        is_listed(joint, "at after for");
  std::string_view owner = before;
  // The name of the value is the last word in "step 5 of 30 loss" and "loss of 3 val_loss".
  const bool is_amount = joint == "of" && digits_at(middle) == middle.size() &&
                         is_listed(name, "*s step iter* batch epoch") &&
                         !is_listed(lower_case(name), "*/* *loss* *nll* *xent*") &&
                         is_listed(lower_case(take_last_name(owner)), "*loss *losses");
  if (!is_place && !is_amount) return name;
  text = before;
  return take_last_name(text);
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

}  // namespace stepcast

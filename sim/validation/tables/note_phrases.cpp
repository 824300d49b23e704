#include "sim/validation/tables/note_phrases.h"

#include <algorithm>
#include <string>
#include <vector>

#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"

namespace stepcast {
namespace {

/// The number of characters on each side of a phrase that are checked for a negation. The limit
/// keeps the search time linear in the length of the notes.
constexpr std::size_t kPhraseContext = 80;

/// Returns whether `before`, the text that precedes a phrase, ends in a negation or a comparison.
/// Only the last word other than filler words counts, so "no dropout with Muon" does not negate
/// "Muon".
bool is_denied_before(std::string_view before) {
  constexpr std::string_view kFillerMark =
      "a an any the of to with use uses used using run yet power";
  constexpr std::string_view kDenialMark =
      "no not non never neither nor without w/o *n't cannot except instead unlike than vs vs. "
      "versus against compared relative similar";
  // Keep only the last clause. Without a separator, npos + 1 wraps to 0 and nothing is removed.
  before.remove_prefix(before.find_last_of(";,()\n") + 1);
  std::vector<std::string> words = split_at(lower_case(before), " \t-\"`");
  while (!words.empty() && is_listed(words.back(), kFillerMark)) words.pop_back();
  if (words.empty()) return false;
  const std::string nearest = words.back();
  words.pop_back();
  const auto follows = [&](std::string_view list) {
    return std::ranges::any_of(words,
                               [&](const std::string& word) { return is_listed(word, list); });
  };
  // Detect comparisons such as "as fast as Muon".
  if (nearest == "as") return follows("as") || follows("same");
  // Detect negated lists such as "without Lion or Muon".
  if (nearest == "or") return follows(kDenialMark);
  return is_listed(nearest, kDenialMark);
}

/// Returns whether `after`, the text that follows a phrase, negates the phrase, as in "Muon was
/// disabled".
bool is_denied_after(std::string_view after) {
  constexpr std::string_view kFillerMark = "is was are were turned switched optimizer";
  constexpr std::string_view kOffMark = "off disabled false unused unavailable unsupported would";
  constexpr std::string_view kNotMark = "not never *n't";
  constexpr std::string_view kOnMark = "used enabled available supported installed";
  std::vector<std::string> words =
      split_at(lower_case(after.substr(0, after.find_first_of(";,.)\n"))), " \t=:(\"`");
  std::erase_if(words, [&](const std::string& word) { return is_listed(word, kFillerMark); });
  if (words.empty()) return false;
  return is_listed(words[0], kOffMark) ||
         (words.size() > 1 && is_listed(words[0], kNotMark) && is_listed(words[1], kOnMark));
}

}  // namespace

std::optional<std::string_view> text_after_phrase(std::string_view notes, std::string_view phrase) {
  for (std::size_t at = notes.find(phrase); at != std::string_view::npos;
       at = notes.find(phrase, at + 1)) {
    const std::size_t preceding = std::min(at, kPhraseContext);
    const std::string_view after = notes.substr(at + phrase.size());
    if (!is_denied_before(notes.substr(at - preceding, preceding)) &&
        !is_denied_after(after.substr(0, kPhraseContext)))
      return after;
  }
  return std::nullopt;
}

}  // namespace stepcast

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "sim/apps/interop/shell/interpreter.h"
#include "sim/base/words.h"

namespace stepcast::shell {
namespace {

/// Returns the items of the brace expansion {inside}: an empty list if bash does not expand it, and
/// nullopt if the form is not modeled.
std::optional<std::vector<std::string>> brace_items(const std::string& inside, Budget& budget) {
  std::vector<std::string> items;
  if (inside.find(',') != std::string::npos) {
    items.emplace_back();
    for (const char letter : inside)
      if (letter == ',')
        items.emplace_back();
      else
        items.back() += letter;
    return items;
  }
  const std::size_t dots = inside.find("..");
  if (dots == std::string::npos) return items;
  const auto first = number_of<int>(inside.substr(0, dots));
  const std::size_t more = inside.find("..", dots + 2);
  const auto last = number_of<int>(inside.substr(dots + 2, more - dots - 2));
  const auto step = more == std::string::npos ? 1 : number_of<int>(inside.substr(more + 2));
  // Ranges with leading zeros, which bash pads, are not modeled.
  if (!first || !last || step.value_or(0) < 1 ||
      inside.substr(0, more) != std::to_string(*first) + ".." + std::to_string(*last))
    return std::nullopt;
  for (std::int64_t done = 0; done <= std::abs(std::int64_t{*last} - *first); done += *step) {
    budget.spend(Budget::kEntry);
    items.push_back(std::to_string(*first < *last ? *first + done : *first - done));
  }
  return items;
}

bool is_bare_text(const WordPart& part) {
  return part.kind == WordPart::Kind::kText && !part.is_quoted;
}

/// Marks the shell word `word` as expanding to an unknown value, by prepending a WordPart of kind
/// kUnsupported. The word's original text is kept, so that any flags in it can still be detected.
std::vector<Word> unmodeled(const Word& word) {
  Word result = word;
  result.parts.insert(result.parts.begin(),
                      {.kind = WordPart::Kind::kUnsupported, .written = "{...}"});
  return {result};
}

}  // namespace

std::vector<Word> expand_braces(const Word& word, Budget& budget) {
  const Budget::Level level(budget);
  for (std::size_t i = 0; i < word.parts.size(); ++i) {
    const std::string& text = word.parts[i].text;
    const std::size_t open = is_bare_text(word.parts[i]) ? text.find('{') : std::string_view::npos;
    if (open == std::string_view::npos) continue;
    const std::size_t close = text.find_first_of("{}", open + 1);
    const bool is_simple = close != std::string_view::npos && text[close] == '}';
    const auto items = is_simple ? brace_items(text.substr(open + 1, close - open - 1), budget)
                                 : std::vector<std::string>();
    if (!items) return unmodeled(word);
    if (items->empty()) {
      // Nested braces and braces around expansions, as in {a,$b}, are not modeled. Treat the word
      // as unknown if it has a comma or "..", since bash may then expand it.
      const bool has_list = std::ranges::any_of(word.parts, [](const WordPart& part) {
        return is_bare_text(part) && (part.text.find(',') != std::string::npos ||
                                      part.text.find("..") != std::string::npos);
      });
      return has_list ? unmodeled(word) : std::vector<Word>();
    }
    std::vector<Word> words;
    for (const std::string& item : *items) {
      for (const WordPart& part : word.parts) budget.spend(sizeof(WordPart) + part.text.size());
      Word one = word;
      one.parts[i].text = text.substr(0, open) + item + text.substr(close + 1);
      std::vector<Word> more = expand_braces(one, budget);
      if (more.empty()) more.push_back(std::move(one));
      std::ranges::move(more, std::back_inserter(words));
    }
    return words;
  }
  return {};
}

}  // namespace stepcast::shell

#include "sim/interop/frameworks/shell/script_branches.h"

#include <fnmatch.h>

#include <algorithm>
#include <span>
#include <utility>

#include "sim/base/words.h"

namespace stepcast {
namespace {

bool is_unexpanded(const std::string& word) {
  return word.find_first_of("$`'") != std::string::npos;
}

/// Returns the words between the brackets of "[ ... ]" or "if [[ ... ]]", or nothing for any other
/// command.
std::optional<std::span<const ScriptWord>> operands_of_test(const ScriptCommand& command) {
  std::span<const ScriptWord> words = command.words;
  if (!words.empty() && is_one_of(words.front().text, {"if", "elif"})) words = words.subspan(1);
  if (words.size() < 2 || !is_one_of(words.front().text, {"[", "[["}) ||
      !words.back().text.starts_with(']'))
    return std::nullopt;
  return words.subspan(1, words.size() - 2);
}

/// Evaluates "A = B", "-z A" and their kin; an empty word is absent from `words`. Returns nothing
/// for any other test, and where an operand is unknown or a pattern.
std::optional<bool> result_of_test(std::span<const ScriptWord> words) {
  if (words.empty() || std::ranges::any_of(words, is_unexpanded, &ScriptWord::text))
    return std::nullopt;
  const std::string& left = words[0].text;
  if (left == "-z" && words.size() <= 2) return words.size() == 1;
  // Without an operand, -n is true unless the empty word was quoted.
  if (left == "-n" && words.size() == 2) return true;
  if (words.size() != 3) return std::nullopt;
  const std::string &relation = words[1].text, &right = words[2].text;
  if ((left + right).find_first_of("*?[") != std::string::npos) return std::nullopt;
  if (is_one_of(relation, {"=", "==", "-eq"})) return left == right;
  if (is_one_of(relation, {"!=", "-ne"})) return left != right;
  return std::nullopt;
}

}  // namespace

void ScriptBranches::note_undecided(int line) {
  if (undecided_.empty() || undecided_.back() != line) undecided_.push_back(line);
}

bool ScriptBranches::takes_word(const ScriptCommand& command, const ScriptWord& word) {
  if (expects_pattern()) {
    follow_pattern(word);
    return true;
  }
  if (command.words.empty()) follow_keyword(word);
  if (command.words.empty() || command.words.front().text != "case" || word.text != "in")
    return false;
  begin_case(command);
  return true;
}

void ScriptBranches::begin_case(const ScriptCommand& command) {
  Open open{.settled = skips(), .skips = skips(), .is_case = true, .expects_pattern = true};
  const std::vector<ScriptWord>& words = command.words;
  if (words.size() <= 2 && !is_unexpanded(words.back().text))
    open.subject = words.size() == 2 ? words.back().text : "";
  else if (!open.settled)
    note_undecided(words.front().line);
  open_.push_back(std::move(open));
}

void ScriptBranches::follow_pattern(const ScriptWord& word) {
  Open& open = open_.back();
  if (word.text == "esac") return open_.pop_back();
  if (!open.subject || open.settled) return;
  if (is_unexpanded(word.text)) {
    open.subject.reset();
    return note_undecided(word.line);
  }
  open.matches |= fnmatch(word.text.c_str(), open.subject->c_str(), 0) == 0;
}

void ScriptBranches::follow_keyword(const ScriptWord& word) {
  const std::string& keyword = word.text;
  if (keyword == "if" || keyword == "elif") condition_line_ = word.line;
  // Only the first command of a group is skipped.
  if (keyword == "{" && is_short_circuited_) note_undecided(word.line);
  if (keyword == "then" && !std::exchange(after_elif_, false))
    open_.push_back({.settled = is_in_skipped_branch()});
  if (open_.empty()) return;
  Open& open = open_.back();
  if (keyword == "then") {
    const int line = std::exchange(condition_line_, 0);
    if (!open.settled && !status_) note_undecided(line);
    open.skips = open.settled || !status_.value_or(true);
    open.settled |= status_.value_or(false);
  } else if (keyword == "else" || keyword == "elif") {
    after_elif_ = keyword == "elif";
    open.skips = open.settled;
  } else if (keyword == (open.is_case ? "esac" : "fi")) {
    open_.pop_back();
  }
}

void ScriptBranches::end_command(const ScriptCommand& command) {
  const auto operands = operands_of_test(command);
  test_line_ = operands && !skips() ? command.words.front().line : 0;
  if (!is_short_circuited_)
    status_ = operands && !follows_unknown_ ? result_of_test(*operands) : std::nullopt;
  is_short_circuited_ = follows_unknown_ = false;
}

void ScriptBranches::follow_operator(std::string_view name) {
  if (name == "&&" || name == "||") {
    follows_unknown_ = !status_;
    is_short_circuited_ = status_ == (name == "||");
    if (!status_ && test_line_ > 0 && condition_line_ == 0) note_undecided(test_line_);
  }
  if (open_.empty() || !open_.back().is_case) return;
  Open& open = open_.back();
  if (name == ";;") open.expects_pattern = true;
  if (name != ")" || !std::exchange(open.expects_pattern, false)) return;
  open.skips = open.settled || (open.subject && !open.matches);
  open.settled |= open.matches;
}

}  // namespace stepcast

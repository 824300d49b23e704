#include "sim/interop/frameworks/shell/script_words.h"

#include <algorithm>
#include <cctype>
#include <optional>
#include <sstream>
#include <string_view>
#include <utility>

#include "sim/base/error.h"
#include "sim/base/words.h"
#include "sim/interop/frameworks/shell/script_branches.h"

namespace stepcast {
namespace {

/// Between two words inside of an expanded one.
constexpr char kBetween = '\x1f';
constexpr std::size_t kMaxExpanded = std::size_t{1} << 20;
constexpr int kMaxDepth = 50;
constexpr std::size_t kMaxWork = std::size_t{128} << 20;
/// A stored word or variable takes about this many bytes in addition to its text.
constexpr std::size_t kWorkOfEntry = 192;

bool in_name(char letter) {
  return std::isalnum(static_cast<unsigned char>(letter)) != 0 || letter == '_';
}
bool is_blank(char letter) { return letter == ' ' || letter == '\t' || letter == '\r'; }

/// Whole numbers with + - * / % and brackets; nothing where a part is no number.
class Arithmetic {
 public:
  Arithmetic(std::string_view text, const std::map<std::string, std::string>& variables)
      : text_(text), variables_(variables) {}

  std::optional<std::int64_t> value() {
    const std::int64_t result = sum(0);
    skip_blanks();
    if (failed_ || at_ != text_.size()) return std::nullopt;
    return result;
  }

 private:
  void skip_blanks() {
    while (at_ < text_.size() && is_blank(text_[at_])) ++at_;
  }
  bool take(char letter) {
    skip_blanks();
    if (at_ == text_.size() || text_[at_] != letter) return false;
    ++at_;
    return true;
  }
  std::int64_t fail() {
    failed_ = true;
    return 0;
  }
  std::int64_t sum(int depth) {
    std::int64_t total = product(depth);
    while (!failed_) {
      const bool plus = take('+');
      if (!plus && !take('-')) break;
      const std::int64_t next = product(depth);
      if (__builtin_add_overflow(total, plus ? next : -next, &total)) return fail();
    }
    return total;
  }
  std::int64_t product(int depth) {
    std::int64_t total = term(depth);
    while (!failed_) {
      const char operation = take('*') ? '*' : take('/') ? '/' : take('%') ? '%' : '\0';
      if (operation == '\0') break;
      const std::int64_t next = term(depth);
      if (operation == '*') {
        if (__builtin_mul_overflow(total, next, &total)) return fail();
      } else if (next <= 0) {
        return fail();
      } else {
        total = operation == '/' ? total / next : total % next;
      }
    }
    return total;
  }
  std::int64_t term(int depth) {
    if (depth > kMaxDepth) return fail();
    if (take('(')) {
      const std::int64_t inside = sum(depth + 1);
      return take(')') ? inside : fail();
    }
    take('$');
    const bool braced = take('{');
    skip_blanks();
    const std::size_t begin = at_;
    while (at_ < text_.size() && in_name(text_[at_])) ++at_;
    std::string_view word = text_.substr(begin, at_ - begin);
    if (braced && !take('}')) return fail();
    if (const auto variable = variables_.find(std::string(word)); variable != variables_.end())
      word = variable->second;
    if (word.empty() || word.size() > 15 ||
        word.find_first_not_of("0123456789") != std::string::npos)
      return fail();
    return std::stoll(std::string(word));
  }

  std::string_view text_;
  const std::map<std::string, std::string>& variables_;
  std::size_t at_ = 0;
  bool failed_ = false;
};

/// Adds the variables that Slurm derives from the script's #SBATCH lines, unless they are set.
void add_slurm_variables(const std::string& text, std::map<std::string, std::string>& variables) {
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    if (!line.starts_with("#SBATCH")) continue;
    std::ranges::replace(line, '=', ' ');
    std::istringstream words(line);
    for (std::string option, value; words >> value && value != "#"; option = value) {
      if (value.find_first_not_of("0123456789") != std::string::npos) continue;
      if (option == "--gpus-per-node") variables.emplace("SLURM_GPUS_PER_NODE", value);
      if (option != "--nodes" && option != "-N") continue;
      variables.emplace("SLURM_NNODES", value);
      variables.emplace("SLURM_JOB_NUM_NODES", value);
    }
  }
}

class ScriptReader {
 public:
  ScriptReader(std::string_view text, const std::string& file,
               std::map<std::string, std::string> variables, std::size_t work)
      : text_(text), file_(file), variables_(std::move(variables)) {
    for (const auto& [name, value] : variables_) work += kWorkOfEntry + name.size() + value.size();
    count_work(work);
  }

  ScriptCommands read() && {
    while (at_ < text_.size()) read_word_or_end();
    end_command();
    result_.branches = branches_.undecided_lines();
    result_.variables = std::move(variables_);
    return std::move(result_);
  }

 private:
  [[noreturn]] void never_closed(int line, const std::string& what) const {
    throw Error(ErrorKind::kInput,
                {{.file = file_, .line = line, .message = what + " is never closed"}});
  }

  char next() {
    if (text_[at_] == '\n') ++line_;
    return text_[at_++];
  }
  bool continues_line() const {
    return text_[at_] == '\\' &&
           (text_.substr(at_ + 1, 1) == "\n" || text_.substr(at_ + 1, 2) == "\r\n");
  }
  void skip_line_end() {
    while (text_[at_] != '\n') ++at_;
    next();
  }

  void read_word_or_end() {
    const char letter = text_[at_];
    if (is_blank(letter)) {
      ++at_;
    } else if (continues_line()) {
      skip_line_end();
    } else if (letter == '#') {
      while (at_ < text_.size() && text_[at_] != '\n') ++at_;
    } else if (std::string_view("\n;|&()<>").find(letter) != std::string_view::npos) {
      const std::string_view pair = text_.substr(at_, 2);
      const std::string_view name = is_one_of(pair, {"&&", "||", ";;"}) ? pair : pair.substr(0, 1);
      for (std::size_t i = 0; i < name.size(); ++i) next();
      end_command();
      branches_.follow_operator(name);
    } else {
      const int line = line_;
      has_words_ = true;
      is_array_ = false;
      add_words(read_word(), line);
    }
  }

  /// One word with all that it holds put in; kBetween stands where it falls into several.
  std::string read_word() {
    std::string word;
    while (at_ < text_.size() && !is_blank(text_[at_]) && !continues_line() &&
           std::string_view("\n;|&()<>").find(text_[at_]) == std::string_view::npos) {
      const char letter = text_[at_];
      if (letter == '\'') {
        word += single_quoted();
      } else if (letter == '"') {
        word += double_quoted();
      } else if (letter == '$') {
        word += expansion(/*quoted=*/false);
      } else if (letter == '`') {
        word += until_closed('`');
      } else if (letter == '\\' && at_ + 1 < text_.size()) {
        ++at_;
        word += next();
      } else {
        word += next();
        if (letter == '=' && at_ < text_.size() && text_[at_] == '(') return word + array();
      }
      if (word.size() > kMaxExpanded) too_long();
    }
    return word;
  }

  [[noreturn]] void too_long() const {
    throw Error(ErrorKind::kInput,
                {{.file = file_,
                  .line = line_,
                  .message = "after variable expansion, the script is longer than 1 MiB"}});
  }

  void count_work(std::size_t bytes) {
    result_.work += bytes;
    if (result_.work > kMaxWork)
      throw Error(ErrorKind::kInput,
                  {{.file = file_,
                    .line = line_,
                    .message = "the script's variables and words expand to more than 128 MiB in "
                               "total; keep only the part that starts the run"}});
  }

  std::string single_quoted() {
    const int line = line_;
    std::string inside;
    for (next(); at_ < text_.size() && text_[at_] != '\'';) inside += next();
    if (at_ == text_.size()) never_closed(line, "this quote");
    next();
    return inside;
  }

  std::string double_quoted() {
    const int line = line_;
    std::string inside;
    next();
    while (at_ < text_.size() && text_[at_] != '"') {
      if (continues_line()) {
        skip_line_end();
      } else if (text_[at_] == '\\' && at_ + 1 < text_.size()) {
        ++at_;
        inside += next();
      } else if (text_[at_] == '$') {
        inside += expansion(/*quoted=*/true);
      } else {
        inside += next();
      }
      if (inside.size() > kMaxExpanded) too_long();
    }
    if (at_ == text_.size()) never_closed(line, "this quote");
    next();
    return inside;
  }

  /// As it is written, with its ends.
  std::string until_closed(char end) {
    const int line = line_;
    std::string inside(1, next());
    while (at_ < text_.size() && text_[at_] != end) inside += next();
    if (at_ == text_.size()) never_closed(line, "this " + inside.substr(0, 1));
    return inside + next();
  }

  /// $NAME, ${NAME...}, $((...)) or $(...), which begins here.
  std::string expansion(bool quoted) {
    const std::size_t begin = at_;
    next();
    if (at_ == text_.size()) return "$";
    if (text_[at_] == '(') return bracketed(begin);
    if (text_[at_] == '{') return braced(begin, quoted);
    const std::size_t name = at_;
    while (at_ < text_.size() && in_name(text_[at_])) ++at_;
    const std::string written(text_.substr(begin, at_ - begin));
    return value_of(std::string(text_.substr(name, at_ - name)), written, quoted);
  }

  std::string bracketed(std::size_t begin) {
    const int line = line_;
    int open = 0;
    do {
      open += text_[at_] == '(' ? 1 : text_[at_] == ')' ? -1 : 0;
      next();
    } while (open > 0 && at_ < text_.size());
    if (open > 0) never_closed(line, "this $(");
    const std::string_view written = text_.substr(begin, at_ - begin);
    if (!written.starts_with("$((") || !written.ends_with("))")) return std::string(written);
    const auto value = Arithmetic(written.substr(3, written.size() - 5), variables_).value();
    return value ? std::to_string(*value) : std::string(written);
  }

  std::string braced(std::size_t begin, bool quoted) {
    const std::string inside = until_closed('}');
    std::string written(text_.substr(begin, at_ - begin));
    std::size_t end = 1;
    while (in_name(inside[end])) ++end;
    const std::string name = inside.substr(1, end - 1);
    std::string_view rest = std::string_view(inside).substr(end, inside.size() - end - 1);
    if (rest == "[@]" || rest == "[*]") rest = "";
    const bool known = variables_.contains(name) && !variables_.at(name).empty();
    if (known || rest.empty()) return value_of(name, written, quoted);
    if (rest.starts_with(':')) rest.remove_prefix(1);
    if (!rest.starts_with('-') && !rest.starts_with('=')) return written;
    std::string otherwise(rest.substr(1));
    std::erase(otherwise, '"');
    return otherwise;
  }

  std::string value_of(const std::string& name, const std::string& written, bool quoted) {
    const auto variable = variables_.find(name);
    if (variable == variables_.end()) return written;
    count_work(variable->second.size());
    std::string value = variable->second;
    if (!quoted)
      for (char& letter : value)
        if (is_blank(letter) || letter == '\n') letter = kBetween;
    return value;
  }

  /// The elements of NAME=(...), which begins here.
  std::string array() {
    const int line = line_;
    if (++open_arrays_ > kMaxDepth)
      throw Error(ErrorKind::kInput, {{.file = file_,
                                       .line = line,
                                       .message = "arrays are nested too deeply: more than " +
                                                  std::to_string(kMaxDepth) + " levels"}});
    std::string elements;
    for (next(); at_ < text_.size() && text_[at_] != ')';) {
      const char letter = text_[at_];
      if (is_blank(letter) || std::string_view("\n;|&(<>").find(letter) != std::string_view::npos)
        next();
      else if (continues_line())
        skip_line_end();
      else if (letter == '#')
        while (at_ < text_.size() && text_[at_] != '\n') ++at_;
      else
        elements += (elements.empty() ? "" : std::string(1, kBetween)) + read_word();
      if (elements.size() > kMaxExpanded) too_long();
    }
    if (at_ == text_.size()) never_closed(line, "this (");
    next();
    --open_arrays_;
    is_array_ = true;
    return elements;
  }

  /// NAME=value before a command, or after "export", sets a variable; all else belongs to the
  /// command.
  void add_words(const std::string& word, int line) {
    if (command_.words.empty() && !branches_.expects_pattern() && set_variable(word)) return;
    total_ += word.size();
    if (total_ > kMaxExpanded) too_long();
    for (std::size_t begin = 0; begin <= word.size();) {
      const std::size_t end = std::min(word.find(kBetween, begin), word.size());
      if (end > begin) add_word(word.substr(begin, end - begin), line);
      begin = end + 1;
    }
  }

  void add_word(std::string text, int line) {
    count_work(kWorkOfEntry);
    ScriptWord word{std::move(text), line};
    if (branches_.takes_word(command_, word)) return command_.words.clear();
    if (command_.words.empty()) {
      if (is_declaration_ && word.text.starts_with('-')) return;
      is_declaration_ = is_one_of(word.text, {"export", "local", "readonly", "declare", "typeset"});
      if (is_declaration_ || is_one_of(word.text, {"then", "else", "do"})) return;
    }
    command_.words.push_back(std::move(word));
  }

  bool set_variable(const std::string& word) {
    std::size_t end = 0;
    while (end < word.size() && in_name(word[end])) ++end;
    const bool more = word.compare(end, 2, "+=") == 0;
    if (end == 0 || (!more && word.compare(end, 1, "=") != 0)) return false;
    if (branches_.skips()) return true;
    std::string& variable = variables_[word.substr(0, end)];
    count_work(kWorkOfEntry);
    if (!more) variable.clear();
    if (is_array_ && !variable.empty()) variable += kBetween;
    // A string is one word, even if it was made of several.
    for (const char letter : std::string_view(word).substr(end + (more ? 2 : 1)))
      variable += letter == kBetween && !is_array_ ? ' ' : letter;
    if (variable.size() > kMaxExpanded) too_long();
    return true;
  }

  void end_command() {
    if (!std::exchange(has_words_, false)) return;
    const bool runs = !command_.words.empty() && !branches_.skips();
    branches_.end_command(command_);
    if (runs) result_.commands.push_back(std::move(command_));
    command_ = {};
    is_declaration_ = false;
  }

  std::string_view text_;
  const std::string& file_;
  std::map<std::string, std::string> variables_;
  std::size_t at_ = 0, total_ = 0;
  int line_ = 1, open_arrays_ = 0;
  bool has_words_ = false;  ///< The current command has a word or an assignment.
  bool is_declaration_ =
      false;               ///< It began with `declare` or the like, whose options are skipped.
  bool is_array_ = false;  ///< The current word assigns an array.
  ScriptBranches branches_;
  ScriptCommand command_;
  ScriptCommands result_;
};

}  // namespace

ScriptCommands read_script(const std::string& text, const std::string& file,
                           std::map<std::string, std::string> variables, std::size_t work) {
  add_slurm_variables(text, variables);
  return ScriptReader(text, file, std::move(variables), work).read();
}

}  // namespace stepcast

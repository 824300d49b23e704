#include "sim/interop/frameworks/flag_list.h"

#include <algorithm>
#include <charconv>
#include <utility>

#include "sim/interop/frameworks/shell/script_words.h"

namespace stepcast {
namespace {

std::string with_dashes(std::string name) {
  std::ranges::replace(name, '_', '-');
  return "--" + name;
}

/// Reads "--flag value value" and "--flag=value". Names may be spelled with _ or with -.
std::vector<Flag> flags_of(const ScriptCommand& command) {
  std::vector<Flag> flags;
  for (const auto& [text, line] : command.words) {
    if (text.starts_with("--") && text.size() > 2) {
      const std::size_t equals = std::min(text.find('='), text.size());
      flags.push_back(
          {.name = with_dashes(text.substr(2, equals - 2)), .values = {}, .line = line});
      if (equals < text.size()) flags.back().values.push_back(text.substr(equals + 1));
    } else if (text.ends_with(".py")) {
      flags.push_back({.name = kProgramFlag, .values = {text}, .line = line});
    } else if (!flags.empty()) {
      flags.back().values.push_back(text);
    }
  }
  return flags;
}

bool has_flag(const std::vector<Flag>& flags, std::string_view name) {
  return std::ranges::find(flags, name, &Flag::name) != flags.end();
}

bool only_prints(const ScriptCommand& command) {
  return command.words.front().text == "echo" || command.words.front().text == "printf";
}

/// Whether a word of the command is a script of its own, as in bash -c '$LAUNCHER $FLAGS'.
bool is_inner_script(const ScriptCommand& command, std::size_t index, std::string_view marker) {
  const std::vector<ScriptWord>& words = command.words;
  if (index >= 2 && words[index - 1].text == "-c" && words[index - 2].text.ends_with("sh"))
    return true;
  return words[index].text.find(std::string(marker) + " ") != std::string::npos &&
         !words[index].text.starts_with(' ');
}

/// Returns the commands that have the marker, also those in an inner script. `printed` chooses
/// between the commands that are run and those that are printed.
std::vector<std::vector<Flag>> runs_of(const ScriptCommands& script, const std::string& file,
                                       std::string_view marker, bool printed) {
  std::vector<std::vector<Flag>> runs;
  std::size_t work = script.work;
  for (const ScriptCommand& command : script.commands) {
    if (only_prints(command) != printed) continue;
    std::vector<Flag> flags = flags_of(command);
    if (has_flag(flags, marker)) {
      runs.push_back(std::move(flags));
      continue;
    }
    for (std::size_t i = 0; i < command.words.size(); ++i) {
      if (!is_inner_script(command, i, marker)) continue;
      const ScriptWord& word = command.words[i];
      const ScriptCommands inner_script = read_script(word.text, file, script.variables, work);
      work = inner_script.work;
      for (const ScriptCommand& inner : inner_script.commands)
        if (std::vector<Flag> inside = flags_of(inner);
            has_flag(inside, marker) && !only_prints(inner)) {
          for (Flag& flag : inside) flag.line = word.line;
          runs.push_back(std::move(inside));
        }
    }
  }
  return runs;
}

}  // namespace

FlagList::FlagList(std::string file, std::vector<Flag> flags)
    : file_(std::move(file)), flags_(std::move(flags)) {
  for (std::size_t i = 0; i < flags_.size(); ++i) last_[flags_[i].name] = i;
}

const Flag* FlagList::find(std::string_view name) {
  asked_.emplace(name);
  const auto found = last_.find(name);
  return found == last_.end() ? nullptr : &flags_[found->second];
}

std::string FlagList::word(std::string_view name, std::string_view otherwise) {
  const Flag* const flag = find(name);
  return flag == nullptr || flag->values.empty() ? std::string(otherwise) : flag->values.front();
}

std::int64_t FlagList::whole(std::string_view name, std::int64_t otherwise) {
  const Flag* const flag = find(name);
  if (flag == nullptr) return otherwise;
  const std::string text = flag->values.empty() ? "" : flag->values.front();
  std::int64_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error == std::errc{} && end == text.data() + text.size() && value >= 0 &&
      value <= 1'000'000'000)
    return value;
  refuse(name,
         "= \"" + text + "\" must be a whole number" +
             (text.find('$') == std::string::npos && text != "auto"
                  ? ""
                  : "; the file gives no concrete value: set it with --set NAME=VALUE"),
         /*unsupported=*/false);
  return otherwise;
}

std::int64_t FlagList::size(std::string_view name) {
  if (!has(name)) refuse(name, ": missing", /*unsupported=*/false);
  const std::int64_t value = whole(name, 1);
  if (value < 1) refuse(name, "= 0 must be at least 1", /*unsupported=*/false);
  return std::max<std::int64_t>(value, 1);
}

void FlagList::refuse(std::string_view name, std::string message, bool unsupported) {
  const Flag* const flag = find(name);
  problems_.add(
      {.file = file_,
       .line = flag == nullptr ? 0 : flag->line,
       .path = flag == nullptr || flag->written_as.empty() ? std::string(name) : flag->written_as,
       .message = std::move(message),
       .unsupported = unsupported});
}

std::vector<std::string> FlagList::never_asked() const {
  std::vector<std::string> names;
  std::set<std::string_view> seen;
  for (const Flag& flag : flags_)
    if (!asked_.contains(flag.name) && seen.insert(flag.name).second) names.push_back(flag.name);
  return names;
}

std::vector<Flag> with_set_flags(std::vector<Flag> flags,
                                 const std::map<std::string, std::string>& variables) {
  for (const auto& [name, value] : variables)
    if (name.find('-') != std::string::npos)
      flags.push_back({.name = with_dashes(name), .values = {value}});
  return flags;
}

FlagList read_flags(const std::string& text, const std::string& file, std::string_view marker,
                    const std::map<std::string, std::string>& variables) {
  const ScriptCommands script = read_script(text, file, variables);
  std::vector<std::vector<Flag>> runs = runs_of(script, file, marker, /*printed=*/false);
  if (runs.empty()) runs = runs_of(script, file, marker, /*printed=*/true);
  if (runs.size() != 1)
    throw Error(ErrorKind::kInput,
                {{.file = file,
                  .message = runs.empty() ? "no command here has " + std::string(marker)
                                          : "several commands have " + std::string(marker) +
                                                "; keep only the one to import"}});
  FlagList flags(file, with_set_flags(std::move(runs.front()), variables));
  flags.branches = script.branches;
  return flags;
}

}  // namespace stepcast

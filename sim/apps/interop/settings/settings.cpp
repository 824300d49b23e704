#include "sim/apps/interop/settings/settings.h"

#include <charconv>
#include <cmath>
#include <utility>

#include "sim/apps/interop/settings/setting_list.h"
#include "sim/base/json_document.h"
#include "sim/base/text/file_extension.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

constexpr int kMaxSettingDepth = 64;
constexpr std::size_t kMaxSettingNodes = 200'000;
constexpr std::size_t kMaxSettingMebibytes = 32;
/// The size limit for YAML and TOML text. Their parsers build the whole tree first, at several
/// hundred bytes per node.
constexpr std::size_t kMaxParsedBytes = std::size_t{1} << 20;

/// Returns the canonical spelling of a value. "5e8" and "1.0" become integers, since frameworks
/// accept them as such.
std::string plainly(std::string text) {
  if (text == "True") return "true";
  if (text == "False") return "false";
  const std::optional<double> value = number_of<double>(text);
  if (!value || text.find_first_of(".eE") == std::string::npos || *value != std::floor(*value) ||
      std::abs(*value) > 1e15)
    return text;
  return std::to_string(static_cast<std::int64_t>(*value));
}

void read_json(const JsonValue& value, const std::string& name, int depth, SettingList& settings) {
  const int line = value.problem("").line;
  settings.count_node(name, depth, line);
  if (value.is_object()) {
    for (const std::string& key : value.keys())
      read_json(*value.member(key), name_below(name, key), depth + 1, settings);
  } else if (value.is_array()) {
    const std::vector<JsonValue> elements = value.elements();
    if (elements.empty()) settings.add_empty(name);
    for (std::size_t i = 0; i < elements.size(); ++i)
      if (elements[i].is_object() || elements[i].is_array())
        read_json(elements[i], name_below(name, std::to_string(i)), depth + 1, settings);
      else
        settings.add_element(name, elements[i].as_string().value_or(elements[i].excerpt()), line);
  } else if (value.is_null()) {
    settings.add_empty(name);
  } else {
    settings.add(name, value.as_string().value_or(value.excerpt()), line);
  }
}

/// Returns whether the first line that is neither empty nor a comment is a TOML table header, such
/// as "[training]".
bool begins_as_toml(std::string_view text) {
  for (std::size_t at = 0;
       (at = text.find_first_not_of(" \t\r\n", at)) != std::string_view::npos;) {
    const std::string_view line = text.substr(at, text.find('\n', at) - at);
    if (!line.starts_with('#'))
      return line.starts_with('[') && line.find(']') != std::string_view::npos &&
             line.find(',') == std::string_view::npos;
    at += line.size();
  }
  return false;
}

void parse_settings(const std::string& text, SettingList& settings) {
  const std::string& file = settings.file();
  const bool is_yaml = has_extension(file, ".yaml") || has_extension(file, ".yml");
  const std::size_t begin = text.find_first_not_of(" \t\r\n\xef\xbb\xbf");
  // Text that starts with a C-style comment also goes to the JSON parser, which reports a helpful
  // error. A file with a YAML extension never does, even if it starts with a brace, because it may
  // have comments and trailing commas.
  const bool begins_as_json =
      begin != std::string::npos && (text[begin] == '{' || text.compare(begin, 2, "//") == 0 ||
                                     text.compare(begin, 2, "/*") == 0);
  if (!is_yaml && begins_as_json)
    read_json(parse_json(text, file).root(), "", 0, settings);
  else if (text.size() > kMaxParsedBytes)
    throw Error(ErrorKind::kInput,
                {{.file = file, .message = "is larger than 1 MiB, the limit for YAML and TOML"}});
  else if (has_extension(file, ".toml") || (!is_yaml && begins_as_toml(text)))
    read_toml(text, settings);
  else
    read_yaml(text, settings);
}

}  // namespace

std::string yaml_scalar(const std::string& text) {
  if (is_one_of(text, {"True", "TRUE", "yes", "Yes", "YES", "on", "On", "ON"})) return "true";
  if (is_one_of(text, {"False", "FALSE", "no", "No", "NO", "off", "Off", "OFF"})) return "false";
  std::string digits = text.substr(text.starts_with('+') ? 1 : 0);
  if (digits.empty() || digits.front() < '0' || digits.front() > '9') return text;
  std::erase(digits, '_');
  const bool is_hexadecimal = digits.starts_with("0x");
  const bool is_octal = digits.front() == '0' && digits.find_first_of(".eE") == std::string::npos;
  if (!is_hexadecimal && !is_octal) return number_of<double>(digits) ? digits : text;
  std::int64_t value = 0;
  const char* const end = digits.data() + digits.size();
  const auto read = std::from_chars(digits.data() + (is_hexadecimal ? 2 : 0), end, value,
                                    is_hexadecimal ? 16 : 8);
  return read.ec == std::errc{} && read.ptr == end ? std::to_string(value) : text;
}

void SettingList::add(const std::string& name, std::string value, int line) {
  count_bytes(value.size(), line);
  flags_.push_back({.name = name, .values = {plainly(std::move(value))}, .line = line});
}

void SettingList::add_element(const std::string& name, std::string value, int line) {
  count_node(name, 0, line);
  count_bytes(value.size(), line);
  const auto [list, is_new] = lists_.emplace(name, flags_.size());
  if (is_new) flags_.push_back({.name = name, .values = {}, .line = line, .is_list = true});
  flags_[list->second].values.push_back(plainly(std::move(value)));
}

void SettingList::count_node(const std::string& name, int depth, int line) {
  check_depth(depth, line);
  check_nodes(++nodes_, line);
  count_bytes(name.size(), line);
}

void SettingList::check_nodes(std::size_t nodes, int line) const {
  if (nodes > kMaxSettingNodes)
    reject(line, "has more than " + std::to_string(kMaxSettingNodes) +
                     " maps, lists and values, counting every use of an alias");
}

void SettingList::check_depth(int depth, int line) const {
  if (depth > kMaxSettingDepth)
    reject(line, "is nested too deeply: more than " + std::to_string(kMaxSettingDepth) + " levels");
}

void SettingList::count_bytes(std::size_t bytes, int line) {
  bytes_ += bytes;
  if (bytes_ > kMaxSettingMebibytes << 20)
    reject(line, "has more than " + std::to_string(kMaxSettingMebibytes) +
                     " MiB of names and values, counting every use of an alias");
}

void SettingList::reject(int line, const std::string& message) const {
  throw Error(ErrorKind::kInput, {{.file = file_, .line = line, .message = message}});
}

FlagList SettingList::take(const std::map<std::string, std::string>& replaced) && {
  for (const auto& entry : replaced) {
    const std::string& name = entry.first;
    std::erase_if(flags_, [&](const Flag& flag) {
      return flag.name == name || flag.name.starts_with(name + ".");
    });
    if (entry.second == "null")
      add_empty(name);
    else
      add(name, yaml_scalar(entry.second), 0);
  }
  FlagList settings(file_, std::move(flags_));
  settings.empty_settings = std::move(empty_);
  return settings;
}

FlagList read_settings(const std::string& text, const std::string& file,
                       const std::map<std::string, std::string>& replaced) {
  SettingList settings(file);
  parse_settings(text, settings);
  return std::move(settings).take(replaced);
}

}  // namespace stepcast

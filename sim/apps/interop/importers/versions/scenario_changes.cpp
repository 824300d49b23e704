#include "sim/apps/interop/importers/versions/scenario_changes.h"

#include <map>

#include "sim/base/copy_json.h"

namespace stepcast {
namespace {

using ValuesByPath = std::map<std::string, std::string>;

void add_values(const JsonValue& value, const std::string& path, ValuesByPath& values) {
  if (value.is_object()) {
    for (const std::string& key : value.keys())
      add_values(*value.member(key), path.empty() ? key : path + "." + key, values);
    return;
  }
  JsonWriter json;
  copy_json(json, value);
  std::string text = value.as_string().value_or(json.text());
  std::erase(text, '\n');
  // A stack without switches is written as its name alone.
  values[path == "stack" ? "stack.like" : path] = std::move(text);
}

}  // namespace

std::vector<std::string> changes_between(const JsonValue& from, const JsonValue& to) {
  ValuesByPath before, after;
  add_values(from, "", before);
  add_values(to, "", after);
  std::vector<std::string> changes;
  for (const auto& [path, text] : before)
    if (!after.contains(path)) changes.push_back(path + "=null");
  for (const auto& [path, text] : after)
    if (const auto old = before.find(path); old == before.end() || old->second != text)
      changes.push_back(path + "=" + text);
  return changes;
}

}  // namespace stepcast

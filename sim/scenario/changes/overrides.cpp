#include "sim/scenario/changes/overrides.h"

#include <algorithm>
#include <limits>

#include "sim/base/copy_json.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/number_suffix.h"
#include "sim/base/words.h"
#include "sim/plan/fields/fields.h"
#include "sim/scenario/stack.h"

namespace stepcast {
namespace {

bool is_key_of_stack(const std::string& key) {
  return is_listed(key, "traits costs like on software") ||
         std::ranges::find(stack_choices(), key, &StackChoice::key) != stack_choices().end();
}

bool is_path_inside(std::string_view path, std::string_view outer) {
  return path.size() > outer.size() && path.starts_with(outer) && path[outer.size()] == '.';
}

std::string without_suffix(const std::string& path, std::string_view value) {
  const std::string key = path.substr(path.rfind('.') + 1);
  const auto number = takes_suffix(key) ? suffixed_number(key, value) : std::nullopt;
  return number ? number_text(*number, 17) : std::string(value);
}

}  // namespace

Override::Override(std::string_view change) {
  const std::size_t equals = change.find('=');
  for (const std::string& key : split_at(change.substr(0, equals), ".[]")) {
    if (path == "stack" && !is_key_of_stack(key))
      path += find_field(trait_fields(), key) ? ".traits" : ".costs";
    path.append(path.empty() ? "" : ".").append(key);
  }
  if (path.empty() || equals == std::string_view::npos)
    throw Error(ErrorKind::kUsage,
                "\"" + std::string(change) + "\" must be a field and its value, such as plan.tp=4");
  if (path == "gpus") path = "num_gpus";
  // Spaces around the value can come from pasting or quoting.
  value = change.substr(std::min(change.find_first_not_of(' ', equals + 1), change.size()));
  value = value.substr(0, value.find_last_not_of(' ') + 1);
}

bool Override::is_inside(std::string_view outer) const { return is_path_inside(path, outer); }

std::optional<std::string> value_set(const Changes& changes, const std::string& path) {
  std::optional<Override> nearest;
  for (const std::string& change : changes)
    if (Override one(change); (one.path == path || is_path_inside(path, one.path)) &&
                              (!nearest || one.path.size() >= nearest->path.size()))
      nearest = std::move(one);
  if (!nearest || (nearest->path != path && !nearest->value.starts_with('{'))) return std::nullopt;
  if (nearest->path == path && !nearest->value.starts_with('"'))
    return without_suffix(path, nearest->value);
  const auto value =
      member_at(parse_json_or_text(std::string(nearest->value)), path.substr(nearest->path.size()));
  return value ? std::optional(without_suffix(path, json_or_text(*value))) : std::nullopt;
}

std::int64_t number_set(const Changes& changes, const std::string& path, std::int64_t otherwise) {
  const double number = number_of<double>(value_set(changes, path).value_or("")).value_or(0);
  const bool is_valid = number >= 1 && number <= std::numeric_limits<int>::max();
  return is_valid ? static_cast<std::int64_t>(number) : otherwise;
}

bool sets_within(const Changes& changes, const std::string& path) {
  if (const auto value = value_set(changes, path)) return value != "null";
  return std::ranges::any_of(changes, [&](const std::string& change) {
    const Override one(change);
    return one.is_inside(path) && one.value != "null";
  });
}

bool overrides_any(const Changes& changes, std::string_view paths) {
  return std::ranges::any_of(
      changes, [&](const std::string& change) { return is_listed(Override(change).path, paths); });
}

void replace_value(Changes& changes, const std::string& path, const std::string& value) {
  const auto is_of_path = [&](const std::string& change) { return Override(change).path == path; };
  if (std::ranges::none_of(changes, is_of_path)) changes.push_back(path + "=");
  std::ranges::replace_if(changes, is_of_path, path + "=" + value);
}

Changes spelled_out(Changes changes) {
  for (std::string& change : changes) {
    const Override one(change);
    change = one.path + "=" + without_suffix(one.path, one.value);
  }
  return changes;
}

}  // namespace stepcast

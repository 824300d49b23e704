// Parses the overrides of --set, and looks up the values that they give. Whatever decides by an
// override uses these functions, so that all spellings of a field mean the same.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace stepcast {

/// Overrides of scenario fields, each in the "path=value" syntax of --set. The last override of a
/// path counts. An override of a field beats that of an object around it, in either order.
using Changes = std::vector<std::string>;

struct Override {
  /// Parses `change`, which must outlive this object. Throws Error(kUsage) if it names no field.
  explicit Override(std::string_view change);

  /// The keys from the scenario down to the field, joined by points. "topology.wan[0].latency" has
  /// the path "topology.wan.0.latency", and "stack.per_step" has "stack.costs.per_step".
  std::string path;
  std::string_view value;  ///< JSON, or a string without its quotes

  /// Returns whether this overrides the field `outer` or a field inside it.
  bool is_within(std::string_view outer) const { return path == outer || is_inside(outer); }
  bool is_inside(std::string_view outer) const;
  /// Returns the first key of the path, such as "plan".
  std::string section() const { return path.substr(0, path.find('.')); }
};

/// Returns a predicate for the overrides of the field `path` and of the fields inside it.
inline auto overrides_within(std::string_view path) {
  return [path](const std::string& change) { return Override(change).is_within(path); };
}

/// Returns the value that `changes` give the field `path`, either directly or as a member of an
/// object. A string has no quotes, and a count such as "8k" is a plain number.
std::optional<std::string> value_set(const Changes& changes, const std::string& path);
/// Returns the positive integer to which `changes` set `path`. Returns `otherwise` if the value is
/// missing or invalid; the scenario parser reports invalid values later.
std::int64_t number_set(const Changes& changes, const std::string& path, std::int64_t otherwise);
/// Returns whether `changes` give the field `path`, or one inside it, a value other than null.
bool sets_within(const Changes& changes, const std::string& path);
/// Returns whether an override has one of `paths` as its own path. They are separated by spaces,
/// and a "*" in one matches any text.
bool overrides_any(const Changes& changes, std::string_view paths);
/// Makes `changes` give `path` the `value`, in the place of their own override if they have one.
void replace_value(Changes& changes, const std::string& path, const std::string& value);

/// Returns `changes` with abbreviations expanded. The key "gpus" becomes "num_gpus", and a value
/// such as "3T" becomes a plain number.
Changes spelled_out(Changes changes);

}  // namespace stepcast

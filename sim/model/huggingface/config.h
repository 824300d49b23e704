// Looks up the keys of a Hugging Face config.json: under any of the names that families use for
// them, and with the family's defaults for those that the file omits.
#pragma once

#include <initializer_list>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/json_fields.h"

namespace stepcast {

/// Returns the first of the keys `names` that has a value in a Hugging Face config, or an empty
/// view. Model families use different keys for one size, and null for a default.
std::string_view first_present(const Fields& fields, std::initializer_list<std::string_view> names);
std::int64_t size_named(Fields& fields, std::initializer_list<std::string_view> names);
std::int64_t size_named(Fields& fields, std::initializer_list<std::string_view> names,
                        std::int64_t otherwise);

/// One object of a config.json. A `name` is a key, or a short name for several keys such as
/// "layers". An omitted key has its default, whereas null turns a setting off.
class HuggingFaceConfig {
 public:
  /// `defaults` is a space-separated list of "name=integer" entries. If a name occurs twice, its
  /// first entry applies.
  HuggingFaceConfig(Fields& fields, std::string_view defaults);

  /// Returns the key under which the file has `name`, or else the usual key.
  std::string key(std::string_view name);
  /// Returns the value in the file, unless it is omitted or null.
  std::optional<JsonValue> value(std::string_view name);
  /// Returns a positive integer, and reports an error if neither file nor defaults have one.
  std::int64_t size(std::string_view name);
  std::int64_t size(std::string_view name, std::int64_t otherwise);
  /// Returns an integer that may be 0.
  std::int64_t count(std::string_view name, std::int64_t otherwise = 0);
  bool flag(std::string_view name, bool otherwise = false);
  std::string text(std::string_view name, const std::string& otherwise = "");
  /// Returns the elements of a list, or none if the file has no list.
  std::vector<JsonValue> list(std::string_view name);
  /// Returns the default of `name` if the file omits the key.
  std::optional<std::int64_t> by_default(std::string_view name);

  void reject(std::string_view name, const std::string& message);
  void reject_as_unsupported(std::string_view name, const std::string& message);

  /// Marks `key` as read, so that it is not reported as unknown.
  void mark_read(std::string_view key);
  /// Returns the keys that were never looked up and may affect the architecture.
  std::vector<std::string> unknown_keys() const;
  /// Adds warnings that name the unknown_keys() of a config whose family is known. `harmless` lists
  /// exceptions in the format of is_listed(): keys without effect, and settings such as
  /// "rmsnorm=true" that are modeled anyway.
  void name_unread_keys(std::string_view harmless, std::vector<Problem>& warnings) const;

 private:
  std::optional<std::int64_t> integer(std::string_view name, std::int64_t least);

  Fields& fields_;
  std::vector<std::string> defaults_;
  std::set<std::string> asked_;
};

}  // namespace stepcast

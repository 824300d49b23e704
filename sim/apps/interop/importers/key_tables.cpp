#include "sim/apps/interop/importers/key_tables.h"

#include <algorithm>
#include <map>

#include "sim/base/embedded_file.h"
#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"

namespace stepcast {
namespace {

constexpr EmbeddedFile kKeyFiles[] = {
#include "importer_keys.inc"
};

/// Reads the JSON array named `list` from one of the files keys/*.json. In each element, the member
/// "keys" is a string or a list of strings.
std::vector<KeyRow> read_key_rows(Fields& file, std::string_view list, Problems& problems) {
  std::vector<KeyRow> rows;
  const auto given = file.child(list);
  for (const JsonValue& value : given ? given->elements() : std::vector<JsonValue>{}) {
    Fields fields(value, problems);
    KeyRow& row = rows.emplace_back();
    const auto keys = fields.child("keys");
    if (!keys || !keys->is_array()) row.keys = fields.text("keys");
    for (const JsonValue& line : keys ? keys->elements() : std::vector<JsonValue>{})
      row.keys += (row.keys.empty() ? "" : " ") + line.as_string().value_or("");
    row.what = fields.text("what", "");
    row.neutral = fields.text("neutral", row.neutral);
    row.when = fields.text("when", "");
    fields.finish();
  }
  return rows;
}

KeyTables read_key_tables(const EmbeddedFile& embedded) {
  Problems problems;
  Fields file(embedded.parsed(), problems);
  const auto rows = [&](std::string_view list) { return read_key_rows(file, list, problems); };
  KeyTables tables{rows("rejected"), rows("left_out"),  rows("harmless"),      rows("renamed"),
                   rows("sources"),  rows("dependent"), rows("always_logged"), rows("advice")};
  file.finish();
  problems.raise_if_any();
  return tables;
}

}  // namespace

const KeyTables& key_tables(std::string_view name) {
  static const std::map<std::string_view, KeyTables> all = [] {
    std::map<std::string_view, KeyTables> tables;
    for (const EmbeddedFile& file : kKeyFiles) tables[file.name] = read_key_tables(file);
    return tables;
  }();
  return all.at(name);
}

bool KeyTables::lists(std::string_view key) const {
  const auto has_key = [&](const KeyRow& row) { return is_listed(key, row.keys); };
  return std::ranges::any_of(harmless, has_key) || std::ranges::any_of(rejected, has_key) ||
         std::ranges::any_of(left_out, has_key);
}

bool KeyRow::applies_to(const Flag& flag) const {
  return is_listed(flag.name, keys) && !has_neutral_value(flag, neutral);
}

bool has_neutral_value(const Flag& flag, std::string_view neutral) {
  return flag.values.size() == 1 &&
         (flag.values.front().empty() || is_listed(lower_case(flag.values.front()), neutral));
}

}  // namespace stepcast

#include "tools/cli/request_fields.h"

#include <algorithm>

#include "sim/base/copy_json.h"
#include "sim/base/plain_text.h"
#include "tools/cli/common/scenario_arguments.h"

namespace stepcast::cli {
namespace {

/// Returns whether `value` is a whole model, topology, stack or profile, and not only some fields
/// of the `stated` one.
bool is_whole_part(const std::string& path, const JsonValue& value,
                   const std::optional<JsonValue>& stated) {
  return is_listed(path, "model topology stack device_profile network_profile") &&
         ((!stated && path != "stack") || value.member("name") || value.member("model_type") ||
          value.member("like") || (value.member("traits") && value.member("costs")));
}

/// Appends the arguments that lay `value` over the scenario's `stated` value of the field `path`.
/// `flagged` has an override of each field that a flag sets.
void merge_field(const std::string& path, JsonValue value, const std::optional<JsonValue>& stated,
                 const Draft& flagged, std::vector<std::string>& sets) {
  if (flagged.is_given(path)) return;
  if (value.is_null() && flagged.gives(path)) return sets.push_back("--set=" + path + "={}");
  const std::vector<std::string> keys = value.keys();
  const bool has_paths = std::ranges::all_of(
      keys, [](const std::string& key) { return key.find_first_of(".=[]") == std::string::npos; });
  if (value.is_object() && has_paths && (stated || !keys.empty()) &&
      !is_whole_part(path, value, stated)) {
    // The fields of a named file are not known here, so the name stands for each of them.
    for (const std::string& key : keys)
      merge_field(path + "." + key, *value.member(key),
                  stated && stated->is_object() ? stated->member(key) : stated, flagged, sets);
    return;
  }
  if (value.is_object() && stated && stated->is_object()) value = value.over(*stated);
  std::string& word = sets.emplace_back("--set=" + path + "=");
  if (value.is_string())
    append_json_string(word, json_or_text(value));
  else
    word += json_or_text(value);
}

}  // namespace

void add_request_fields(const JsonValue& fields, std::vector<std::string>& words) {
  const auto dashes = std::ranges::find(words, "--");
  Draft flagged;
  for (auto word = words.begin(); word != dashes; ++word) {
    const std::string flag = word->substr(0, word->find('='));
    if (const std::string path = field_of_flag(flag == "--nodes" ? "--gpus" : flag); !path.empty())
      flagged.set(path, flag, ValueOrigin::kFlag);
  }
  flagged.open(words.end() - dashes > 1 ? dashes[1] : "", find_library());
  std::vector<std::string> sets;
  for (const std::string& path : fields.keys())
    merge_field(path, *fields.member(path), member_at(flagged.file(), path), flagged, sets);
  words.insert(words.begin() + 2, sets.begin(), sets.end());
}

}  // namespace stepcast::cli

// Reads a study (a parameter sweep) from a JSON file.
#include <filesystem>
#include <set>
#include <utility>

#include "sim/apps/choose/study/study.h"
#include "sim/base/json_fields.h"
#include "sim/scenario/draft/draft.h"
#include "sim/scenario/resolve.h"

namespace stepcast {
namespace {

constexpr std::size_t kMaxQuestions = 1'000'000;
constexpr std::size_t kMaxVariedFields = 100;

/// Returns a JSON value as it appears in an override "field=value", where strings have no quotes.
std::string text_of(const JsonValue& value) { return value.as_string().value_or(value.excerpt()); }

void read_vary(const JsonValue& vary, Study& study, Problems& problems) {
  if (!vary.is_object())
    return problems.add(vary.problem(R"(must be an object, such as {"num_gpus": [8, 16]})"));
  if (vary.keys().size() > kMaxVariedFields)
    return problems.add(
        vary.problem("has more than " + std::to_string(kMaxVariedFields) + " fields"));
  std::set<std::string> paths;
  for (const std::string& field : vary.keys()) {
    if (field == "comment") continue;
    const JsonValue values = *vary.member(field);
    if (!paths.insert(Override(field + "=").path).second)
      problems.add(values.problem(": is varied twice, under two names; remove one"));
    std::vector<std::string> texts;
    for (const JsonValue& value : values.elements()) {
      if (value.is_object() || value.is_array())
        problems.add(value.problem("must be a number, a string or a file name"));
      texts.push_back(text_of(value));
    }
    if (texts.empty()) problems.add(values.problem("must be a list of values"));
    study.vary.emplace_back(field, std::move(texts));
  }
}

}  // namespace

std::size_t Study::num_questions() const {
  std::size_t number = 1;
  for (const auto& [field, values] : vary) number *= values.size();
  return number;
}

std::vector<std::string> Study::changes(std::size_t number) const {
  std::vector<std::string> changes(vary.size());
  for (std::size_t i = vary.size(); i-- > 0;) {
    const auto& [field, values] = vary[i];
    changes[i] = field + "=" + values[number % values.size()];
    number /= values.size();
  }
  return changes;
}

bool is_study(const std::string& path) {
  if (std::error_code failed; !std::filesystem::is_regular_file(path, failed)) return false;
  const JsonValue root = read_json_file(path).root();
  return root.is_object() && root.member("vary").has_value();
}

Study load_study(const std::string& path) {
  Problems problems;
  const std::filesystem::path file(path);
  Fields fields(read_json_file(path).root(), problems);
  Study study;
  study.name = fields.text("name", file.stem().string());
  study.scenario = fields.text("scenario");
  if (is_path(study.scenario))
    study.scenario = (file.parent_path() / study.scenario).lexically_normal().string();
  if (const auto vary = fields.required_child("vary")) read_vary(*vary, study, problems);
  fields.finish();
  problems.raise_if_any();
  double questions = 1;
  for (const auto& [field, values] : study.vary) questions *= static_cast<double>(values.size());
  if (questions > static_cast<double>(kMaxQuestions))
    fields.reject("vary", "makes more than a million configurations; split the study");
  problems.raise_if_any();
  return study;
}

}  // namespace stepcast

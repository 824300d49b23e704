// Reads the JSON file of a comparison of training methods (methods.h).
#include <algorithm>
#include <array>
#include <filesystem>
#include <utility>

#include "sim/base/json_merge.h"
#include "sim/base/nearest_name.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/predict/load/methods.h"
#include "sim/scenario/references.h"

namespace stepcast {
namespace {

constexpr std::array<std::string_view, 2> kChanged = {"plan", "training"};

/// The scenario overrides of one training method, as JSON objects. A method has two scenarios: a
/// small one that is really trained on this machine, and one on the target cluster that is
/// predicted. `both` is applied to both of them first. Then `trained` is applied to the small
/// scenario, and `asked` to the predicted scenario.
struct MethodChanges {
  std::string name;
  std::optional<double> learning_rate;
  std::vector<JsonValue> both, trained, asked;
};

class MethodsReader {
 public:
  MethodsReader(const JsonDocument& document, const Library& library)
      : library_(library), references_(library, problems_), fields_(document.root(), problems_) {
    comparison_.file = document.file();
  }

  MethodComparison read() && {
    comparison_.name =
        fields_.text("name", std::filesystem::path(comparison_.file).stem().string());
    fields_.text("description", "");
    const auto trained = scenario("train"), asked = scenario("predict");
    const auto methods = fields_.required_child("methods", "a list of methods [...]");
    std::vector<MethodChanges> all;
    if (methods)
      for (const JsonValue& element : methods->elements()) all.push_back(read_method(element, all));
    if (methods && all.empty())
      problems_.add(methods->problem(": expected an array of at least one method"));
    fields_.finish();
    problems_.raise_if_any();
    for (const MethodChanges& changes : all)
      comparison_.methods.push_back({.name = changes.name,
                                     .trained = changed(*trained, changes, changes.trained),
                                     .asked = changed(*asked, changes, changes.asked),
                                     .learning_rate = changes.learning_rate});
    return std::move(comparison_);
  }

 private:
  std::optional<JsonValue> scenario(const char* key) {
    const auto named = fields_.required_child(key, kReference);
    return named ? references_.follow(*named, &Library::scenario_file) : std::nullopt;
  }

  MethodChanges read_method(const JsonValue& value, const std::vector<MethodChanges>& before) {
    Fields fields(value, problems_);
    MethodChanges changes;
    changes.name = fields.text("name");
    if (std::ranges::any_of(before, [&](const MethodChanges& c) { return c.name == changes.name; }))
      fields.reject("name", "= \"" + changes.name +
                                "\" is already used by another method; names must be unique");
    if (fields.has("learning_rate"))
      changes.learning_rate = fields.number("learning_rate", {.min = 0, .max = 1e6});
    add_changes(fields, changes.both);
    for (const auto& [key, list] :
         {std::pair{"train", &changes.trained}, {"predict", &changes.asked}})
      if (const auto only = fields.child(key)) {
        Fields inner(*only, problems_);
        add_changes(inner, *list);
        inner.finish();
      }
    fields.finish();
    return changes;
  }

  /// If the JSON object in `fields` has a "plan" or "training" member, appends that object to
  /// `list`. The members are validated later, when the merged scenario is parsed.
  static void add_changes(Fields& fields, std::vector<JsonValue>& list) {
    bool changes = false;
    for (const std::string_view key : kChanged) changes = fields.child(key).has_value() || changes;
    if (changes) list.push_back(fields.value());
  }

  Scenario changed(const JsonValue& base, const MethodChanges& method,
                   const std::vector<JsonValue>& own) {
    std::vector<JsonValue> all = method.both;
    all.insert(all.end(), own.begin(), own.end());
    try {
      return parse_scenario(merged_json(base, all, kChanged), library_, file_of(base));
    } catch (const Error& error) {
      throw Error(error.kind(),
                  comparison_.file + ": method \"" + method.name + "\": " + error.what());
    }
  }

  const Library& library_;
  Problems problems_;
  References references_;
  Fields fields_;
  MethodComparison comparison_;
};

/// Resolves `name` to a JSON file that defines a comparison of training methods. A path or an
/// existing file is returned unchanged. Any other name is looked up in the library's
/// scenarios/methods folders.
std::string methods_file(const std::string& name, const Library& library) {
  std::error_code failed;
  if (is_path(name) || std::filesystem::is_regular_file(name, failed)) return name;
  std::vector<std::string> folders = {library.root}, names;
  folders.insert(folders.end(), library.further.begin(), library.further.end());
  for (const std::string& folder : folders)
    for (const auto& entry :
         std::filesystem::directory_iterator(folder + "/scenarios/methods", failed)) {
      if (entry.path().extension() != ".json") continue;
      if (entry.path().stem() == name) return entry.path().string();
      names.push_back(entry.path().stem().string());
    }
  std::ranges::sort(names);
  throw Error(ErrorKind::kIo, "no such file, and " + unknown_name("comparison", name, names));
}

}  // namespace

MethodComparison load_methods(const std::string& path, const Library& library) {
  return MethodsReader(read_json_file(methods_file(path, library)), library).read();
}

}  // namespace stepcast

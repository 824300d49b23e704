#include "sim/interop/frameworks/read_back.h"

#include <optional>

#include "sim/base/json_writer.h"
#include "sim/plan/smaller_weights.h"
#include "sim/search/plan_pattern.h"

namespace stepcast {
namespace {

template <typename Write>
JsonDocument document_of(Write write) {
  JsonWriter json;
  write(json);
  return parse_json(json.text(), "");
}

JsonDocument document_of_plan(const Plan& plan) {
  return document_of([&](JsonWriter& json) { write_plan(json, plan); });
}

JsonDocument document_of_model(Model model) {
  model.name.clear();
  return document_of([&](JsonWriter& json) { write_model(json, model); });
}

/// The first key that has another value, or only one of them has; empty: none.
std::string first_difference(const JsonDocument& a, const JsonDocument& b) {
  const auto text = [](const std::optional<JsonValue>& value) {
    return value ? value->as_string().value_or(value->excerpt()) : "";
  };
  for (const JsonDocument* document : {&a, &b})
    for (const std::string& key : document->root().keys())
      if (text(a.root().member(key)) != text(b.root().member(key))) return key;
  return "";
}

[[noreturn]] void refuse(const Scenario& scenario, const std::string& path,
                         const std::string& by_whom) {
  throw Error(ErrorKind::kUnsupported, {{.file = scenario.file,
                                         .path = path,
                                         .message = ": no " + by_whom + " says this",
                                         .unsupported = true}});
}

}  // namespace

bool same_model(const Model& a, const Model& b) {
  return first_difference(document_of_model(a), document_of_model(b)).empty();
}

void check_can_be_said(const Scenario& scenario, const std::string& by_whom) {
  if (scenario.model.composition) refuse(scenario, "model.parts", by_whom);
  if (scenario.training.teacher) refuse(scenario, "teacher", by_whom);
  if (const SmallerWeights* const weights = scenario.training.smaller_weights.get())
    refuse(scenario,
           weights->sparse               ? "training.sparsity"
           : weights->rounding.is_used() ? "training.fake_quantization"
                                         : "training.frozen",
           by_whom);
}

void check_read_back(const Scenario& scenario, FrameworkRun said, const std::string& by_whom) {
  said.plan.dp = scenario.plan.dp;
  std::string field =
      first_difference(document_of_model(scenario.model), document_of_model(said.model));
  if (!field.empty()) refuse(scenario, "model." + field, by_whom);
  if (scenario.plan.sites > 1) refuse(scenario, "plan.sites", by_whom);
  field = first_difference(document_of_plan(scenario.plan), document_of_plan(said.plan));
  if (!field.empty()) refuse(scenario, "plan." + field, by_whom);
  said.training.formats.transposed_copies = scenario.training.formats.transposed_copies;
  if (said.training.precision != scenario.training.precision ||
      said.training.formats != scenario.training.formats)
    refuse(scenario, "training.precision", by_whom);
  if (said.training.optimizer != scenario.training.optimizer)
    refuse(scenario, "training.optimizer", by_whom);
}

}  // namespace stepcast

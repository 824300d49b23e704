#include "sim/interop/frameworks/read_back.h"

#include <optional>

#include "sim/base/json_writer.h"
#include "sim/model/model_fields.h"
#include "sim/plan/fields/fields.h"
#include "sim/plan/smaller_weights.h"
#include "sim/search/plan_pattern.h"

namespace stepcast {
namespace {

/// Returns the first field but the name in which two models differ, or "".
std::string first_difference(const Model& a, Model b) {
  b.name = a.name;
  return first_difference(model_fields(), a, b);
}

[[noreturn]] void refuse(const Scenario& scenario, const std::string& path,
                         const std::string& by_whom) {
  throw Error(ErrorKind::kUnsupported, {{.file = scenario.file,
                                         .path = path,
                                         .message = ": no " + by_whom + " can specify this",
                                         .unsupported = true}});
}

}  // namespace

bool same_model(const Model& a, const Model& b) { return first_difference(a, b).empty(); }

void check_can_be_said(const Scenario& scenario, const std::string& by_whom) {
  if (scenario.model.composition) refuse(scenario, "model.parts", by_whom);
  if (scenario.training.teacher) refuse(scenario, "teacher", by_whom);
}

void check_read_back(const Scenario& scenario, FrameworkRun said, const std::string& by_whom) {
  said.plan.dp = scenario.plan.dp;
  said.training.global_batch_size = scenario.training.global_batch_size;
  said.training.seq_len = scenario.training.seq_len;
  // The load of the experts is a property of the data, which no command sets.
  said.training.expert_load = scenario.training.expert_load;
  const auto require_same = [&](const std::string& object, const std::string& field) {
    if (!field.empty()) refuse(scenario, object + "." + field, by_whom);
  };
  require_same("model", first_difference(scenario.model, said.model));
  require_same("plan", first_difference(plan_fields(), scenario.plan, said.plan));
  require_same("training", first_difference(training_fields(), scenario.training, said.training));
}

}  // namespace stepcast

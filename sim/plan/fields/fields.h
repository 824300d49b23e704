// Declares the JSON fields of a plan, a training step, a distillation teacher and a training
// framework's traits. A new field needs a member in its struct and a FieldRow in its table.
#pragma once

#include <string>
#include <string_view>

#include "sim/base/fields/field_table.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// The topics that group a plan's expert-parallel and data-parallel fields into tables of the
/// manual. Other fields have no topic.
inline constexpr std::string_view kExpertFields = "experts", kReplicaFields = "replicas";

inline constexpr std::string_view kStageBalances[] = {"uniform", "ends_minus_one", "balanced",
                                                      "by_compute_cost"};

FieldTable<Plan> plan_fields();
FieldTable<Training> training_fields();
FieldTable<Teacher> teacher_fields();
FieldTable<Traits> trait_fields();

/// Writes the "plan" object of a scenario file, omitting fields that have their default values.
void write_plan(JsonWriter& json, const Plan& plan);

/// Writes the "training" object of a scenario file, which does not include the distillation
/// teacher.
void write_training(JsonWriter& json, const Training& training);

/// Parses the "training" object of a scenario file. `samples` names the unit of a batch ("images")
/// for models without token sequences. If it is not empty, batches have no seq_len, and a sample
/// counts as one token.
Training read_training_of(JsonValue value, Problems& problems, const std::string& samples);

/// These functions return an enumerator's name in a plan's JSON.
std::string_view name_of(StageBalance balance);
std::string_view name_of(ExpertPlan::Dispatcher dispatcher);

}  // namespace stepcast

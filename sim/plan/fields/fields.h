// The tables of the fields of a plan, a training step, a teacher and a stack's traits. A new field
// is a member of its struct and a row of its table.
#pragma once

#include <string>
#include <string_view>

#include "sim/base/fields/field_table.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// Topics of plan fields. The others have none.
inline constexpr std::string_view kExpertFields = "experts", kReplicaFields = "replicas";

inline constexpr std::string_view kStageBalances[] = {"uniform", "ends_minus_one", "balanced",
                                                      "by_compute_cost"};

FieldTable<Plan> plan_fields();
FieldTable<Training> training_fields();
FieldTable<Teacher> teacher_fields();
FieldTable<Traits> trait_fields();

/// Writes the "plan" of a scenario, without defaults.
void write_plan(JsonWriter& json, const Plan& plan);

/// Writes the "training" of a scenario. The teacher is not part of it.
void write_training(JsonWriter& json, const Training& training);

/// Reads a training step like read_training(). If `samples` is not empty ("images"), batches have
/// no seq_len, and a sample counts as one token.
Training read_training_of(JsonValue value, Problems& problems, const std::string& samples);

/// Returns the name that plans use.
std::string_view name_of(StageBalance balance);
std::string_view name_of(ExpertPlan::Dispatcher dispatcher);

}  // namespace stepcast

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

/// The results that a plan search caches. A plan field's row lists those that depend on it, and
/// plan_key() makes the caches' keys from the rows.
enum PlanEffect : std::uint8_t {
  /// No cached result depends on the field, or its cache key already contains a value derived from
  /// the field.
  kNoCachedResult = 0,
  kLayerPasses = 1,  ///< the ops of a layer's forward and backward pass
  kOptimizerStep = 2,
  kStageMessages = 4,  ///< the tensors that pipeline stages exchange
  kRankGroups = 8,
  kEveryResult = 15,
};
using PlanKey = std::vector<std::int64_t>;
/// Returns the cache key of `plan` for the result `effect`: the values of the fields on which that
/// result depends, followed by `derived`.
PlanKey plan_key(const Plan& plan, PlanEffect effect,
                 std::initializer_list<std::int64_t> derived = {});

/// The FieldSpec::effects bit that marks a trait as a framework option. Such a trait may also be
/// set at the top level of a stack file, where it adds no uncertainty to the prediction.
inline constexpr unsigned kStackSwitch = 1;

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

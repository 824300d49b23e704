// Declares the fields in a scenario's "training" section that select the training objective:
// next-token prediction or DPO.
#pragma once

#include "sim/plan/fields/fields.h"
#include "sim/plan/objective.h"

namespace stepcast {

inline constexpr std::string_view kObjectives[] = {"next_token", "dpo"};
inline constexpr std::string_view kDpoReferences[] = {"copy", "adapters_off", "precomputed"};

inline constexpr FieldRow<Training> kObjectiveField =
    field<&Training::objective, &Objective::kind>("objective",
                                                  "With `dpo`, batch sizes count pairs of answers")
        .one_of(choices_in<kObjectives>);

inline constexpr FieldRow<Training> kReferenceField =
    field<&Training::objective, &Objective::reference>(
        "reference",
        "DPO's reference model: a frozen 16-bit `copy`, the trained model with its `adapters_off`, "
        "or `precomputed` log-probabilities")
        .one_of(choices_in<kDpoReferences>)
        .by_default("`adapters_off` with adapters, else `copy`")
        .only_with("objective \"dpo\"", is_dpo);

inline constexpr FieldRow<Training> kDpoBetaField =
    field<&Training::objective, &Objective::beta>("dpo_beta",
                                                  "DPO's beta, which only live runs use")
        .positive_up_to(100)
        .only_with("objective \"dpo\"", is_dpo);

}  // namespace stepcast

// Builds the report entries for optional training features: distillation, DPO, images and
// variable-length samples. Each function returns nullopt if the scenario does not use its feature.
#pragma once

#include <optional>

#include "sim/scenario/scenario.h"
#include "sim/workload/step_facts.h"

namespace stepcast {

std::optional<FeatureFacts> teacher_facts(const Scenario& scenario);
std::optional<FeatureFacts> dpo_facts(const Scenario& scenario);
/// Describes the images and the vision tower of a vision-language model.
std::optional<FeatureFacts> image_facts(const Scenario& scenario);
/// Describes variable-length samples: the token counts with and without padding, and the samples
/// per second.
std::optional<FeatureFacts> length_facts(const Scenario& scenario);

}  // namespace stepcast

#include "sim/plan/rules/compatibility.h"

#include "sim/base/fields/assignment_text.h"
#include "sim/base/messages/problem_codes.h"
#include "sim/model/model_fields.h"
#include "sim/plan/fields/fields.h"
#include "sim/plan/rules/exclusions.h"

namespace stepcast {
namespace {

using exclusions::Exclusion;
using exclusions::Feature;
using exclusions::Usage;

/// Returns the value of the field that enables `feature` for an error message, as in "= 8", or ""
/// if the field is an object.
std::string value_of_feature(const Feature& feature, const Usage& u) {
  if (feature.path.starts_with("plan."))
    return assignment_text(plan_fields(), u.plan, feature.path);
  if (feature.path.starts_with("training."))
    return assignment_text(training_fields(), u.training, feature.path);
  if (feature.path.starts_with("stack."))
    return assignment_text(trait_fields(), u.traits, feature.path);
  return assignment_text(model_fields(), u.model, feature.path);
}

Problem problem_of(const Exclusion& exclusion, const Feature& feature, const Feature& other,
                   const Usage& u) {
  const bool unsupported = exclusion.verdict == exclusions::ExclusionKind::kUnsupported;
  const std::string others_value = value_of_feature(other, u);
  return {.path = std::string(feature.path),
          .message = value_of_feature(feature, u) + ": " + std::string(feature.name) +
                     (unsupported ? " is not supported with " : " is invalid with ") +
                     std::string(other.name) + " (" + std::string(other.path) +
                     (others_value.empty() ? "" : " ") + others_value + "), since " +
                     std::string(exclusion.reason) + "; " + std::string(exclusion.fix),
          .unsupported = unsupported,
          .code = problem_code::kIncompatible,
          .related = {std::string(other.path)}};
}

}  // namespace

std::vector<Problem> check_compatibility(const Model& model, std::span<const LayerType> layers,
                                         const Plan& plan, const Training& training,
                                         const Traits& traits) {
  const Traits own = traits_for(training, traits);
  const Usage usage{model, plan, training, own, find_optimizer(training.optimizer), layers};
  std::vector<Problem> problems;
  for (const Exclusion& exclusion : exclusions::all())
    for (const Feature* const feature : exclusion.features) {
      if (!feature) break;
      if (!feature->is_used(usage)) continue;
      for (const Feature* const other : exclusions::filled(exclusion.others))
        if (other->is_used(usage))
          problems.push_back(problem_of(exclusion, *feature, *other, usage));
    }
  return problems;
}

}  // namespace stepcast

#include "sim/apps/choose/search/training_changes.h"

#include "sim/apps/choose/search/economies.h"
#include "sim/apps/choose/search/search.h"
#include "sim/plan/fields/fields.h"
#include "sim/plan/microbatches.h"

namespace stepcast {

std::vector<TrainingChange> cheaper_trainings(const Scenario& scenario) {
  const Training& training = scenario.training;
  const std::string converges = "the model converges as well";
  std::vector<TrainingChange> changes;
  SearchOptions harmless;
  harmless.techniques = OptionalSearchAxes::of(scenario);
  harmless.economies.assign(economies().begin(), economies().end());
  for (const std::string& setting :
       settings_between(scenario, with_harmless_economies(scenario, harmless)))
    changes.push_back(
        {"Padding-free batching", setting, "--set " + setting, "", setting_words(setting)});
  if (training.precision == Dtype::kBf16 &&
      scenario.topology.device.peak(Dtype::kFp8) > FlopsPerSec{})
    changes.push_back(
        {"FP8", "training.precision=fp8", "--precision fp8", converges, "fp8 precision"});
  if (has_lengths(training) && training.lengths->batching != Batching::kPacked)
    changes.push_back(
        {"Packing", "training.batching=packed",
         "--packing --global-batch-size " + std::to_string(training.global_batch_size),
         converges + " with more samples per step",
         std::to_string(training.global_batch_size) + " packed sequences per step"});
  const std::string larger = std::to_string(4 * training.global_batch_size);
  changes.push_back({"A larger batch", "training.global_batch_size=" + larger,
                     "--global-batch-size " + larger, converges, "a global batch of " + larger});
  return changes;
}

std::string plan_setting(const Plan& plan) {
  JsonWriter json(JsonWriter::Layout::kOneLine);
  write_plan(json, plan);
  std::string text = json.text();
  text.pop_back();  // Remove the line break that JsonWriter appends.
  return "plan=" + text;
}

}  // namespace stepcast

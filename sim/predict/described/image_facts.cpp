#include <algorithm>

#include "sim/base/quantity_text.h"
#include "sim/model/composition.h"
#include "sim/model/vision_tower.h"
#include "sim/plan/adapters.h"
#include "sim/predict/described/feature_facts.h"

namespace stepcast {
namespace {

bool assumes_pixels(const Scenario& scenario) {
  return scenario.training.images->pixels == 0 && !image_size_of(scenario.model).is_fixed;
}

/// Describes the number and size of the images, such as "1 per sample, of 451,584 pixels (assumed;
/// set --image-pixels) and 576 tokens, ...".
std::string image_sizes_text(const Scenario& scenario) {
  const ImageSize size = image_size_of(scenario.model);
  return std::to_string(scenario.training.images->count) + " per sample, " +
         (size.is_fixed ? "resized to " : "of ") +
         with_thousands(static_cast<double>(size.pixels)) + " pixels" +
         (assumes_pixels(scenario) ? " (assumed; set --image-pixels)" : "") + " and " +
         with_thousands(static_cast<double>(size.tokens)) +
         " tokens, which count toward the sequence length";
}

/// Describes how the vision encoder and its projector are trained, such as "encoder frozen,
/// projector trained".
std::string tower_training_text(const Training& training) {
  const auto state = [&](bool frozen) -> std::string {
    if (frozen) return "frozen";
    return training.adapters ? "adapted where the LoRA targets match" : "trained";
  };
  const Images& images = *training.images;
  if (images.freeze_tower == images.freeze_projector)
    return "encoder and projector " + state(images.freeze_tower) +
           (images.freeze_tower ? "" : " (see --freeze-vision-tower)");
  return "encoder " + state(images.freeze_tower) + ", projector " + state(images.freeze_projector);
}

/// Names the parts of the tower that are trained in full beside the adapters.
std::string fully_trained_text(const Scenario& scenario) {
  const auto& adapters = scenario.training.adapters;
  std::string names;
  for (const auto& part : composition_of(scenario.model).parts)
    if (adapters && part.images > 0 && std::ranges::count(adapters->also_trained, part.name) > 0)
      names += (names.empty() ? "" : ", ") + part.name;
  return names.empty() ? "" : ", but " + names + " trained in full";
}

std::string window_loop_text(const Scenario& scenario) {
  const Traits traits = traits_for(scenario.training, scenario.traits);
  const bool runs_sdpa = traits.flash_attention || traits.efficient_attention;
  return runs_sdpa && traits.tower_window_loop && tower_has_windows(scenario.model)
             ? "; one SDPA call per window (flash_attention_2: stack.tower_window_loop=false)"
             : "";
}

}  // namespace

std::optional<FeatureFacts> image_facts(const Scenario& scenario) {
  if (!scenario.training.images || !embeds_images(scenario.model)) return std::nullopt;
  const Images& images = *scenario.training.images;
  const ImageSize size = image_size_of(scenario.model);
  return FeatureFacts{
      .key = "images",
      .values = {{"per_sample", images.count},
                 {"per_sequence", composition_of(scenario.model).parts.front().images},
                 {"pixels", size.pixels},
                 {"pixels_assumed", assumes_pixels(scenario)},
                 {"tokens_per_image", size.tokens},
                 {"freeze_tower", images.freeze_tower},
                 {"freeze_projector", images.freeze_projector}},
      .lines = {{"images", image_sizes_text(scenario)},
                {"vision tower", tower_training_text(scenario.training) +
                                     fully_trained_text(scenario) + window_loop_text(scenario)}},
      .explains_memory = true};
}

}  // namespace stepcast

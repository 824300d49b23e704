// The images of a run that fine-tunes a vision-language model.
#pragma once

#include <optional>

#include "sim/interop/importers/fine_tuning/fine_tune.h"

namespace stepcast {

/// Reads the size of an image and the frozen parts of the tower, by the keys of axolotl,
/// LLaMA-Factory and the usual programs. `is_frozen` is the framework's default for both parts.
void read_image_settings(Config& config, bool is_frozen, FineTune& tune);

/// Sets training.images if the run has images, and returns the tokens that they add to a sample.
/// `in_data` is the number of images in a sample, if the data set tells it.
std::int64_t finish_images(std::optional<std::int64_t> in_data, FineTune& tune);

/// Reports that the run's images are ignored because the model has no vision tower. `sign` names
/// the evidence that the run uses images.
void leave_out_images(const std::string& sign, FineTune& tune);

}  // namespace stepcast

// Imports the image settings of a run that fine-tunes a vision-language model.
#pragma once

#include <optional>

#include "sim/apps/interop/importers/fine_tuning/fine_tune.h"

namespace stepcast {

/// Reads the image size, and whether the vision tower and the projector are frozen. Recognizes the
/// keys of axolotl, LLaMA-Factory and common training scripts. `is_frozen` is the framework's
/// default for both the tower and the projector.
void read_image_settings(Config& config, bool is_frozen, FineTune& tune);

/// Sets training.images if the run uses images, and returns the number of image tokens per sample.
/// `in_data` is the number of images per sample found in the dataset, if known.
std::int64_t finish_images(std::optional<std::int64_t> in_data, FineTune& tune);

/// Reports that the run's images are ignored because the model has no vision tower. The message
/// begins with `sign`, which names the setting or data that indicated images.
void leave_out_images(const std::string& sign, FineTune& tune);

}  // namespace stepcast

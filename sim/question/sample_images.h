// Resolves the image size and the number of images per sample, using the model and the data set.
#pragma once

#include <cstdint>
#include <string>

#include "sim/question/question.h"

namespace stepcast {

/// Replaces an image size such as "1024x768" in `changes` with the pixel count after resizing by
/// the model's image processor. Throws Error(kUsage) if --image-pixels is below the processor's
/// minimum.
void resolve_image_size(Changes& changes, const Question& question, const Library& library);

/// Sets training.images.count in `changes` to `images`, the number of images per sample found in
/// the data set `file`. If the user or the scenario already determines a different count, adds a
/// warning instead.
void resolve_image_count(std::int64_t images, const std::string& file, Changes& changes,
                         const Question& question, const Library& library, Notes& notes);

}  // namespace stepcast

// The field of "training" that describes the images of a vision-language model.
#pragma once

#include "sim/model/vision_tower.h"
#include "sim/plan/fields/fields.h"

namespace stepcast {

inline constexpr FieldRow<Training> kImageFields[] = {
    field<&Training::images, &Images::count>("count", "Images per sample; 0 leaves the tower out")
        .range(0, kMaxImages)
        .required(),
    field<&Training::images, &Images::pixels>("pixels", "Pixels of each image")
        .range(1, kMaxPixels)
        .by_default("the model's"),
    field<&Training::images, &Images::freeze_tower>(
        "freeze_tower", "The vision encoder is neither trained nor adapted"),
    field<&Training::images, &Images::freeze_projector>(
        "freeze_projector", "The projector is neither trained nor adapted"),
};

inline constexpr FieldRow<Training> kImagesField =
    object_field<Training>("images",
                           "The [images](fine-tuning.md#vision-language-models) of a sample, whose "
                           "tokens count toward `seq_len`: "
                           "`{\"count\": 1, \"pixels\": 1000000}`",
                           kImageFields);

}  // namespace stepcast

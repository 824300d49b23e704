// A transformer with a vision tower (Model::vision). On text, only the transformer is trained; on
// images, both are one composed model.
#pragma once

#include <cstdint>

#include "sim/model/model.h"

namespace stepcast {

inline constexpr std::int64_t kMaxPixels = 1'000'000'000, kMaxImages = 100'000;

/// The images of a sample, and the parts of the tower that are not trained (training.images).
struct Images {
  std::int64_t count = 0;
  std::int64_t pixels = 0;        ///< of each image; 0: those of the tower's first part
  bool freeze_tower = false;      ///< the encoder
  bool freeze_projector = false;  ///< the parts of the kind "dense"
};

/// Returns the composed model in which every sequence of Training::seq_len tokens includes those of
/// `images`, as in Transformers. `model` must have a tower. Errors are added to `problems`.
Model with_images(const Model& model, const Images& images, Problems& problems);

/// One image as the tower processes it.
struct ImageSize {
  std::int64_t pixels = 0;
  std::int64_t tokens = 0;  ///< that it adds to the sequence
  bool is_fixed = true;     ///< Every image is resized to it.
};
/// Returns the size of an image in a model for which embeds_images() holds.
ImageSize image_size_of(const Model& model);

/// Returns whether `model` has a tower whose patch embedding is an input embedding to Transformers,
/// so that Traits::tower_input_gradients applies to it.
bool tower_has_input_embedding(const Model& model);

/// Returns whether `model` has a tower to which Traits::tower_window_loop applies.
bool tower_has_windows(const Model& model);

/// Returns the number of images that a sample has when `model` is fine-tuned as usual: 0 for a
/// model that is used mostly on text.
std::int64_t usual_images(const Model& model);

/// Returns the composed model whose samples are one image followed by the tower's `text_tokens`, or
/// `model` if it has no tower. Its warnings state the size of a sample. Errors are added to
/// `problems`.
Model with_vision_tower(const Model& model, Problems& problems);

}  // namespace stepcast

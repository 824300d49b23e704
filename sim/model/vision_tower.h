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
  std::int64_t pixels = 0;    ///< pixels per image; 0: the size set by the tower's first component
  bool freeze_tower = false;  ///< freezes the vision encoder
  bool freeze_projector = false;  ///< freezes the tower's components of kind "dense"
};

/// Returns the composed model of vision tower and transformer. As in Transformers, the tokens of
/// `images` count toward Training::seq_len. `model` must have a tower. Errors are added to
/// `problems`.
Model with_images(const Model& model, const Images& images, Problems& problems);

/// One image as the tower processes it.
struct ImageSize {
  std::int64_t pixels = 0;
  std::int64_t tokens = 0;  ///< tokens that the image adds to the sequence
  bool is_fixed = true;     ///< whether every image is resized to this size
};
/// Returns the size of one image. `model` must take image tokens (embeds_images()).
ImageSize image_size_of(const Model& model);

/// Returns whether `model` has a vision tower whose patch embedding the Transformers library treats
/// as an input embedding. Traits::tower_input_gradients applies only to such towers.
bool tower_has_input_embedding(const Model& model);

/// Returns whether `model` has a vision tower with windowed attention, to which
/// Traits::tower_window_loop applies.
bool tower_has_windows(const Model& model);

/// Returns the number of images that a sample has when `model` is fine-tuned as usual: 0 for a
/// model that is used mostly on text.
std::int64_t usual_images(const Model& model);

/// Returns the composed model whose samples are one image followed by the tower's `text_tokens`, or
/// `model` if it has no tower. Its warnings state the size of a sample. Errors are added to
/// `problems`.
Model with_vision_tower(const Model& model, Problems& problems);

}  // namespace stepcast

// Image batches from a folder with one subfolder per class, like torchvision's ImageFolder.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "kernels/runtime/live/image_source.h"
#include "sim/model/flow.h"

namespace stepcast {

/// An image classification dataset read from a folder with one subfolder per class. Every image is
/// center-cropped to the model's aspect ratio, resized and kept in memory. The sample number
/// determines the image, so the data does not depend on the parallelism plan.
class ImageFolder final : public SampleSource {
 public:
  struct Settings {
    Flow shape;                ///< image shape that the model takes, with 1 or 3 channels
    std::int64_t classes = 0;  ///< number of classes that the model predicts; 0: no classifier
    std::uint64_t seed = 0;
    bool holds_out = false;  ///< reserve every tenth image for evaluation
    std::function<void(std::size_t done, std::size_t total)> progress = {};
  };
  /// Loads all images in the class subfolders of `folder`. Throws Error(kInput) for too few images
  /// or too many classes, Error(kUnsupported) for a channel count other than 1 or 3 or more than 2
  /// GiB of samples, and the errors of read_image_file() for a bad file.
  ImageFolder(const std::string& folder, const Settings& settings);

  /// Returns the class label of image sample `sequence`. Classes are numbered in the order of their
  /// folder names.
  std::int32_t token(std::int64_t sequence, std::int64_t position) const override;
  /// Returns a pixel value from -1 (black) to 1 (white).
  float number(std::int64_t sample, std::int64_t index) const override;
  /// Returns a hash that identifies the loaded images.
  std::uint64_t print() const;

 private:
  struct Sample {
    std::int32_t label = 0;
    std::string planes;  ///< pixels (channels, height, width), one byte each
  };
  const Sample& drawn(std::int64_t sample) const;

  std::uint64_t seed_;
  std::vector<Sample> trained_, held_out_;
};

}  // namespace stepcast

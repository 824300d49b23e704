// Image batches from a folder with one subfolder per class, like torchvision's ImageFolder.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "kernels/runtime/live/image_source.h"
#include "sim/model/flow.h"

namespace stepcast {

/// Every image is center-cropped to the model's aspect ratio, resized and kept in memory. The
/// sample number determines the image, so all plans see the same data.
class ImageFolder final : public SampleSource {
 public:
  struct Settings {
    Flow shape;                ///< of a sample, with 1 channel or 3
    std::int64_t classes = 0;  ///< of the model's classifier; 0: it has none
    std::uint64_t seed = 0;
    bool holds_out = false;  ///< reserve every tenth image for evaluation
    std::function<void(std::size_t done, std::size_t total)> progress = {};
  };
  /// Throws as read_image_file() does; Error(kInput) for too few images or too many classes, and
  /// Error(kUnsupported) for other channels or more than 2 GiB of samples.
  ImageFolder(const std::string& folder, const Settings& settings);

  /// Returns the class: folders are numbered in the order of their names.
  std::int32_t token(std::int64_t sequence, std::int64_t position) const override;
  /// Returns a pixel value from -1 (black) to 1 (white).
  float number(std::int64_t sample, std::int64_t index) const override;
  /// Returns a fingerprint of the samples.
  std::uint64_t print() const;

 private:
  struct Sample {
    std::int32_t label = 0;
    std::string planes;  ///< (channels, height, width), a byte each
  };
  const Sample& drawn(std::int64_t sample) const;

  std::uint64_t seed_;
  std::vector<Sample> trained_, held_out_;
};

}  // namespace stepcast

// A user's images as batches: a folder with one folder for each class, as torchvision's
// ImageFolder.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "kernels/runtime/live/image_source.h"
#include "sim/model/flow.h"

namespace stepcast {

/// Every image is cut to the model's proportions around its middle, scaled, and kept in memory.
/// Samples are drawn from them by their number, so all plans see the same ones.
class ImageFolder final : public SampleSource {
 public:
  struct Settings {
    Flow shape;                ///< of a sample, with 1 channel or 3
    std::int64_t classes = 0;  ///< that the model tells apart; 0: it has no classifier
    std::uint64_t seed = 0;
    bool holds_out = false;  ///< every tenth image is for evaluations alone
    std::function<void(std::size_t done, std::size_t total)> progress = {};
  };
  /// Throws as read_image_file() does; Error(kInput) for too few images or too many classes, and
  /// Error(kUnsupported) for other channels or more than 2 GiB of samples.
  ImageFolder(const std::string& folder, const Settings& settings);

  /// Returns the class: folders are numbered in the order of their names.
  std::int32_t token(std::int64_t sequence, std::int64_t position) const override;
  /// Black is -1, and white 1.
  float number(std::int64_t sample, std::int64_t index) const override;
  /// Returns a number that differs between folders with other samples.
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

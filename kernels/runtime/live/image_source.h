// Sources of image batches.
#pragma once

#include "kernels/runtime/live/batch_source.h"

namespace stepcast {

/// A source of training samples that are dense tensors, such as images, instead of text. As a
/// BatchSource, it presents each sample as a one-token sequence whose label is the sample's class.
class SampleSource : public BatchSource {
 public:
  /// Returns element `index` of sample number `sample`, flattened as (channels, height, width).
  virtual float number(std::int64_t sample, std::int64_t index) const = 0;
};

/// A synthetic image classification dataset of stripe patterns. The class determines direction and
/// spacing, the sample number determines the phase, and a third of the brightness is noise. A model
/// can learn up to about 30 classes.
class StripesTask final : public SampleSource {
 public:
  StripesTask(std::int64_t height, std::int64_t width, std::int64_t classes, std::uint64_t seed)
      : height_(height), width_(width), classes_(classes), seed_(seed) {}
  std::int32_t token(std::int64_t sequence, std::int64_t position) const override;
  float number(std::int64_t sample, std::int64_t index) const override;

 private:
  std::int64_t height_, width_, classes_;
  std::uint64_t seed_;
};

}  // namespace stepcast

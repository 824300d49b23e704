// Sources of image batches.
#pragma once

#include "kernels/runtime/live/batch_source.h"

namespace stepcast {

/// A source of dense numeric samples. A sample is a sequence of one token, whose label is the
/// class.
class SampleSource : public BatchSource {
 public:
  /// Returns element `index` of a sample, in the memory order of its planes.
  virtual float number(std::int64_t sample, std::int64_t index) const = 0;
};

/// Synthetic stripe images. The class determines direction and spacing, the sample number
/// determines the phase, and a third of the brightness is noise. Learnable for about 30 classes.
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

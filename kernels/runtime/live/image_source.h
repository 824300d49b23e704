// Where images come from.
#pragma once

#include "kernels/runtime/live/batch_source.h"

namespace stepcast {

/// Batches of samples that consist of numbers. A sample is a sequence of one token, whose label
/// says the class.
class SampleSource : public BatchSource {
 public:
  /// Number `index` of a sample, as its planes lie in memory.
  virtual float number(std::int64_t sample, std::int64_t index) const = 0;
};

/// Stripes: the class gives their direction and how far they are apart, the number of the sample
/// where they begin, and a third of the brightness is noise. Learnable for some 30 classes.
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

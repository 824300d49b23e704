#include "kernels/runtime/live/image_source.h"

#include "kernels/runtime/live/hashed.h"

namespace stepcast {

std::int32_t StripesTask::token(std::int64_t sequence, std::int64_t) const {
  const double drawn = hashed_unit(seed_, static_cast<std::uint64_t>(sequence), 0);
  return static_cast<std::int32_t>(drawn * static_cast<double>(classes_));
}

float StripesTask::number(std::int64_t sample, std::int64_t index) const {
  constexpr std::int64_t kDirections[][2] = {{0, 1}, {1, 0}, {1, 1}, {1, 2}, {2, 1}};
  const std::int64_t what = token(sample, 1);
  const auto& [down, right] = kDirections[what % 5];
  // With stripes that are 3 pixels apart, class 4 would have the same images as class 3.
  const std::int64_t apart = what == 4 ? 2 : 3 + what / 5;
  const std::int64_t row = index / width_ % height_, column = index % width_;
  const bool bright = (row * down + column * right + sample) % apart == 0;
  const double noise =
      hashed_unit(seed_ + 1, static_cast<std::uint64_t>(sample), static_cast<std::uint64_t>(index));
  return static_cast<float>((bright ? 1.5 : -0.5) + noise - 0.5);
}

}  // namespace stepcast

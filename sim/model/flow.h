// The value that image, audio and text layers pass to each other in a composed model: a tensor and
// its per-sample shape.
#pragma once

#include <cstdint>

#include "sim/model/operators.h"

namespace stepcast {

/// An activation tensor and its per-sample shape. The samples of a batch are stored consecutively.
/// Per sample, tokens are (positions, features), and feature maps ("planes") are (features, height,
/// width), as in PyTorch's NCHW layout.
struct Flow {
  enum class Form : std::uint8_t { kTokens, kPlanes };

  TensorId tensor = kNoTensor;  ///< kNoTensor: the raw input samples, before any layer
  Form form = Form::kPlanes;
  std::int64_t features = 0;  ///< channels, or the width of a token
  std::int64_t height = 1, width = 1;

  std::int64_t positions() const { return height * width; }
  std::int64_t elements() const { return features * positions(); }  ///< per sample
  bool is_data() const { return tensor == kNoTensor; }
};

/// The operand id (OperandRef::id) that selects a batch's raw input values, such as pixels or
/// audio, in the data type of activations. It applies to operands that read the input batch
/// (Source::kTokens), for which id 0 selects the token IDs.
inline constexpr std::uint32_t kSampleNumbers = 1;

}  // namespace stepcast

// What ranks of a live run learn from: a text, images, or a made-up task.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include "kernels/runtime/live/batch_source.h"
#include "sim/scenario/scenario.h"

namespace stepcast::cli {

/// A text has no more.
inline constexpr std::size_t kMostTextBytes = std::size_t{1} << 30;

/// `text`: a file, or empty for the task. `holds_out`: its last tenth is for evaluations. Throws
/// Error(kUnsupported) where the model has fewer words than there are bytes.
std::unique_ptr<BatchSource> live_batches(const std::string& text, bool holds_out,
                                          const Scenario& scenario, std::uint64_t seed);

/// Reads a folder of classes of images, and says how far it is. Throws as ImageFolder does, and
/// Error(kUnsupported) where the model reads no images.
std::unique_ptr<BatchSource> live_images(const std::string& folder, bool holds_out,
                                         const Scenario& scenario, std::uint64_t seed);

}  // namespace stepcast::cli

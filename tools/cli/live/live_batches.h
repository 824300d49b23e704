// Training data for `stepcast live`: a text file, images or a synthetic task.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include "kernels/runtime/live/batch_source.h"
#include "sim/scenario/scenario.h"

namespace stepcast::cli {

/// Maximum size, in bytes, of a text file of training data.
inline constexpr std::size_t kMaxTextBytes = std::size_t{1} << 30;

/// Returns a source of training batches: the text file at path `text`, or synthetic data if the
/// path is empty. `holds_out` reserves the file's last tenth for evaluation. Throws
/// Error(kUnsupported) for a text file if the vocabulary has fewer than 256 entries, one per byte
/// value.
std::unique_ptr<BatchSource> live_batches(const std::string& text, bool holds_out,
                                          const Scenario& scenario, std::uint64_t seed);

/// Returns a source of training batches from a folder with one subfolder of images per class, and
/// shows progress while loading. Throws Error(kUnsupported) if the model does not take images, and
/// propagates the errors of ImageFolder's constructor.
std::unique_ptr<BatchSource> live_images(const std::string& folder, bool holds_out,
                                         const Scenario& scenario, std::uint64_t seed);

}  // namespace stepcast::cli

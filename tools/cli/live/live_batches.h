// Training data of a live run: a text file, images or a synthetic task.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>

#include "kernels/runtime/live/batch_source.h"
#include "sim/scenario/scenario.h"

namespace stepcast::cli {

/// Maximum size of a text file.
inline constexpr std::size_t kMostTextBytes = std::size_t{1} << 30;

/// Returns batches from the file `text`, or from the synthetic task if it is empty. `holds_out`
/// reserves the last tenth for evaluation. Throws Error(kUnsupported) if the vocabulary has fewer
/// than 256 entries.
std::unique_ptr<BatchSource> live_batches(const std::string& text, bool holds_out,
                                          const Scenario& scenario, std::uint64_t seed);

/// Reads a folder with one subfolder of images per class, and reports progress. Throws as
/// ImageFolder does, and Error(kUnsupported) if the model does not take images.
std::unique_ptr<BatchSource> live_images(const std::string& folder, bool holds_out,
                                         const Scenario& scenario, std::uint64_t seed);

}  // namespace stepcast::cli

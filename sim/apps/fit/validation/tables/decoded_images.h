// Estimates the data loader's throughput for benchmarks that read JPEG images. Loader workers on
// the host's CPU cores decode, crop and flip the images ahead of the training step.
#pragma once

#include <cstdint>
#include <string>

namespace stepcast {

/// Returns the images per second that one node decodes for `gpus` of its GPUs, or 0 if the number
/// of CPU cores of that cluster's nodes is not known.
double decoded_images_per_s(const std::string& cluster, std::int64_t gpus);

}  // namespace stepcast

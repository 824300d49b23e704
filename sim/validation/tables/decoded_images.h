// Estimates the data loader of benchmarks whose images come as JPEG. Workers on the host's CPU
// cores decode, crop and flip them ahead of the step.
#pragma once

#include <cstdint>
#include <string>

namespace stepcast {

/// Returns the images per second that one node decodes for `gpus` of its GPUs, or 0 if the number
/// of CPU cores of that cluster's nodes is not known.
double decoded_images_per_s(const std::string& cluster, std::int64_t gpus);

}  // namespace stepcast

// The times of scans, their convolution and sparse attention (KernelFamily::kMixer):
//   t = overhead + work / rate + step_time * steps
// `work` is FLOPs, or bytes for the convolution and the top-k. `steps` is the sequence length of a
// scan, whose chunks follow each other however many heads there are, or the queries for which the
// top-k has to choose. topologies/generations/mixer_kernels.json has the fitted figures of several
// GPUs, and the build embeds it.
#pragma once

#include "sim/cost/cost_model.h"

namespace stepcast {

struct MixerModel {
  Seconds overhead, step_time;
  double rate = 0;             ///< in FLOPs or bytes per second
  std::int64_t head_tile = 1;  ///< Sparse attention pads its heads to a multiple of it.
  Grade grade = Grade::kFitted;
  double relative_sigma = 0;
};

/// Returns the time of `kernel` on the device that `model` is for.
Seconds mixer_time(const Kernel& kernel, const Device& device, const MixerModel& model);

/// Returns the time of a scan or sparse-attention kernel. A GPU without fitted parameters uses
/// those of the most similar GPU, scaled and graded as assumed. Throws Error(kUnsupported) if the
/// stack's implementation does not exist for the GPU.
Cost mixer_cost(const Kernel& kernel, const Device& device, const StackProfile& stack);

/// Returns how many GPU kernels the CPU launches for `kernel`; 1 unless it is a scan.
double scan_launches(const Kernel& kernel, const StackProfile& stack);

}  // namespace stepcast

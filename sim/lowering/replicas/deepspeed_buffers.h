// The memory that DeepSpeed's ZeRO optimizers hold beside weights, gradients and optimizer state.
// No kernel of the program uses it. The sizes are those of DeepSpeed 0.19 (stage_1_and_2.py and
// stage3.py in deepspeed/runtime/zero), and tests/validation/pytorch has captures that check them.
#pragma once

#include <vector>

#include "sim/lowering/stage_buffers.h"

namespace stepcast {

class DeepspeedBuffers {
 public:
  /// Declares the resident buffers, and keeps references to its arguments. It and all methods do
  /// nothing unless the step runs under DeepSpeed.
  DeepspeedBuffers(StageWriter& writer, const Step& step, const StageBuffers& buffers);

  /// These two functions allocate and free DeepSpeed's temporary buffers. Call them before and
  /// after the kernels of each graph in a backward pass through `chunk`.
  void before_backward(const ChunkBuffers& chunk, std::size_t graph);
  void after_backward(const ChunkBuffers& chunk, std::size_t graph);

 private:
  bool offloads() const { return step_.keeps_on_host(Offload::kOptimizer); }
  std::int64_t bucket_bytes() const;
  std::int64_t prefetched_bytes(const ChunkBuffers& chunk) const;
  void test_gradients_for_offload(const GraphInstance& graph);
  void hold(const char* name, std::int64_t bytes, BufferCategory category);
  void free_held();

  StageWriter& writer_;
  const Step& step_;
  const StageBuffers& buffers_;
  bool keeps_bucket_;  ///< The gradient bucket stays allocated for the entire step.
  std::vector<BufferId> held_;
};

/// Allocates and frees the temporaries of DeepSpeed's update on the GPU, at their peak.
void write_deepspeed_update_peak(StageWriter& writer, const Step& step,
                                 const StageBuffers& buffers);

}  // namespace stepcast

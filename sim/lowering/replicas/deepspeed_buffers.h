// Models the memory that DeepSpeed's ZeRO optimizers allocate in addition to weights, gradients and
// optimizer state. These buffers only count toward memory usage; no kernel accesses them. Their
// sizes follow DeepSpeed 0.19 (stage_1_and_2.py and stage3.py in deepspeed/runtime/zero), and are
// checked against recorded runs in tests/validation.
#pragma once

#include <vector>

#include "sim/lowering/stage_buffers.h"

namespace stepcast {

// Replays how DeepSpeed's ZeRO-3 gathers, prefetches and releases single tensors in one microbatch
// (PartitionedParameterCoordinator in deepspeed/runtime/zero). The program gathers whole modules;
// the replay tells how many bytes they send and hold.

/// The gathered weights during one pass of a layer, the embedding or the head.
struct DeepspeedGathers {
  std::int64_t first_bytes = 0;  ///< held when the pass begins, or for the head, during the loss
  std::int64_t most_bytes = 0;
  /// The bytes gathered for the pass, relative to the module's weights. Reuse makes it less than 1,
  /// and recomputation can make it more.
  double sent_share = 0;
};

/// Returns DeepSpeed's `reduce_bucket_size`.
std::int64_t deepspeed_bucket_elements(const Step& step);

class DeepspeedBuffers {
 public:
  /// Declares the buffers that stay allocated for the entire step, and keeps references to its
  /// arguments. The constructor and all methods do nothing unless the simulated framework is
  /// DeepSpeed.
  DeepspeedBuffers(StageWriter& writer, const Step& step, const StageBuffers& buffers);

  /// Allocate and free DeepSpeed's temporary buffers in a pass of the virtual stage `chunk`. Call
  /// before_graph() and after_graph() around the kernels of each layer, the embedding and the head.
  void begin_pass(const ChunkBuffers& chunk, Pass pass);
  void before_graph(std::size_t graph);
  void after_graph(std::size_t graph);
  /// Counts the gradients that `op` of the current graph has just computed. Once it `has_ended`,
  /// DeepSpeed's hooks take them.
  void after_weight_gradients(const Operator& op, bool has_ended);

  double sent_share(std::size_t graph) const {
    return gathers_.empty() ? 1 : gathers_[graph].sent_share;
  }

 private:
  bool offloads() const { return step_.keeps_on_host(Offload::kOptimizer); }
  std::int64_t bucket_elements() const { return deepspeed_bucket_elements(step_); }
  std::int64_t bucket_bytes() const;
  void hold_bucket();
  void hold_reduced_gradients();
  void hold_most_weights();
  void add_to_bucket(std::int64_t elements, std::int64_t width);
  void reduce_bucket();
  void test_gradient_for_offload(std::int64_t elements);
  void hold(std::vector<BufferId>& held, const char* name, std::int64_t bytes,
            BufferCategory category = BufferCategory::kCommunication);
  void release(std::vector<BufferId>& held);

  StageWriter& writer_;
  const Step& step_;
  const StageBuffers& buffers_;
  bool keeps_bucket_;  ///< The gradient bucket stays allocated for the entire step.
  const ChunkBuffers* chunk_ = nullptr;
  Pass pass_{};
  std::size_t graph_ = 0;
  std::vector<DeepspeedGathers> gathers_;  ///< by graph, in stage 3
  /// The live buffers. `waiting_` has the gradients that were not copied into the bucket, and
  /// `tied_` the head's gradient of a tied embedding, which waits for the embedding's.
  std::vector<BufferId> bucket_, reduced_, gathered_, waiting_, tied_;
  std::int64_t elements_in_bucket_ = 0, largest_in_bucket_ = 0;
};

/// Accounts for the peak GPU memory of the temporaries in DeepSpeed's optimizer step, by allocating
/// one buffer of that size and freeing it immediately.
void write_deepspeed_update_peak(StageWriter& writer, const Step& step,
                                 const StageBuffers& buffers);

}  // namespace stepcast

// Offloads weights, gradients or optimizer state to host memory (ReplicaPlan::offload). Emits the
// CPU computation on the offloaded state, and the copies between host and GPU.
#pragma once

#include <functional>
#include <map>
#include <vector>

#include "sim/lowering/optimizer/tensor_update.h"
#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"

namespace stepcast {

class StateOffload {
 public:
  /// Creates the writer of a stage's CPU offloading. Keeps references to its arguments.
  StateOffload(StageWriter& writer, const Step& step, const StageBuffers& buffers);

  /// One contiguous range of `count` gradient elements in this rank's shard. `gradients` holds a
  /// microbatch's reduced gradients on the GPU, and `sum` is the host accumulator to which they are
  /// added.
  struct Reduced {
    View gradients, sum;
    std::int64_t count = 0;
  };
  /// A callback that returns the optimizer kernel that updates the tensor slices `parts`.
  using Optimize = std::function<Compute(const std::vector<UpdatedTensor>& parts)>;
  /// Emits the optimizer step on the CPU. If the gradients are stored on the GPU, first copies them
  /// to the host. If the weights are stored on the GPU, copies the updated weights back afterwards.
  void update(std::vector<UpdatedTensor> parts, const Optimize& optimize);
  /// Computes the norm of the offloaded gradients on the CPU, and copies it to the GPU, where it
  /// enters the global gradient norm. `norm` is the GPU kernel that this computation replaces.
  void norm(Compute norm);

  /// Copies this rank's reduced gradients of a microbatch to the host once `reduced` is signaled,
  /// and accumulates them there. Frees the communication buffers `wires` after the copies.
  void add_gradients(const std::vector<Reduced>& parts, const std::vector<BufferId>& wires,
                     EventId reduced);
  /// Copies this rank's weight shard from the host buffer `parameters` to the device buffer `to`.
  /// Returns the event that signals completion. `share` is ChunkStep::sent_share.
  EventId fetch(BufferId parameters, BufferId to, double share = 1);
  /// down() returns the stream for device-to-host copies, and up() the stream for host-to-device
  /// copies.
  Stream down() const { return down_; }
  Stream up() const { return up_; }

 private:
  /// Emits `kernel` on the CPU, with the time of `task` for `bytes`.
  void work(HostTask task, std::int64_t bytes, Compute kernel);
  /// Returns whether the host buffers of gradients are pageable.
  bool has_pageable_gradients() const;
  /// Returns the task of a blocking copy of gradients.
  HostTask gradient_transfer() const;
  /// Returns the bytes per parameter that DeepSpeed copies once a step, besides the copies that the
  /// program has for each microbatch.
  std::int64_t last_gradient_bytes() const;
  /// Returns the bytes per parameter that the CPU reads and writes in the optimizer step.
  std::int64_t update_traffic() const;

  StageWriter& writer_;
  const Step& step_;
  Stream down_{}, up_{};
  EventId copied_down_ = kNone, copied_up_ = kNone;
  /// Staging buffers for the copies between host and device, sized for all parameters that this
  /// rank updates.
  BufferId gradients_ = kNone, weights_ = kNone;
  std::map<BufferId, BufferId> norms_;  ///< the host buffer for each device norm buffer
};

}  // namespace stepcast

// Weights, their gradients or the optimizer's state in the memory of the host: what the CPU works
// on there, and the copies that bring it what it needs (ReplicaPlan::offload).
#pragma once

#include <functional>
#include <map>
#include <vector>

#include "sim/lowering/optimizer/tensor_update.h"
#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"

namespace stepcast {

class StateOnHost {
 public:
  /// Keeps the references.
  StateOnHost(StageWriter& writer, const Step& step, const StageBuffers& buffers);

  /// This rank's part of a run of a microbatch's gradients, which are to be added to the sum.
  struct Reduced {
    View gradients, sum;
    std::int64_t count = 0;
  };
  /// What the optimizer computes for these parts.
  using Optimize = std::function<Compute(const std::vector<UpdatedTensor>& parts)>;
  /// The optimizer's step on the CPU: gradients come down, new weights go up, where they do not lie
  /// there anyway.
  void update(std::vector<UpdatedTensor> parts, const Optimize& optimize);
  /// The CPU's share of the norm of all gradients, which lie there. `norm` writes the device's.
  void norm(Compute norm);

  /// Copies this rank's sums of a microbatch's gradients down once `reduced`, and adds them to
  /// those of the microbatches before it. Frees `wires` behind the copies.
  void add_gradients(const std::vector<Reduced>& parts, const std::vector<BufferId>& wires,
                     EventId reduced);
  /// Copies a rank's part of some weights to `to`. The returned event says that it is there.
  EventId fetch(BufferId parameters, BufferId to);
  /// Of copies to the host, and from it.
  Stream down() const { return down_; }
  Stream up() const { return up_; }

 private:
  /// So many bytes of its memory that the CPU reads or writes.
  void work(std::int64_t bytes, Compute kernel);

  StageWriter& writer_;
  const Step& step_;
  Stream down_{}, up_{};
  EventId copied_down_ = kNone, copied_up_ = kNone;
  /// Where copies begin or end, as long as all that this rank updates.
  BufferId gradients_ = kNone, weights_ = kNone;
  std::map<BufferId, BufferId> norms_;  ///< by the norm on the device
};

}  // namespace stepcast

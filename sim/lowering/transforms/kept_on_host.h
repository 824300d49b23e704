// What layers keep from their forward to their backward pass goes to the memory of the host in
// between (ReplicaPlan::offload_activations): copied down behind the layer, and up again while the
// layer before its backward pass works.
#pragma once

#include <array>
#include <map>
#include <vector>

#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"
#include "sim/lowering/transforms/state_on_host.h"

namespace stepcast {

class KeptOnHost {
 public:
  /// Keeps the references to `writer` and `host`.
  KeptOnHost(StageWriter& writer, const Step& step, const StageBuffers& buffers,
             const StateOnHost& host);

  /// Behind the forward pass of a graph: its tensors leave.
  void store(const GraphInstance& graph);
  /// Before the backward pass of graph `number` of the chunk: its tensors are there, and those of
  /// the one that comes next are on their way.
  void fetch(const ChunkBuffers& chunk, std::size_t number);

 private:
  /// Smaller tensors are not worth a copy, as in Megatron-LM.
  static constexpr Bytes kLeast{1 << 20};

  std::vector<BufferId> kept_by(const GraphInstance& graph) const;
  void declare_copies(const ChunkBuffers& chunk);
  void begin(const GraphInstance& graph);

  StageWriter& writer_;
  const StateOnHost& host_;
  std::map<BufferId, BufferId> on_host_;  ///< by buffer of the device
  EventId stored_ = kNone;
  std::array<EventId, 2> fetched_{};  ///< by turns: an event means its latest signal
  std::size_t fetches_ = 0;
  bool is_under_way_ = false;  ///< what the next backward pass needs
};

}  // namespace stepcast

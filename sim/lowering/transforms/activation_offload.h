// Offloads saved activations to host memory (ReplicaPlan::offload_activations). They are copied to
// the host after a layer's forward pass, and prefetched during the backward pass that precedes the
// layer's own.
#pragma once

#include <array>
#include <deque>
#include <map>
#include <vector>

#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"
#include "sim/lowering/transforms/state_offload.h"

namespace stepcast {

class ActivationOffload {
 public:
  /// Creates the writer of a stage's activation offloading. Keeps references to `writer` and
  /// `host`.
  ActivationOffload(StageWriter& writer, const Step& step, const StageBuffers& buffers,
                    const StateOffload& host);

  /// Copies the activations that `graph` saves for its backward pass to host memory. Call it after
  /// the graph's forward pass.
  void store(const GraphInstance& graph);
  /// Frees the offloaded tensors that are still on the GPU. Call it at the end of a forward pass.
  void end_forward() { free_all_but(0); }
  /// Waits until the offloaded activations of graph `number` of the virtual stage are back on the
  /// GPU, and starts prefetching those needed next. Call it before that graph's backward pass.
  void fetch(const ChunkBuffers& chunk, std::size_t number);

 private:
  /// The minimum size of an offloaded tensor. As in Megatron-LM, smaller ones are not worth a copy.
  static constexpr Bytes kLeast{1 << 20};
  /// A tensor stays on the GPU while its copy is under way. The frameworks release a layer's
  /// tensors after the next layer, and TRL and torchtune keep this many (`max_fwd_stash_size`).
  static constexpr std::size_t kStash = 5;

  void free_all_but(std::size_t count);
  std::vector<BufferId> kept_by(const GraphInstance& graph) const;
  void declare_copies(const ChunkBuffers& chunk);
  void begin(const GraphInstance& graph);

  StageWriter& writer_;
  const StateOffload& host_;
  EnumSet<Submodule> modules_;
  std::map<BufferId, BufferId> on_host_;  ///< the host copy of each device buffer
  std::deque<BufferId> being_copied_;     ///< tensors that are being offloaded, oldest first
  EventId stored_ = kNone;
  /// Prefetch completion events, used alternately because an event refers to its latest signal.
  std::array<EventId, 2> fetched_{};
  std::size_t fetches_ = 0;
  bool is_under_way_ = false;  ///< the next backward pass's tensors are being fetched
};

}  // namespace stepcast

// One stage of the pipeline: blocks of compute, the messages between them, and the calls in the
// order that the schedule wants.
//
// Between two passes a stage exchanges: it sends what the first made and receives what the second
// needs, both at once as Megatron-LM's send_forward_recv_backward does. The receive is posted
// without waiting for the compute before it, so a message needs only its sender: no cycle of stages
// that all wait for their own sends can arise.
#pragma once

#include <array>
#include <optional>
#include <span>
#include <vector>

#include "sim/lowering/graph_writer.h"
#include "sim/lowering/groups.h"
#include "sim/lowering/pipeline/message_ways.h"
#include "sim/lowering/pipeline/pass_turns.h"
#include "sim/lowering/pipeline/schedules.h"
#include "sim/lowering/replicas/between_sites.h"
#include "sim/lowering/replicas/data_parallel.h"
#include "sim/lowering/replicas/first_gather.h"
#include "sim/lowering/replicas/shared_weights.h"
#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"
#include "sim/lowering/transforms/kept_on_host.h"
#include "sim/lowering/transforms/scaled_weights.h"

namespace stepcast {

class PipelineStage {
 public:
  /// `parts` are all parts of the model. Keeps references to `step` and `graphs`.
  PipelineStage(const Step& step, const ModelGraphs& graphs, const std::vector<Chunk>& parts,
                std::span<const GroupRow> groups, const StagePosition& at);

  Program lower(const std::vector<Action>& actions) &&;

  /// The same in two steps, for several stages that are alike (alike_stages.h): first the blocks,
  /// then the program of each stage. After the last one, nothing is left here.
  void write_blocks();
  Program program(const StagePosition& at, const std::vector<Action>& actions, bool is_last);

 private:
  /// The messages of one chunk and one direction of passing; blocks are kNone where there is no
  /// message.
  struct Messages {
    BlockId receive = kNone, send = kNone, release = kNone;
    EventId received = kNone, sent = kNone;
    Stream received_on{}, sent_on{};
    BufferId part = kNone;            ///< what arrives, when the tensor travels in parts
    std::vector<EventId> sent_after;  ///< beside computed(): what the sent tensor waits for
  };
  struct Passes {
    PassParts usual;
    PassParts last;                       ///< of the last microbatch, where gradient buckets start
    const Action* last_action = nullptr;  ///< that microbatch's
    PassParts first;                      ///< of the first microbatch, where it does more
    const Action* first_action = nullptr;
    Messages messages;
  };
  /// Of a chunk of this stage.
  struct PartAt {
    /// Among the parts; messages over the boundary behind part g have tag g.
    std::uint32_t number = 0;
    /// Null where nothing comes from, or goes to, another stage.
    const MessageWay *input = nullptr, *output = nullptr;
    /// Whether gradients cross the same boundaries: not where nothing before them is trained.
    bool gives_gradient = true, gets_gradient = true;
  };

  Passes& passes(Pass pass, std::uint32_t chunk) {
    return passes_[static_cast<int>(pass)][task_ * at_.chunks + chunk];
  }
  Passes& passes(const Action& action);
  const ChunkBuffers& chunk_buffers(std::uint32_t chunk) const {
    return buffers_.chunks(task_)[chunk];
  }
  void find_parts(const ModelGraphs& graphs, const std::vector<Chunk>& parts);
  void write_chunk(std::uint32_t chunk);
  void write_forward(std::uint32_t chunk, bool first_microbatch);
  void write_backward(std::uint32_t chunk, bool last_microbatch);
  void write_weights(std::uint32_t chunk, bool last_microbatch);
  void write_teacher(std::uint32_t chunk);
  BufferId taught(Pass pass, std::uint32_t chunk, bool arrives) const;
  void write_graphs(Pass pass, const ChunkBuffers& buffers, bool reduces, bool first = false);
  void run_group_again(const ChunkBuffers& buffers, std::size_t last);
  void write_receive(Pass pass, std::uint32_t chunk, BufferId arrives, std::uint32_t tag,
                     const MessageSide& side);
  void write_send(Pass pass, std::uint32_t chunk, BufferId leaves, std::uint32_t tag,
                  const MessageSide& side);
  void write_host_waits();
  std::vector<EventId> arrivals(const Messages& messages) const;
  void gather_arrival(const Messages& messages, BufferId whole);
  Bytes message_size(BufferId whole);
  std::optional<Channel> part_sent() const;

  /// The blocks since that one.
  PassParts parts_since(BlockId first);
  const PassParts& parts_of(const Action& action);
  void call_pass(const Action& action);
  void call_round(std::span<const Action> round);
  /// Sends what `before` made and receives what `after` needs; either may be empty. Passes that
  /// need no message run `meanwhile`.
  void call_exchange(std::span<const Action> before, std::span<const Action> meanwhile,
                     std::span<const Action> after);
  /// The passes from `begin` on that run without an exchange in between.
  std::span<const Action> round_at(std::span<const Action> rest) const;
  static std::span<const Action> weight_passes_at(std::span<const Action> rest);
  void call_host_wait(Stream stream, std::uint32_t microbatch);

  const Step& step_;
  StagePosition at_;
  StageWriter writer_;
  GroupChannels groups_;
  StageBuffers buffers_;
  StateOnHost host_;
  KeptOnHost kept_on_host_;
  DataParallel data_parallel_;
  SharedWeights shared_weights_;
  ScaledWeights scaled_weights_;
  FirstGather first_gather_;
  std::vector<MessageWay> ways_;
  std::vector<PartAt> parts_;    ///< by chunk
  std::uint32_t all_parts_ = 0;  ///< of the model
  const TeacherGraphs* teacher_ = nullptr;
  std::array<std::vector<Passes>, kNumPasses> passes_;  ///< by Pass, by task and chunk
  std::array<BlockId, kMaxStreams> host_waits_{};       ///< by Stream, with p2p_host_wait
  std::vector<EventId> loss_done_;                      ///< what the head's backward pass waits for
  std::uint32_t task_ = 0;                              ///< whose passes are being written
  BlockId gather_ = kNone;
  DataParallel::UpdateBlocks update_;
  BlocksBetweenSites sites_;
};

}  // namespace stepcast

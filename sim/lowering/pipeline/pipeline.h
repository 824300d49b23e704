// Generates the program of one pipeline stage: the op sequences (blocks) of its passes, the sends
// and receives between them, and the order in which the schedule calls these blocks.
//
// Between two passes, a stage sends the output of the first pass and receives the input of the
// second concurrently, as Megatron-LM's send_forward_recv_backward does. The receive is posted
// without waiting for the preceding compute, so a message depends only on its sender, and stages
// cannot deadlock in a cycle of sends.
#pragma once

#include <array>
#include <optional>
#include <span>
#include <vector>

#include "sim/lowering/graph_writer.h"
#include "sim/lowering/groups.h"
#include "sim/lowering/pipeline/pass_turns.h"
#include "sim/lowering/pipeline/pipeline_directions.h"
#include "sim/lowering/replicas/between_sites.h"
#include "sim/lowering/replicas/data_parallel.h"
#include "sim/lowering/replicas/deepspeed_buffers.h"
#include "sim/lowering/replicas/first_gather.h"
#include "sim/lowering/replicas/sharded_weights.h"
#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"
#include "sim/lowering/transforms/activation_offload.h"
#include "sim/lowering/transforms/autocast.h"
#include "sim/lowering/transforms/scaled_weights.h"
#include "sim/plan/schedules/schedules.h"

namespace stepcast {

class PipelineStage {
 public:
  /// Prepares to generate the program of the pipeline stage at the rank coordinates `at`. `parts`
  /// are the virtual stages of the entire model. Keeps references to `step` and `graphs`.
  PipelineStage(const Step& step, const ModelGraphs& graphs, const std::vector<Chunk>& parts,
                std::span<const GroupRow> groups, const StagePosition& at);

  /// Call write_blocks() once to emit the ops, and then program() for each of the pipeline stages
  /// that have these ops (alike_stages.h). Set `is_last` in the final call, which moves the ops out
  /// of this object.
  void write_blocks();
  Program program(const StagePosition& at, const std::vector<Action>& actions, bool is_last);

 private:
  /// The point-to-point transfers of one virtual stage in one direction. A BlockId is kNone if the
  /// stage does not make that transfer.
  struct Messages {
    BlockId receive = kNone, send = kNone, release = kNone;
    EventId received = kNone, sent = kNone;
    Stream received_on{}, sent_on{};
    /// The buffer for this rank's slice of the incoming tensor. It is used only if the tensor is
    /// split across the tensor-parallel ranks for the transfer.
    BufferId part = kNone;
    /// The events that the send waits for in addition to the pass's last kernel.
    std::vector<EventId> sent_after;
  };
  struct Passes {
    PassParts usual;
    /// The version of this pass for the last microbatch, if that microbatch does extra work such as
    /// starting the gradient reduction.
    PassParts last;
    const Action* last_action = nullptr;  ///< the schedule entry of the last microbatch
    /// The version of this pass for the first microbatch, if that microbatch does extra work such
    /// as all-gathering weights.
    PassParts first;
    const Action* first_action = nullptr;
    Messages messages;
  };
  /// The position in the model of one of this rank's virtual stages.
  struct PartAt {
    /// The index among all virtual stages of the model. Messages between virtual stages g and g + 1
    /// have the tag g.
    std::uint32_t number = 0;
    /// The connections over which the input arrives and the output leaves. Each is null if that
    /// tensor is not exchanged with another pipeline stage.
    const PipelineDirection *input = nullptr, *output = nullptr;
    /// `gives_gradient` is whether the virtual stage sends the gradient of its input, and
    /// `gets_gradient` whether it receives the gradient of its output. Each is false if no weights
    /// before that boundary are trainable.
    bool gives_gradient = true, gets_gradient = true;
    /// The memory of a sent output, which PyTorch's PipelineStage holds until the backward pass
    /// ends.
    BufferId held_output = kNone;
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
  /// Emits the ops of a forward or backward pass of virtual stage `chunk`: one version for ordinary
  /// microbatches, and separate versions for the first and last microbatch if those differ.
  void write_versions(Pass pass, std::uint32_t chunk);
  /// Emit the forward, backward or weight-gradient pass of virtual stage `chunk` for one
  /// microbatch, as an op sequence called `name`. `role` specifies whether the microbatch is the
  /// first or the last.
  void write_forward(std::uint32_t chunk, MicrobatchRole role, std::string name);
  void write_backward(std::uint32_t chunk, MicrobatchRole role, std::string name);
  void write_weights(std::uint32_t chunk, MicrobatchRole role, std::string name);
  void write_teacher(std::uint32_t chunk, MicrobatchRole role);
  BufferId taught(Pass pass, std::uint32_t chunk, bool arrives) const;
  void write_graphs(Pass pass, const ChunkBuffers& buffers, MicrobatchRole role);
  void run_group_again(const ChunkBuffers& buffers, std::size_t last);
  void write_receive(Pass pass, std::uint32_t chunk, BufferId arrives, std::uint32_t tag,
                     const MessageSide& side);
  void write_send(Pass pass, std::uint32_t chunk, BufferId leaves, std::uint32_t tag,
                  const MessageSide& side);
  void write_host_waits();
  std::vector<EventId> arrivals(const Messages& messages) const;
  void gather_arrival(const Messages& messages, BufferId whole);
  Bytes message_size(BufferId whole);

  const PassParts& parts_of(const Action& action);
  /// Prepares the weights of the consecutive passes `now`. It gathers the virtual stages that run
  /// next, and releases all others. An empty `now` ends the step.
  void call_gathers(std::span<const Action> now);
  void call_pass(const Action& action);
  void call_round(std::span<const Action> round);
  /// Sends the outputs of the passes `before` and receives the inputs of the passes `after`; either
  /// may be empty. The passes in `meanwhile` need no message and overlap with the transfers.
  void call_exchange(std::span<const Action> before, std::span<const Action> meanwhile,
                     std::span<const Action> after);
  /// Returns the leading passes of `rest` that run back to back, with no send or receive between
  /// them.
  std::span<const Action> round_at(std::span<const Action> rest) const;
  static std::span<const Action> weight_passes_at(std::span<const Action> rest);
  void call_host_wait(Stream stream, std::uint32_t microbatch);

  const Step& step_;
  StagePosition at_;
  StageWriter writer_;
  GroupChannels groups_;
  StageBuffers buffers_;
  StateOffload host_;
  ActivationOffload activation_offload_;
  DeepspeedBuffers deepspeed_;
  DataParallel data_parallel_;
  ShardedWeights sharded_weights_;
  Autocast autocast_;
  ScaledWeights scaled_weights_;
  FirstGather first_gather_;
  std::vector<PipelineDirection> ways_;
  std::vector<PartAt> parts_;    ///< one per local virtual stage
  std::uint32_t all_parts_ = 0;  ///< number of virtual stages in the model
  const TeacherGraphs* teacher_ = nullptr;
  std::optional<ShardedWeights> teacher_weights_;
  /// The op sequences emitted for each forward, backward and weight-gradient pass. They are indexed
  /// by Pass, then by task (of a multi-task model) and by this rank's virtual stage.
  std::array<std::vector<Passes>, kNumPasses> passes_;
  /// For each stream, the op sequence (block) that makes the CPU wait for that stream. It is used
  /// if the framework blocks on pipeline sends and receives (p2p_host_wait).
  std::array<BlockId, kMaxStreams> host_waits_{};
  std::vector<EventId> loss_done_;  ///< events that the head's backward pass waits for
  /// In a multi-task model, the index of the task whose passes are being emitted.
  std::uint32_t task_ = 0;
  BlockId gather_ = kNone;
  struct ChunkWeights {
    ShardedWeights::ChunkBlocks blocks;
    bool is_held = false, is_in_flight = false;
  };
  std::vector<ChunkWeights> chunk_weights_;  ///< empty unless the schedule gathers the weights
  const Action* end_of_actions_ = nullptr;
  DataParallel::UpdateBlocks update_;
  BlocksBetweenSites sites_;
};

/// Returns the prefix of the names of a stage's programs, such as "stage 3 of 8".
std::string stage_name(const StagePosition& at);

}  // namespace stepcast

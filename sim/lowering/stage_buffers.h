// The buffers of one stage: weights with their gradients and optimizer state, what each layer keeps
// for its backward pass, and the tensors between layers.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "sim/lowering/groups.h"
#include "sim/lowering/model_graphs.h"
#include "sim/lowering/stage_writer.h"

namespace stepcast {

/// Resident buffers of a group of weights.
struct WeightBuffers {
  const WeightPlacement* placement = nullptr;
  /// The channel of ParameterGroup::data; null if those ranks exchange nothing.
  const GroupChannel* data = nullptr;
  BufferId parameters = kNone;
  BufferId gradients = kNone;  ///< the sum over microbatches
  /// With an accumulation copy and several replicas: what the kernels write.
  BufferId half_gradients = kNone;
  /// With sharding, `parameters` and `gradients` hold this rank's part of every run. Kernels then
  /// read the weights in `gathered`, as they do under autocast, and write their gradients to
  /// `made`.
  BufferId gathered = kNone, made = kNone;
  /// FSDP2 all-gathers the weights here, and then copies them to `gathered`.
  BufferId staged = kNone;
  /// Copies of those that products read in 8 or 4 bits.
  BufferId scaled = kNone;
  BufferId shard = kNone;  ///< where `parameters` lie on the host: their copy, while it is needed
  /// This rank's part of the copy that neighbours share out (ReplicaPlan::secondary_group).
  BufferId second = kNone;
  /// The first stage has the same tied embedding, and counts it in the norm.
  bool counted_elsewhere = false;
  bool of_layer = false;      ///< not of the embedding or the head
  bool stay_at_site = false;  ///< They are the head of a task that the site has for itself.
  /// Several graphs of a virtual stage may share weights or an FSDP unit. These flags say whether
  /// this graph gathers and frees the weights, is the first to write their gradient in a backward
  /// pass, and reduces it.
  bool gathers = true, begins_gradient = true, reduces = true;

  const ParameterGroup& group() const { return placement->group; }
  std::int64_t count() const { return placement->size; }
  /// Returns this rank's shard of a run that lies whole in `buffer`.
  View shard_in(BufferId buffer, const WeightRun& run) const {
    View view = run_in(buffer, run);
    if (group().data.size > 1) view.own_part = data->channel;
    return view;
  }
  /// All of a run, in a buffer that holds whole ones.
  static View run_in(BufferId buffer, const WeightRun& run) {
    return {.buffer = buffer, .layout = Layout::dense(1, run.count, run.offset)};
  }
  /// This rank's part of a run, in a buffer that holds such parts of `ranks` ranks.
  static View part_in(BufferId buffer, const WeightRun& run, std::int64_t ranks) {
    return {.buffer = buffer, .layout = Layout::dense(1, run.count / ranks, run.offset / ranks)};
  }
};

/// Optimizer state: pieces of `elements`, one behind the other.
struct OptimizerBuffers {
  BufferId moments = kNone;  ///< all first moments, then all second ones, if there are
  BufferId master = kNone;   ///< kNone where the weights are fp32
};

/// Buffers that all instances of a graph use in turn, since they live inside one call.
struct SharedBuffers {
  std::vector<BufferId> tensors;           ///< by TensorId; those that do not outlive their pass
  std::vector<BufferId> gradients;         ///< the same
  std::vector<BufferId> weight_gradients;  ///< by operator: where a kernel adds them
  BufferId tokens = kNone, labels = kNone, loss = kNone;  ///< of the embedding; of the head
};

/// One layer (or embedding, or head) of a stage.
struct GraphInstance {
  const ModelGraphs::Entry* entry = nullptr;
  const SharedBuffers* shared = nullptr;
  std::int64_t layer = -1;                   ///< in the model
  std::vector<BufferId> tensors, gradients;  ///< by TensorId
  /// A layer that runs again writes its output here, where the first output is still needed for
  /// gradients of weights that wait.
  BufferId output_again = kNone;
  std::vector<WeightBuffers> weights = {};  ///< as ModelGraphs::Entry::weights
  /// The head's weights, if FSDP gathers and reduces them with this embedding, as its root unit.
  std::vector<WeightBuffers> head_weights = {};

  /// Returns those of `weights` and `head_weights` that have the flag `duty`.
  std::vector<const WeightBuffers*> weights_that(bool WeightBuffers::*duty) const;
  bool has_backward_kernels() const;
  const OperatorGraph& graph() const { return entry->graph; }
  BufferId output() const { return tensors[graph().output]; }
  BufferId output_gradient() const { return gradients[graph().output]; }
};

/// One model chunk; kNone where it begins with the embedding or ends with the head.
struct ChunkBuffers {
  std::vector<GraphInstance> graphs;
  BufferId input = kNone, output = kNone;
  BufferId input_gradient = kNone, output_gradient = kNone;
};

class StageBuffers {
 public:
  /// Declares the buffers; `chunks` are this stage's. Where one `follows` the other, the parts of
  /// the model follow each other, and the tensors between them are handed over. A teacher reads the
  /// `tokens` and labels of its `student` and, as a reference with its adapters off, the frozen
  /// weights. Keeps the references.
  StageBuffers(StageWriter& writer, const Step& step, const ModelGraphs& graphs,
               const GroupChannels& groups, const std::vector<Chunk>& chunks,
               BufferId tokens = kNone, const StageBuffers* student = nullptr);
  StageBuffers(const StageBuffers&) = delete;

  std::uint32_t tasks() const { return graphs_.tasks(); }
  /// Returns the chunks as microbatches of a task pass through them. All tasks have the same
  /// weights.
  const std::vector<ChunkBuffers>& chunks(std::uint32_t task = 0) const { return chunks_[task]; }
  /// Every group of trained weights once.
  const std::vector<WeightBuffers>& weights() const { return weights_; }
  /// The weights whose last gradient a backward pass makes in this graph. Tied on one stage, the
  /// word embedding gets its own from the embedding itself, which is passed last; a stage that
  /// holds it for the head only is done with it after the head.
  std::vector<WeightBuffers> completed_by(const GraphInstance& instance) const;
  std::int64_t parameters() const;
  /// Those of them that this rank updates.
  std::int64_t updated() const;
  /// Operators with weights of their own or shared ones.
  std::int64_t weight_tensors() const;
  /// Where another stage holds the word embedding, too: the sums of both are added up.
  const WeightBuffers* word_embedding_to_reduce() const;
  const OptimizerBuffers& optimizer() const { return optimizer_; }
  BufferId gradient_norm() const { return gradient_norm_; }
  /// Of experts on ranks of their own: every stage has one where any has such experts.
  BufferId expert_norm() const { return expert_norm_; }
  bool has_experts() const;
  /// False for a stage whose weights are all counted elsewhere: its share of the norm is zero.
  bool counts_gradients() const;
  /// Of the teacher, on the same stage and in as many chunks; null without.
  const StageBuffers* teacher() const { return teacher_.get(); }

 private:
  std::string named(const std::string& name) const {
    if (task_ > 0) return "task" + std::to_string(task_) + "." + name;
    if (!step_.teaches) return name;
    return (step_.reference ? "reference." : "teacher.") + name;
  }
  void declare_teacher(const std::vector<Chunk>& chunks, BufferId tokens);
  void take_over(GraphInstance& instance) const;
  SharedBuffers share(const ModelGraphs::Entry& entry);
  const SharedBuffers& shared_embedding() const { return shared_[graphs_.embedding()]; }
  const SharedBuffers& shared_head() const { return shared_[graphs_.head()]; }
  WeightBuffers declare_weights(const std::string& name, const OperatorGraph& graph,
                                const WeightPlacement& placement);
  void describe_weights(const WeightBuffers& buffers, const std::string& prefix,
                        const OperatorGraph& graph);
  void declare_task(const std::vector<Chunk>& chunks, BufferId tokens);
  BufferId declare_tokens();
  BufferId samples(std::int64_t numbers);
  BufferId declare_scalar(const char* name, AtStart at_start);
  const WeightBuffers& word_embedding_weights();
  void add_chunk(const Chunk& chunk);
  void share_weights(WeightBuffers& weights, std::string name) const;
  void share_word_gradient(ChunkBuffers& chunk) const;
  void join_root_unit(ChunkBuffers& chunk) const;
  void append(ChunkBuffers& chunk, std::size_t kind, std::int64_t layer = -1);
  void give_weights(GraphInstance& instance, const std::string& name, std::size_t position);
  std::optional<WeightBuffers> borrowed(const WeightPlacement& placement,
                                        std::size_t position) const;
  void find_outputs_again(std::vector<ChunkBuffers>& chunks);
  void declare_optimizer();
  void declare_held_by_libraries();
  void declare_stand_in_gradients();
  BufferId declare_gradients(const std::string& name, const WeightPlacement& placement);
  BufferId on_host_from(Offload what, BufferId buffer) const;

  StageWriter& writer_;
  const Step& step_;
  const ModelGraphs& graphs_;
  const GroupChannels& groups_;
  const StageBuffers* student_;
  BufferId gathered_input_ = kNone, gathered_gradient_ = kNone;  ///< keeps_gather_buffers()
  std::vector<SharedBuffers> shared_;                            ///< by kind
  std::vector<std::vector<ChunkBuffers>> chunks_;                ///< by task
  std::uint32_t task_ = 0;                    ///< whose buffers are being declared
  std::map<std::int64_t, BufferId> samples_;  ///< by how many numbers they hold
  std::vector<WeightBuffers> weights_;
  std::optional<WeightBuffers> words_;
  OptimizerBuffers optimizer_;
  BufferId gradient_norm_ = kNone, expert_norm_ = kNone;
  bool is_copy_ = false;  ///< of the chunk whose buffers are being declared
  std::unique_ptr<const StageBuffers> teacher_;
};

}  // namespace stepcast

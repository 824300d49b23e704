// Builds the operator graphs of a model for a given parallelism plan. Pipeline stages later assign
// buffers to the graphs' tensors.
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "sim/lowering/graph_cache.h"
#include "sim/lowering/graph_memory.h"
#include "sim/lowering/pipeline/stage_layout.h"
#include "sim/lowering/step.h"
#include "sim/lowering/weight_placement.h"
#include "sim/model/parts.h"

namespace stepcast {

struct Task;
struct TeacherGraphs;

/// A callback that reorders or otherwise edits the steps (kernels and collectives) of an operator
/// graph. The caller of lower() may supply such callbacks.
using StepEdit = std::function<void(const OperatorGraph&, GraphSteps&)>;

/// Returns the steps of the passes of `graph`, after the techniques that apply and then `edits`,
/// with their allocations.
GraphSteps ordered_steps(const Step& step, const OperatorGraph& graph,
                         const std::vector<StepEdit>& edits, RecomputeGroup group);

/// The operator graphs of a model's embedding, layers and head, each with the ordered steps of its
/// passes. All pipeline stages share them.
class ModelGraphs {
 public:
  /// Builds the model's operator graphs and the order of their kernels and collectives. `edits` are
  /// applied to that order after the built-in optimizations (techniques.h). `chunks` is the split
  /// of the layers into virtual pipeline stages, which is needed if recomputation depends on a
  /// layer's position in its stage. `cache` is optional, and requires that there are no `edits`.
  ModelGraphs(const Step& step, const ModelParts& parts, const std::vector<StepEdit>& edits,
              const std::vector<Chunk>& chunks, GraphCache* cache = nullptr);
  struct Entry {
    OrderedGraph owner;  ///< owns `graph` and `steps`, possibly together with a GraphCache
    const OperatorGraph& graph = *owner.graph;
    const GraphSteps& steps = *owner.steps;
    std::vector<WeightPlacement> weights;  ///< the weights' buffer layout, per parameter group
    RecomputeGroup group;

    bool reads_words() const {
      return !weights.empty() && weights.back().group.home == WeightHome::kWordEmbedding;
    }
    bool outlives(const Slot& slot) const { return steps.outlives[slot_number(graph, slot)]; }
    /// Returns whether the graph has a backward pass.
    bool has_backward() const { return !steps.of(Pass::kBackward).empty(); }
  };

  const std::vector<Entry>& kinds() const { return kinds_; }
  /// Returns the number of tasks that a multi-task model trains, or 1 for an ordinary model.
  std::uint32_t tasks() const { return static_cast<std::uint32_t>(orders_.size()); }
  /// Returns the model's operator graphs (embedding, layers, head) in forward order, as indices
  /// into kinds(), the list of distinct graphs. `task` selects one task of a multi-task model.
  const std::vector<std::uint32_t>& order(std::uint32_t task = 0) const { return orders_[task]; }
  /// These three functions return the index of the embedding's, a layer's and the head's operator
  /// graph in kinds(), the list of distinct graphs.
  std::size_t embedding(std::uint32_t task = 0) const { return order(task).front(); }
  std::size_t layer(std::int64_t number, std::uint32_t task = 0) const {
    return order(task)[static_cast<std::size_t>(number) + 1];
  }
  std::size_t head(std::uint32_t task = 0) const { return order(task).back(); }
  /// Returns the position, in forward order, of the first graph that reads the word embedding, or
  /// the number of graphs if none does.
  std::size_t first_with_words() const;
  /// Returns the graphs of the distillation teacher or of DPO's reference model, or null.
  const TeacherGraphs* teacher() const { return teacher_.get(); }
  /// Returns whether any module before position `part` has trainable weights, so that gradients
  /// must flow back across that boundary. The embedding is position 0, and layer 0 is position 1.
  bool trains_before(std::int64_t part) const { return first_trained_ < part; }

 private:
  ModelGraphs() = default;
  void build(const Step& step, const ModelParts& parts, const std::vector<StepEdit>& edits,
             const std::vector<Chunk>& chunks, GraphCache* cache = nullptr);
  void add_task(const Task& task, Step step, ModelParts parts, const std::vector<StepEdit>& edits,
                const std::vector<Chunk>& chunks);
  void add(const Step& step, OperatorGraph graph, const std::vector<StepEdit>& edits,
           RecomputeGroup group = {});
  void add(const Step& step, OrderedGraph ordered, RecomputeGroup group = {});
  /// Adds an unquantized variant of every graph, and selects it for the first and last layers whose
  /// GEMMs stay in 16 bits during FP8 or FP4 training.
  void add_full_precision(const Step& step, const ModelParts& parts,
                          const std::vector<StepEdit>& edits);
  void leave_out_frozen(const Step& step, const std::vector<StepEdit>& edits);
  void vary_by_layer(const Step& step, const std::vector<StepEdit>& edits,
                     const std::vector<Chunk>& chunks);

  std::vector<Entry> kinds_;
  /// For each task of a multi-task model, the operator graphs (embedding, layers, head) in forward
  /// order, as indices into `kinds_`, the list of distinct graphs.
  std::vector<std::vector<std::uint32_t>> orders_;
  std::shared_ptr<const TeacherGraphs> teacher_;
  std::int64_t first_trained_ = 0;  ///< position of the first graph with trainable weights
};

}  // namespace stepcast

// Appends tensors, weights and operators to an OperatorGraph; knows linear layers, which all kinds
// of layer use.
#pragma once

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "sim/model/cut_graph.h"
#include "sim/model/flow.h"
#include "sim/model/kernel_rules.h"
#include "sim/model/operators.h"
#include "sim/model/parts.h"

namespace stepcast {

struct WordClusters;

/// What a graph of a model made of parts says besides its operators.
struct GraphNotes {
  std::vector<Stretch> stretches;
  bool frozen = false;            ///< of stretches that begin from here on
  ModuleNames modules = {};       ///< of the part that is being added
  std::uint32_t layer_kind = 0;   ///< Operator::layer_kind
  std::int64_t image_tokens = 0;  ///< Composition::image_tokens
  std::int64_t words = 0;         ///< of the embedding that all texts share; 0: there was none
  bool words_inside = false;      ///< the last embedding was not the first part
  std::shared_ptr<const WordClusters> clusters = {};  ///< of those words, or null
  bool has_seq_len = false;                           ///< some text is as long as the training says
  bool has_own_length = false;                        ///< some text has a length of its own
  std::string samples;                                ///< Composition's, as are the next
  Flow sample;
  std::int64_t classes = 0;
  std::optional<std::int64_t> max_seq_len = {};
  std::int64_t tensor_ranks = 0;
  bool has_whole_parts = false;
  std::string timing_only;
  bool compares_replicas = false;
  std::vector<LayerType> layers;
  std::optional<LanguageHead> head;
  bool can_split_context = false;  ///< The last part that was added can.
  Dtype product_dtype{};           ///< of transformer layers; other parts have no scaled GEMMs
};

class GraphBuilder {
 public:
  /// Keeps references to model and shape. `run`: of the layers that the graph is one of.
  GraphBuilder(std::string name, const Model& model, const LocalShape& shape,
               const LayerRun& run = {});

  const Model& model() const { return *model_; }
  const LocalShape& shape() const { return *shape_; }
  const LayerRun& run() const { return run_; }
  /// Returns the form of the current layer's kernel at `site`, or nothing for the fused kernel.
  std::optional<KernelForm> kernel_form(KernelSite site, bool has_frames = false) const;
  void set_run(const LayerRun& run) { run_ = run; }

  /// While it lives, layers are of another model, on other tokens. Keeps the references.
  class Scope {
   public:
    Scope(GraphBuilder& graph, const Model& model, const LocalShape& shape)
        : graph_(graph), model_(graph.model_), shape_(graph.shape_) {
      graph.model_ = &model;
      graph.shape_ = &shape;
    }
    ~Scope() {
      graph_.model_ = model_;
      graph_.shape_ = shape_;
    }
    Scope(const Scope&) = delete;

   private:
    GraphBuilder& graph_;
    const Model* model_;
    const LocalShape* shape_;
  };

  GraphNotes& notes() { return notes_; }
  /// The model may be cut before what comes next (cut_graph.h).
  void begin_stretch(std::string name, bool recomputes = true);

  void set_recomputes() { graph_.recomputes = true; }
  /// Sets Operator::in_prediction of the operators that are added from here on.
  void set_in_prediction(bool inside) { in_prediction_ = inside; }
  /// Sets Weight::of_mtp_layer of the weights that are added from here on.
  void set_in_mtp_layer(bool inside) { in_mtp_layer_ = inside; }
  /// Before the names of all that is added from here on: a graph may have several of a kind.
  void set_prefix(std::string prefix) { prefix_ = std::move(prefix); }
  /// Declares the graph's input (local_tokens, H).
  TensorId begin_with_input();
  /// Gives `tensor` (local_tokens, H) the size of the residual stream, which it begins.
  void begin_residual_stream(TensorId tensor);
  /// Another graph makes it (OperatorGraph::handed_over).
  TensorId take_over(TensorId tensor);
  /// Another graph reads it (OperatorGraph::left).
  void leave(TensorId tensor) { graph_.left.push_back(tensor); }
  TensorId tensor(std::string name, std::int64_t elements, Dtype dtype,
                  std::optional<Dtype> gradient_dtype = {});
  /// In the dtype in which activations are stored.
  TensorId activation(std::string name, std::int64_t elements);
  Bytes size_of(TensorId tensor) const { return graph_.tensors[tensor].size(); }
  Tensor& at(TensorId tensor) { return graph_.tensors[tensor]; }
  void set_for_weight_gradient(TensorId tensor) {
    graph_.tensors[tensor].for_weight_gradient = true;
  }
  TensorId num_tensors() const { return static_cast<TensorId>(graph_.tensors.size()); }
  /// Marks the tensors from `first` on, and the operators that produce them, as having the rows of
  /// the busiest expert-parallel rank.
  void set_expert_shares(TensorId first) {
    for (TensorId t = first; t < num_tensors(); ++t) {
      if (graph_.tensors[t].name.ends_with(".weight_view")) continue;
      graph_.tensors[t].saved_share = shape_->experts.saved_share;
      graph_.tensors[t].peak_share = shape_->experts.peak_share;
    }
    for (auto op = graph_.operators.rbegin(); op->outputs.front() >= first; ++op)
      op->mean_share = shape_->experts.mean_share;
  }
  /// One byte per element.
  TensorId mask(std::string name, std::int64_t elements);
  /// The word embedding and the output matrix are there once, however often they are added.
  WeightId weight(Weight weight);
  /// The one of that name that was added last.
  std::optional<WeightId> find_weight(const std::string& name) const;
  /// A vector that every rank holds whole and sees for its tokens only.
  WeightId local_vector(std::string name, std::int64_t elements, Initial initial);

  void add(Operator op);
  Operator& last_operator() { return graph_.operators.back(); }
  std::size_t num_operators() const { return graph_.operators.size(); }
  /// Gives the role to the operators from `first` on, except those with a role within an MLP.
  void set_roles(std::size_t first, OperatorRole role);
  /// Assigns the operators from `first` on to `submodule`, except those that already have one.
  void set_submodule(std::size_t first, Submodule submodule);

  /// Memory-bound kernel of the activations' dtype over `first` (and `second`) elements.
  KernelCall streaming(KernelKind kind, std::int64_t first, std::int64_t second,
                       std::vector<OperandRef> operands, KernelArguments arguments = {}) const;

  OperandRef held(WeightId id) const;
  OperandRef gradient_of_weight(WeightId id) const;

  struct Linear {
    std::string name;
    /// How tensor-parallel ranks split the matrix (outputs, inputs) [Shoeybi et al. 2019, section
    /// 3].
    SplitAxis split = SplitAxis::kWhole;
    TensorId input = kNoTensor;
    std::int64_t rows = 0;     ///< of the product: tokens it covers
    std::int64_t inputs = 0;   ///< local features read
    std::int64_t outputs = 0;  ///< local features written
    bool bias = false;
    WeightHome home = WeightHome::kGraph;
    std::vector<std::int64_t> sections =
        {};  ///< of outputs that are split, local; default {outputs}
    /// Each section is a product and an output of its own, by these names.
    std::vector<std::string> apart = {};
    /// The one of those that has no bias, where the others have.
    std::size_t unbiased_section = ~std::size_t{0};
    bool ends_branch = false;      ///< writes to the residual stream
    std::string weight_name = {};  ///< default: name + ".weight"
    bool row_maximum = false;      ///< writes it as a second output
    bool of_data = false;          ///< the input has no gradient: it is data in another order
    bool full_precision = false;   ///< in 16 bits, whatever other products run in
    Submodule submodule = Submodule::kNone;
    Projection::Kind projection = Projection::Kind::kNone;
    std::string names = {};  ///< Projection::names
  };
  /// y = x w' + b. Split by outputs (kRows) it takes (local_tokens, inputs) and gives (rows,
  /// outputs); split by inputs (kColumns) it takes (rows, inputs) and gives (local_tokens,
  /// outputs); whole it keeps its rows. The bias of a layer split by inputs is held by every rank,
  /// and added behind the sum over the ranks, by whoever reads the result (take_bias); the others'
  /// is split with the weight.
  TensorId linear(const Linear& layer);
  /// For operators with products of their own: what they read is cast to 8 or 4 bits first, where
  /// the training says so (scaled_products.cpp). They run in product_dtype().
  void scale_products(Operator& op);
  /// Logits stay in 16 bits: products of layers are scaled alone.
  /// Megatron-Core runs the layers of multi-token prediction in FP8, but not in FP4.
  Dtype product_dtype() const {
    return graph_.recomputes || (in_prediction_ && shape_->dtype == Dtype::kFp8)
               ? shape_->dtype
               : shape_->storage();
  }
  /// The bias that is still to be added to `tensor`; nothing if there is none.
  OperandRef take_bias(TensorId tensor);
  /// Those of the linear layer made last: sections apart, and its row maximum.
  const std::vector<TensorId>& last_outputs() const { return graph_.operators.back().outputs; }
  /// The last of them.
  TensorId last_output() const { return graph_.operators.back().outputs.back(); }

  OperatorGraph finish(TensorId output) &&;

 private:
  void add_weights(const Linear& layer, SplitAxis split, Operator& op);
  void add_products(const Linear& layer, SplitAxis split, Operator& op) const;
  /// Outputs [first, first + count) of a layer, and where their biases begin.
  struct Section {
    std::int64_t first = 0, count = 0, first_bias = 0;
    bool bias = false;
  };
  /// The product that makes them, in `result`.
  void add_product(const Linear& layer, SplitAxis split, const Section& section, TensorId result,
                   Operator& op) const;

  const Model* model_;
  const LocalShape* shape_;
  LayerRun run_;
  OperatorGraph graph_;
  GraphNotes notes_;
  std::string prefix_;
  bool in_prediction_ = false, in_mtp_layer_ = false;
  std::map<TensorId, WeightId> biases_to_add_;
};

/// Collectives of tensor-parallel ranks that each have a part of an operator's products. Their sum
/// is the output, or the gradient of the input: `local`. `full` is as in Operator.
std::vector<SlotExchange> exchanges_around(TensorId local, TensorId full, bool sums_output);

/// Returns an in-place all-reduce over the tensor-parallel ranks. An exchange amid a pass runs
/// after the first `kernels` kernels.
SlotExchange all_reduce_in_place(SlotExchange::When when, const Slot& slot,
                                 ReduceOp how = ReduceOp::kSum, std::size_t kernels = 0);

/// Returns `local` as one rank's shard of a weight that `ranks` ranks split along `axis`.
WeightShape weight_shard(WeightShape local, SplitAxis axis, std::int64_t ranks);

/// Returns the call of a kernel that runs in the dtype in which activations are stored.
KernelCall kernel_call(const GraphBuilder& graph, KernelKind kind, const KernelDims& dims,
                       std::vector<OperandRef> operands);

/// Cuts the products of a linear layer on a split sequence, so that its collectives run beside
/// them. `sums_output` as above.
void overlap_products(const LocalShape& shape, bool sums_output, Operator& op);

/// Which positions the rank's tokens have, for kernels that need them.
KernelArguments positions_of(const LocalShape& shape);

/// Operands: a tensor, or its gradient, laid out as said.
inline OperandRef value(TensorId id, const Layout& layout) {
  return {.source = OperandRef::Source::kTensor, .id = id, .layout = layout};
}
inline OperandRef gradient(TensorId id, const Layout& layout) {
  return {.source = OperandRef::Source::kGradient, .id = id, .layout = layout};
}
/// An optional operand that is left out.
inline OperandRef absent() { return {}; }

}  // namespace stepcast

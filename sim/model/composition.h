// A model composed of the "parts" that a model file lists: image, audio and text modules, in one
// chain or in several that join. Each part has a kind (part_kinds/), which appends its operators to
// one graph for the whole model. That graph is split wherever a single tensor crosses
// (cut_graph.h), and parts_of() passes the resulting subgraphs ("pieces") to lowering. A
// transformer consists of the parts embedding, layers and head, whose pieces are known without
// splitting.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "sim/base/json_document.h"
#include "sim/model/flow.h"
#include "sim/model/model.h"
#include "sim/model/parts.h"

namespace stepcast {

class Fields;
class GraphBuilder;

/// A function that appends the operators of a model component (such as a vision encoder) to the
/// graph. It takes the component's inputs and returns its outputs, which are empty if it ends in a
/// loss. Throws Error(kInput) if the inputs are incompatible.
using PartBuild = std::function<std::vector<Flow>(GraphBuilder&, const std::vector<Flow>&)>;

struct Part {
  std::string name;
  std::vector<std::size_t> from = {};  ///< indices of the components whose outputs it reads
  bool frozen = false;
  std::int64_t repeat = 1;  ///< number of consecutive copies, each with separate weights
  PartBuild build = {};
  std::int64_t last_piece = 0;  ///< index of the model's subgraph in which this component ends
  /// Whether context-parallel ranks shard this component's tokens; otherwise each computes all.
  bool splits_context = true;
};

/// One task of multi-task training, which a fraction of the microbatches trains. Tasks share all
/// model components up to the last tensor that all of them read.
struct Task {
  std::string name;
  double share = 1;                     ///< fraction of the microbatches; all shares add up to 1
  std::vector<std::string> parts = {};  ///< names of the model components that the task uses
  /// The task's sequence length, set only if it is shorter than Training::seq_len.
  std::optional<std::int64_t> seq_len = {};
};

struct Composition {
  std::vector<Part> parts;
  std::vector<Task> tasks = {};                ///< the tasks; if empty, every sample has all losses
  std::optional<std::int64_t> task_seed = {};  ///< seeds the random order of microbatches
  /// The original JSON of the model file's "parts" (its components) and "tasks" (for multi-task
  /// training).
  std::optional<JsonValue> written = {}, written_tasks = {};

  /// The plural name of a batch's samples, such as "images". Empty for token sequences, whose
  /// length is Training::seq_len.
  std::string samples = {};
  Flow sample = {};          ///< the shape of one sample
  std::int64_t classes = 0;  ///< number of classes, if samples have a class label
  /// The upper limit of Training::seq_len: the number of rows of the smallest position embedding
  /// that its sequences index.
  std::optional<std::int64_t> max_seq_len = {};
  /// The tensor-parallel size must divide this number.
  std::int64_t tensor_ranks = 1;
  /// Whether some component of the model is replicated on all tensor-parallel ranks instead of
  /// being sharded.
  bool has_whole_parts = false;
  std::int64_t most_elements = 0;  ///< size of the largest tensor, for one sample
  /// The reason why a model component can only be simulated, not executed on real devices; see
  /// Program::timing_only.
  std::string timing_only = {};
  bool compares_replicas = false;  ///< a loss reads the samples of all replicas
  std::vector<LayerType> layers = {};
  std::optional<LanguageHead> head = {};

  /// The model's subgraphs in forward order, run-length encoded so that consecutive identical
  /// subgraphs form one entry. Also, the index of the first occurrence of each distinct subgraph.
  std::vector<ModelParts::Run> runs = {};
  std::vector<std::size_t> first_of_kind = {};
};

/// Parses the components of a model (`parts`, from the model file) and its multi-task settings
/// (from `fields`). Stores them in `model` and fills its summary fields. Errors are added to
/// `problems`.
void read_composition(const JsonValue& parts, Fields& fields, Model& model, Problems& problems);

/// Returns the components of any model. A plain transformer has three that carry only a name:
/// "embedding", "layers" and "head".
const Composition& composition_of(const Model& model);

/// Returns the name of the model component that an operator belongs to.
inline std::string part_of(const Operator& op) { return op.name.substr(0, op.name.find('.')); }

/// Splits the operator graph of a model that is composed of components (such as a vision encoder
/// and a decoder) into the subgraphs that can be assigned to pipeline stages. Returns them in
/// forward order.
std::vector<OperatorGraph> pieces_of(const Model& model, const LocalShape& shape);
/// Returns the subgraphs of a model that is composed of components, as the graph builders from
/// which per-rank programs are generated. parts_of() calls it for such models.
ModelParts parts_of_composition(const Model& model);

/// Returns whether a batch is counted in samples instead of tokens.
inline bool counts_samples(const Model& model) { return !composition_of(model).samples.empty(); }
/// Returns the unit of a batch, such as "tokens" or "images".
inline std::string counted_in(const Model& model) {
  return counts_samples(model) ? composition_of(model).samples : "tokens";
}

}  // namespace stepcast

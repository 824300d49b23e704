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

/// Appends a part after its inputs and returns its outputs, which are empty if it ends in a loss.
/// Throws Error(kInput) if the inputs are incompatible.
using PartBuild = std::function<std::vector<Flow>(GraphBuilder&, const std::vector<Flow>&)>;

struct Part {
  std::string name;
  std::vector<std::size_t> from = {};  ///< indices of the earlier parts that it reads
  bool frozen = false;
  std::int64_t repeat = 1;  ///< number of consecutive copies, each with separate weights
  PartBuild build = {};
  std::int64_t last_piece = 0;  ///< the model's piece in which this part ends
  bool splits_context = true;  ///< Context-parallel ranks shard its tokens; else each computes all.
};

/// A task that a share of the microbatches trains. Tasks share all parts up to the last tensor that
/// all of them read.
struct Task {
  std::string name;
  double share = 1;                     ///< fraction of the microbatches; all shares add up to 1
  std::vector<std::string> parts = {};  ///< the parts that the task uses
  /// Set if its sequences are shorter than the training's.
  std::optional<std::int64_t> seq_len = {};
};

struct Composition {
  std::vector<Part> parts;
  std::vector<Task> tasks = {};                ///< empty: every sample has all losses
  std::optional<std::int64_t> task_seed = {};  ///< seeds the random order of microbatches
  std::optional<JsonValue> written = {}, written_tasks = {};  ///< as in the model file

  /// The unit of a batch, in the plural: "images". Empty for token sequences, whose length the
  /// training sets.
  std::string samples = {};
  Flow sample = {};          ///< the shape of one sample
  std::int64_t classes = 0;  ///< number of classes, if samples have a class label
  /// The rows of the smallest position table that texts of the training's seq_len index.
  std::optional<std::int64_t> max_seq_len = {};
  /// The tensor-parallel size must divide this number.
  std::int64_t tensor_ranks = 1;
  bool has_whole_parts = false;    ///< some part is replicated on all tensor-parallel ranks
  std::int64_t most_elements = 0;  ///< size of the largest tensor, for one sample
  std::string timing_only = {};    ///< why a part cannot run live; see Program::timing_only
  bool compares_replicas = false;  ///< a loss reads the samples of all replicas
  std::vector<LayerType> layers = {};
  std::optional<LanguageHead> head = {};

  /// The pieces of the graph in forward order, and the index of the first piece of each kind.
  std::vector<ModelParts::Run> runs = {};
  std::vector<std::size_t> first_of_kind = {};
};

/// Reads "parts", and the tasks in the model's `fields`, into the composition and the summary
/// fields of `model`. Errors are added to `problems`.
void read_composition(const JsonValue& parts, Fields& fields, Model& model, Problems& problems);

/// Returns the parts of any model. Those of a transformer have names only.
const Composition& composition_of(const Model& model);

/// Returns the name of the part that an operator belongs to.
inline std::string part_of(const Operator& op) { return op.name.substr(0, op.name.find('.')); }

/// Returns every piece of the model.
std::vector<OperatorGraph> pieces_of(const Model& model, const LocalShape& shape);
/// Implements parts_of() for a model with a composition.
ModelParts parts_of_composition(const Model& model);

/// Returns whether a batch is counted in samples instead of tokens.
inline bool counts_samples(const Model& model) { return !composition_of(model).samples.empty(); }
/// Returns the unit of a batch, such as "tokens" or "images".
inline std::string counted_in(const Model& model) {
  return counts_samples(model) ? composition_of(model).samples : "tokens";
}

}  // namespace stepcast

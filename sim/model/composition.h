// A model that is made of parts, as "parts" of a model file lists them: images, sound and text, in
// one chain or in several that meet. Each part is of a kind (part_kinds/), which appends its
// operators to one graph for the whole model; that graph is cut wherever a single tensor passes
// (cut_graph.h), and the pieces are what parts_of() gives to lowering. A transformer is the three
// parts embedding, layers and head, whose pieces are known without cutting.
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

/// Appends a part behind what it reads, and returns what others may read of it; nothing where it
/// ends in a loss. Throws Error(kInput) for what doesn't fit together.
using PartBuild = std::function<std::vector<Flow>(GraphBuilder&, const std::vector<Flow>&)>;

struct Part {
  std::string name;
  std::vector<std::size_t> from = {};  ///< parts before it
  bool frozen = false;
  std::int64_t repeat = 1;  ///< so many in a row, each with weights of its own
  PartBuild build = {};
  std::int64_t last_piece = 0;  ///< of the model, in which this part ends
  bool splits_context = true;  ///< Context-parallel ranks shard its tokens; else each computes all.
};

/// What some microbatches are for. Tasks share all parts but those behind the last tensor that they
/// all read.
struct Task {
  std::string name;
  double share = 1;                          ///< of the microbatches; all shares add up to 1
  std::vector<std::string> parts = {};       ///< that it needs
  std::optional<std::int64_t> seq_len = {};  ///< where its texts are shorter than the training's
};

struct Composition {
  std::vector<Part> parts;
  std::vector<Task> tasks = {};                ///< empty: every sample has all losses
  std::optional<std::int64_t> task_seed = {};  ///< draws the order of microbatches
  std::optional<JsonValue> written = {}, written_tasks = {};  ///< as in the model file

  /// What a batch is counted in, several of it: "images". Empty: sequences of tokens, whose length
  /// the training says.
  std::string samples = {};
  Flow sample = {};          ///< one of them
  std::int64_t classes = 0;  ///< of which a sample has one, where it has
  /// The rows of the smallest position table that texts of the training's seq_len index.
  std::optional<std::int64_t> max_seq_len = {};
  /// Ranks that can share out the model divide this.
  std::int64_t tensor_ranks = 1;
  bool has_whole_parts = false;    ///< each of these ranks computes all of some part
  std::int64_t most_elements = 0;  ///< of the largest tensor, for one sample
  std::string timing_only = {};    ///< as Program's, of what a part needs
  bool compares_replicas = false;  ///< a loss reads the samples of all replicas
  std::vector<LayerType> layers = {};
  std::optional<LanguageHead> head = {};

  /// Pieces of the graph in the order of the forward pass; and of each kind, the first one's
  /// number.
  std::vector<ModelParts::Run> runs = {};
  std::vector<std::size_t> first_of_kind = {};
};

/// Reads "parts", and the tasks of the model's `fields`, into `model`: its composition, and what
/// others ask a model for. Every mistake goes to `problems`.
void read_composition(const JsonValue& parts, Fields& fields, Model& model, Problems& problems);

/// Returns the parts of any model. Those of a transformer have names only.
const Composition& composition_of(const Model& model);

/// Returns the name of the part that has an operator.
inline std::string part_of(const Operator& op) { return op.name.substr(0, op.name.find('.')); }

/// The pieces of the whole model, one by one.
std::vector<OperatorGraph> pieces_of(const Model& model, const LocalShape& shape);
/// What parts_of() returns for a model with a composition.
ModelParts parts_of_composition(const Model& model);

/// Whether a batch is counted in samples that have no tokens.
inline bool counts_samples(const Model& model) { return !composition_of(model).samples.empty(); }
/// What batches are counted in: "tokens" or "images".
inline std::string counted_in(const Model& model) {
  return counts_samples(model) ? composition_of(model).samples : "tokens";
}

}  // namespace stepcast

// A model composed of the "parts" that a model file lists: image, audio and text modules, in one
// chain or in several that join. Each part has a kind (part_kinds/), which appends its operators to
// one graph for the whole model. That graph is split wherever a single tensor crosses
// (cut_graph.h), and parts_of() passes the resulting subgraphs ("pieces") to lowering. A
// transformer consists of the parts embedding, layers and head, whose pieces are known without
// splitting. Other modules ask composition_of() and parts.h about any model.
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
  /// The number of images per sequence, which this component processes as separate samples; 0 if
  /// the component processes whole sequences.
  std::int64_t images = 0;
  ModuleNames modules = {};
  PartBuild build = {};
  /// The index of the subgraph in which this component ends; a negative one counts from the end.
  std::int64_t last_piece = 0;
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

  /// The plural name of a batch's samples, such as "images". Empty if a sample has a text of
  /// Training::seq_len tokens.
  std::string samples = {};
  Flow sample = {};          ///< the shape of a sample's image or audio clip, if it has one
  std::int64_t classes = 0;  ///< number of classes, if samples have a class label
  /// The upper limit of Training::seq_len: the number of rows of the smallest position embedding
  /// that its sequences index.
  std::optional<std::int64_t> max_seq_len = {};
  /// The tensor-parallel size must divide this number. If it is 0, only the sizes of the
  /// transformer layers restrict the tensor-parallel size.
  std::int64_t tensor_ranks = 0;
  /// Whether some component of the model is replicated on all tensor-parallel ranks instead of
  /// being sharded.
  bool has_whole_parts = false;
  std::int64_t max_elements = 0;  ///< size of the largest tensor, for one sample
  /// The reason why a model component can only be simulated, not executed on real devices; see
  /// Program::timing_only.
  std::string timing_only = {};
  /// Whether a loss reads the samples of all data-parallel replicas, as CLIP's does.
  bool compares_replicas = false;
  std::vector<LayerType> layers = {};
  std::optional<LanguageHead> head = {};
  /// The number of tokens per sequence whose embeddings come from a vision tower instead of the
  /// embedding table.
  std::int64_t image_tokens = 0;
  /// The original transformer (with its Model::vision) if with_images() built this model from one;
  /// otherwise null.
  std::shared_ptr<const Model> text_model = {};

  /// The model's subgraphs in forward order, run-length encoded so that consecutive identical
  /// subgraphs form one entry. Also, the index of the first occurrence of each distinct subgraph.
  std::vector<ModelParts::Run> runs = {};
  std::vector<std::size_t> first_of_kind = {};
};

/// Parses the components of a model (`parts`, from the model file) and its multi-task settings
/// (from `fields`). Stores them in `model` and fills its summary fields. Errors are added to
/// `problems`.
void read_composition(const JsonValue& parts, Fields& fields, Model& model, Problems& problems);

/// Writes the members "tasks" and "task_seed", if the model has them.
void write_tasks(JsonWriter& json, const Composition& composition);

/// Returns the components of any model. A plain transformer has three that carry only a name:
/// "embedding", "layers" and "head".
const Composition& composition_of(const Model& model);

/// Returns the index of the subgraph in which `part` of the model ends.
std::int64_t last_piece_of(const Model& model, const Part& part);

/// Returns whether the whole model is one chain from a token embedding through self-attention
/// layers to a language-model head.
bool is_text_decoder(const Model& model);

/// Returns whether the model is a text decoder whose sequences include the tokens of images.
inline bool embeds_images(const Model& model) { return composition_of(model).image_tokens > 0; }

/// Returns whether the model is a text decoder, with or without a vision tower before it.
inline bool ends_in_text_decoder(const Model& model) {
  return is_text_decoder(model) || embeds_images(model);
}

/// Returns a copy of `model` whose text length is Training::seq_len, instead of the fixed length
/// that its embedding components specify. Errors are added to `problems`.
Model with_text_of_training(const Model& model, Problems& problems);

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

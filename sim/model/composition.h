// A model composed of the components that a model file lists under "parts": image, audio and text
// modules that form one chain, or several chains that merge.
//
// The builder for each kind of component (part_kinds/) appends operators to a single graph for the
// whole model. That graph is split where only one tensor connects the two sides (cut_graph.h).
// parts_of() supplies the resulting subgraphs, called "pieces", for generating the per-rank
// programs.
//
// A plain transformer has the components "embedding", "layers" and "head", and its subgraphs are
// known without splitting. composition_of() and the functions in parts.h work for both kinds of
// model.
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
  /// The index of the subgraph that contains this component's last operator. A negative index
  /// counts from the end, so -1 is the last subgraph.
  std::int64_t last_piece = 0;
  /// Whether this component's tokens are sharded across context-parallel ranks. If false, every
  /// such rank processes all tokens.
  bool splits_context = true;
};

/// One task of multi-task training. Each task is trained on a fraction of the microbatches. All
/// tasks share a trunk, which consists of the model components up to the last tensor that every
/// task reads.
struct Task {
  std::string name;
  double share = 1;                     ///< fraction of the microbatches; all shares add up to 1
  std::vector<std::string> parts = {};  ///< names of the model components that the task uses
  /// The task's sequence length, set only if it is shorter than Training::seq_len.
  std::optional<std::int64_t> seq_len = {};
};

struct Composition {
  std::vector<Part> parts;
  /// The tasks of multi-task training. If empty, all losses are computed for every sample.
  std::vector<Task> tasks = {};
  /// The seed for the random order of the tasks' microbatches.
  std::optional<std::int64_t> task_seed = {};
  /// The original JSON of the model file's "parts" (its components) and "tasks" (for multi-task
  /// training).
  std::optional<JsonValue> written = {}, written_tasks = {};

  /// The plural noun for the samples in a batch, such as "images". Empty if each sample contains a
  /// text of Training::seq_len tokens, in which case batches are counted in tokens.
  std::string samples = {};
  Flow sample = {};          ///< the shape of a sample's image or audio clip, if it has one
  std::int64_t classes = 0;  ///< number of classes, if samples have a class label
  /// The largest allowed Training::seq_len, which is the number of rows in the smallest position
  /// embedding table that the text uses.
  std::optional<std::int64_t> max_seq_len = {};
  /// The tensor-parallel size must divide this number. If it is 0, only the sizes of the
  /// transformer layers restrict the tensor-parallel size.
  std::int64_t tensor_ranks = 0;
  /// Whether some component of the model is replicated on all tensor-parallel ranks instead of
  /// being sharded.
  bool has_whole_parts = false;
  std::int64_t max_elements = 0;  ///< number of elements in the largest tensor, for one sample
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
  /// If with_images() built this model from a transformer that has a vision tower (Model::vision),
  /// points to that original transformer. Otherwise null.
  std::shared_ptr<const Model> text_model = {};

  /// `runs` lists the model's subgraphs in forward order, run-length encoded so that consecutive
  /// identical subgraphs form one entry. `first_of_kind` holds, for each distinct subgraph, the
  /// index of its first occurrence.
  std::vector<ModelParts::Run> runs = {};
  std::vector<std::size_t> first_of_kind = {};
};

/// Parses the components of a model (`parts`, from the model file) and its multi-task settings
/// (from `fields`). Stores them in `model` and fills its summary fields. Errors are added to
/// `problems`.
void read_composition(const JsonValue& parts, Fields& fields, Model& model, Problems& problems);

/// Writes the members "tasks" and "task_seed", if the model has them.
void write_tasks(JsonWriter& json, const Composition& composition);

/// Returns the components of any model. For a plain transformer, returns three placeholders without
/// build functions, named "embedding", "layers" and "head".
const Composition& composition_of(const Model& model);

/// Returns the index of the last subgraph that contains operators of the model component `part`.
/// The subgraphs are those into which pieces_of() splits the model.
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

/// Returns a copy of `model` that takes its text length from Training::seq_len. The fixed lengths
/// ("tokens") that its embedding components specify are removed. Errors are added to `problems`.
Model with_text_of_training(const Model& model, Problems& problems);

/// Returns the name of the model component that an operator belongs to.
inline std::string part_of(const Operator& op) { return op.name.substr(0, op.name.find('.')); }

/// Splits the operator graph of a model that is composed of components (such as a vision encoder
/// and a decoder) into the subgraphs that can be assigned to pipeline stages. Returns them in
/// forward order.
std::vector<OperatorGraph> pieces_of(const Model& model, const LocalShape& shape);
/// Implements parts_of() for a model that is composed of components. Returns a builder function for
/// each distinct subgraph, and the order in which the subgraphs run.
ModelParts parts_of_composition(const Model& model);

/// Returns whether a batch is counted in samples instead of tokens.
inline bool counts_samples(const Model& model) { return !composition_of(model).samples.empty(); }
/// Returns the unit of a batch, such as "tokens" or "images".
inline std::string counted_in(const Model& model) {
  return counts_samples(model) ? composition_of(model).samples : "tokens";
}

}  // namespace stepcast

#include "sim/model/composition.h"

#include <algorithm>
#include <list>
#include <map>
#include <memory>
#include <numeric>
#include <set>
#include <utility>

#include "sim/base/copy_json.h"
#include "sim/base/json_writer.h"
#include "sim/model/cut_graph.h"
#include "sim/model/model_fields.h"
#include "sim/model/part_kinds/part_kinds.h"
#include "sim/model/tasks.h"

namespace stepcast {
namespace {

/// Facts recorded while one model component was appended to the graph.
struct BuiltPart {
  bool can_split_context = false;
  std::size_t layers_end = 0;  ///< the size of GraphNotes::layers after this component was added
  /// Whether this component comes after the vision tower. True for the embedding that receives the
  /// image tokens, and for all later components.
  bool follows_tower = false;
};

/// Returns the local batch shape of the model component `part`. An image component treats each
/// image as a separate sample, and does not use sequence parallelism.
LocalShape shape_of_part(const Part& part, LocalShape shape) {
  shape.dtype = shape.storage();
  if (!part.splits_context) {
    shape.cp = shape.head_ranks = 1;
    shape.cp_index = 0;
  }
  if (part.images == 0) return shape;
  shape.batch *= part.images;
  shape.document = 0;
  shape.sequence_parallel = shape.pipelines_outputs = shape.rings_inputs = false;
  return shape;
}

/// Returns `flow`, an output tensor of the model component `source`, reshaped as an input of the
/// component `reader`. If `source` processes each image separately and `reader` processes whole
/// sequences, the tokens of all images of a sequence are concatenated.
Flow flow_read_by(const Part& reader, const Part& source, Flow flow) {
  if (reader.images == source.images) return flow;
  if (reader.images > 0 || flow.form != Flow::Form::kTokens)
    throw Error(ErrorKind::kInput, reader.name + " has images = " + std::to_string(reader.images) +
                                       ", but its input " + source.name + " has " +
                                       std::to_string(source.images) + "; use the same number");
  flow.width *= source.images;
  return flow;
}

/// Appends the operators of all model components. Throws an Error that names the component whose
/// inputs are incompatible.
std::vector<BuiltPart> add_parts(const std::vector<Part>& parts, GraphBuilder& graph) {
  std::vector<BuiltPart> built;
  std::vector<std::vector<Flow>> given;
  graph.notes().product_dtype = graph.shape().dtype;
  for (const Part& part : parts) {
    std::vector<Flow> flows;
    for (const std::size_t from : part.from)
      for (const Flow& flow : given[from]) flows.push_back(flow_read_by(part, parts[from], flow));
    const LocalShape shape = shape_of_part(part, graph.shape());
    const GraphBuilder::Scope scope(graph, graph.model(), shape);
    const bool had_whole_parts = graph.notes().has_whole_parts;
    graph.notes().frozen = part.frozen;
    graph.notes().modules = part.modules;
    graph.notes().can_split_context = false;
    graph.set_prefix(part.name + ".");
    graph.begin_stretch(part.name, false);
    try {
      for (std::int64_t i = 0; i < part.repeat; ++i) flows = part.build(graph, flows);
      if (std::ranges::any_of(flows, &Flow::is_data))
        throw Error(ErrorKind::kInput, "has no layers; give it one");
    } catch (const Error& error) {
      throw Error(error.kind(), part.name + ": " + error.what());
    }
    given.push_back(std::move(flows));
    GraphNotes& notes = graph.notes();
    if (part.images > 0) notes.has_whole_parts = had_whole_parts;
    built.push_back({notes.can_split_context, notes.layers.size(), notes.image_tokens > 0});
  }
  for (std::size_t i = 0; i < parts.size(); ++i) {
    const bool is_read = std::ranges::any_of(parts, [&](const Part& part) {
      return std::ranges::find(part.from, i) != part.from.end();
    });
    if (!given[i].empty() && !is_read)
      throw Error(ErrorKind::kInput, parts[i].name +
                                         " is unused: it is neither a loss nor the input of "
                                         "another entry of model.parts; name it in a \"from\"");
  }
  if (graph.notes().has_own_length && graph.notes().samples.empty())
    throw Error(ErrorKind::kInput,
                "an embedding has \"tokens\", which applies only to text beside an image or audio "
                "input part; remove it to use the training's seq_len");
  return built;
}

std::vector<OperatorGraph> build_pieces(const Composition& composition, const LocalShape& shape) {
  // Each component brings the settings of its layers, so the enclosing model contributes none.
  const Model enclosing;
  GraphBuilder graph("parts", enclosing, shape);
  add_parts(composition.parts, graph);
  const std::vector<Stretch> stretches = std::move(graph.notes().stretches);
  return cut_graph(std::move(graph).finish(kNoTensor), stretches);
}

/// Returns the subgraphs that Composition::first_of_kind lists. The result is valid until this
/// thread's next call.
///
/// Building one subgraph requires building the entire model, and a plan search asks for the same
/// few shapes thousands of times. Each thread therefore keeps its most recent results.
const std::vector<OperatorGraph>& distinct_pieces(
    const std::shared_ptr<const Composition>& composition, const LocalShape& shape) {
  struct Built {
    std::weak_ptr<const Composition> composition;
    LocalShape shape;
    std::vector<OperatorGraph> pieces;
  };
  constexpr std::size_t kMaxKept = 32;
  thread_local std::list<Built> recent;  // the most recent first
  const auto known = std::ranges::find_if(recent, [&](const Built& built) {
    return built.shape == shape && built.composition.lock() == composition;
  });
  if (known != recent.end()) {
    recent.splice(recent.begin(), recent, known);
    return known->pieces;
  }
  std::erase_if(recent, [](const Built& built) { return built.composition.expired(); });
  if (recent.size() == kMaxKept) recent.pop_back();
  std::vector<OperatorGraph> all = build_pieces(*composition, shape), distinct;
  for (const std::size_t first : composition->first_of_kind)
    distinct.push_back(std::move(all[first]));
  return recent.emplace_front(Built{composition, shape, std::move(distinct)}).pieces;
}

bool has_loss(const OperatorGraph& graph) {
  const auto is_loss = [](const OperandRef& ref) {
    return ref.source == OperandRef::Source::kLoss;
  };
  for (const Operator& op : graph.operators)
    for (const auto* const calls : {&op.forward, &op.backward})
      for (const KernelCall& call : *calls)
        if (std::ranges::any_of(call.operands, is_loss)) return true;
  return false;
}

class CompositionReader {
 public:
  CompositionReader(Model& model, Problems& problems) : model_(model), problems_(problems) {}

  void read(const JsonValue& parts, Fields& fields) {
    const std::size_t before = problems_.all().size();
    constexpr std::size_t kMaxParts = 1'000;
    if (const std::size_t count = parts.keys().size(); count > kMaxParts)
      return problems_.add(parts.problem("has " + std::to_string(count) + " parts, and at most " +
                                         std::to_string(kMaxParts) +
                                         " are supported; use \"repeat\" for identical ones"));
    composition_.written = parts;
    for (const std::string& name : parts.keys()) read_part(name, *parts.member(name));
    if (composition_.parts.empty())
      problems_.add(parts.problem("must be an object of parts {\"name\": {\"kind\", ...}, ...}"));
    if (const auto tasks = fields.child("tasks")) read_tasks(*tasks);
    if (fields.child("task_seed"))
      composition_.task_seed =
          fields.integer("task_seed", {.min = 0, .max = std::int64_t{1} << 53});
    if (composition_.task_seed && composition_.tasks.empty())
      fields.reject("task_seed", "seeds the task order, but the model has no tasks; remove it");
    if (problems_.all().size() > before) return;
    try {
      settle();
    } catch (const Error& error) {
      problems_.add(parts.problem(std::string(": ") + error.what()));
    }
  }

 private:
  void read_part(const std::string& name, const JsonValue& value) {
    Fields fields(value, problems_);
    std::vector<std::string_view> kinds;
    for (const PartKind& kind : part_kinds()) kinds.push_back(kind.name);
    const PartKind& kind = part_kinds()[fields.choice("kind", kinds)];
    Part part{.name = name};
    if (name.empty() || name.find('.') != std::string::npos)
      problems_.add(value.problem("must have a name without a dot: operators are named after it"));
    read_sources(fields, part);
    part.frozen = fields.boolean("frozen", false);
    part.repeat = fields.integer("repeat", {.min = 1, .max = 10'000}, 1);
    if (part.repeat > 1 && part.from.empty())
      fields.reject("repeat", "= " + std::to_string(part.repeat) +
                                  " is not allowed for an entry of model.parts that reads the "
                                  "training data; remove repeat, or repeat a later entry");
    part.images = fields.integer("images", {.min = 0, .max = 100'000}, 0);
    if (const auto list = fields.child("modules"))
      part.modules =
          std::make_shared<const std::vector<std::string>>(read_model_modules(*list, problems_));
    part.build = kind.read(fields, problems_);
    fields.finish();
    names_.push_back(name);
    composition_.parts.push_back(std::move(part));
  }

  /// Reads the "from" field: the name, or list of names, of the earlier components that feed
  /// `part`.
  void read_sources(Fields& fields, Part& part) {
    const auto from = fields.child("from");
    if (!from) return;
    for (const JsonValue& value :
         from->is_array() ? from->elements() : std::vector<JsonValue>{*from}) {
      const auto found = std::ranges::find(names_, value.as_string().value_or(""));
      if (found == names_.end()) {
        std::string known;
        for (const std::string& name : names_) known += (known.empty() ? ": " : ", ") + name;
        problems_.add(value.problem("must name an earlier entry of model.parts" + known));
        continue;
      }
      part.from.push_back(static_cast<std::size_t>(found - names_.begin()));
    }
  }

  void read_tasks(const JsonValue& tasks) {
    composition_.written_tasks = tasks;
    double sum = 0;
    for (const JsonValue& value : tasks.elements()) {
      Fields fields(value, problems_);
      Task task{.name = fields.text("name"),
                .share = fields.number("share", {.min = 0, .max = 1, .exclude_min = true})};
      const auto loss = std::ranges::find(names_, fields.text("loss"));
      if (loss == names_.end())
        fields.reject("loss", "must name an entry of model.parts that ends in a loss");
      else
        add_needed(static_cast<std::size_t>(loss - names_.begin()), task);
      if (fields.child("seq_len"))
        task.seq_len = fields.integer("seq_len", {.min = 1, .max = 1'000'000'000});
      fields.finish();
      sum += task.share;
      composition_.tasks.push_back(std::move(task));
    }
    if (composition_.tasks.empty())
      problems_.add(tasks.problem("must be a list of {\"name\", \"loss\", \"share\"}"));
    else if (sum < 0.999 || sum > 1.001)
      problems_.add(tasks.problem(": their shares must add up to 1"));
  }
  void add_needed(std::size_t part, Task& task) const {
    if (std::ranges::count(task.parts, names_[part]) > 0) return;
    task.parts.push_back(names_[part]);
    for (const std::size_t from : composition_.parts[part].from) add_needed(from, task);
  }

  /// Validates a multi-task model, given its consecutive subgraphs `pieces`. All tasks must share
  /// one trunk and may differ only in their heads, which are in the last subgraph.
  void check_tasks(const std::vector<OperatorGraph>& pieces) const {
    for (const Task& task : composition_.tasks) {
      if (task.seq_len && !composition_.samples.empty())
        throw Error(ErrorKind::kInput, "task " + task.name +
                                           " has a seq_len, which does not apply to " +
                                           composition_.samples + "; leave it out");
      for (std::size_t i = 0; i + 1 < pieces.size(); ++i)
        if (head_of_task(task, pieces[i]).operators.size() != pieces[i].operators.size())
          throw Error(ErrorKind::kInput,
                      "task " + task.name +
                          " does not use all layers that the other tasks share; tasks must share "
                          "one trunk and may differ only in the heads that follow it");
      if (!has_loss(head_of_task(task, pieces.back())))
        throw Error(ErrorKind::kInput, "the \"loss\" of task " + task.name +
                                           " names an entry of model.parts that computes no loss");
    }
  }

  /// Builds the model's graph once, for a single sample, to validate the model and to store the
  /// properties derived from the graph, such as the largest tensor size and the maximum sequence
  /// length.
  void settle() {
    const LocalShape shape{.batch = 1, .seq_len = 1};
    GraphBuilder builder("parts", model_, shape);
    const std::vector<BuiltPart> built = add_parts(composition_.parts, builder);
    GraphNotes notes = std::move(builder.notes());
    const OperatorGraph whole = std::move(builder).finish(kNoTensor);
    const std::vector<OperatorGraph> pieces = cut_graph(whole, notes.stretches);
    if (!notes.has_seq_len) composition_.samples = notes.samples;
    check_tasks(pieces);
    if (!has_loss(whole))
      throw Error(ErrorKind::kInput, "the last entry of model.parts must end in a loss");
    if (pieces.size() < 3)
      throw Error(ErrorKind::kInput,
                  "the model needs at least one layer between its first layer and its loss");
    for (const Tensor& tensor : whole.tensors)
      composition_.max_elements = std::max(composition_.max_elements, tensor.elements);
    composition_.sample = notes.sample;
    composition_.classes = notes.classes;
    composition_.max_seq_len = notes.max_seq_len;
    composition_.timing_only = std::move(notes.timing_only);
    composition_.compares_replicas = notes.compares_replicas;
    if (notes.has_seq_len && notes.classes > 0 && forks())
      composition_.timing_only =
          "synthetic text has labels for only one loss at a time; give the model tasks";
    if (notes.has_seq_len && !notes.samples.empty())
      composition_.timing_only = "there is no data that pairs text with " + notes.samples;
    if (notes.has_seq_len) separate_fixed_tokens(notes, whole);
    composition_.layers = std::move(notes.layers);
    for (const LayerType& layer : composition_.layers)
      for (const Problem& warning : layer.model.warnings)
        if (std::ranges::count(model_.warnings, warning.path, &Problem::path) == 0)
          model_.warnings.push_back(warning);
    if (composition_.tasks.empty() && losses() == 1) composition_.head = notes.head;
    composition_.image_tokens = notes.image_tokens;
    settle_context(built);
    check_images();
    settle_experts();
    settle_tensor_ranks(pieces, notes);
    find_last_pieces(pieces);
    sort_by_kind(pieces);
    settle_words(pieces, notes.words);
    model_.num_layers = std::ssize(pieces) - 2;
    model_.num_heads = composition_.tensor_ranks;
    model_.composition = std::make_shared<const Composition>(std::move(composition_));
    if (ends_in_text_decoder(model_)) model_.hidden_size = head_of(model_)->width;
  }

  /// Expresses each token count in `notes` as a * seq_len + b, where b counts tokens that do not
  /// depend on the text, such as an image's. `notes` must come from building the graph with seq_len
  /// = 1. This function builds the graph again with seq_len = 2, and solves for a and b. Throws
  /// Error(kInput) if the weights then differ from those of `whole`, the first graph.
  void separate_fixed_tokens(GraphNotes& notes, const OperatorGraph& whole) const {
    const LocalShape shape{.batch = 1, .seq_len = 2};
    GraphBuilder longer("parts", model_, shape);
    add_parts(composition_.parts, longer);
    const auto separate = [](TokenCount& one, const TokenCount& two) {
      one = {.texts = two.texts - one.texts, .fixed = 2 * one.texts - two.texts};
    };
    for (std::size_t i = 0; i < notes.layers.size(); ++i)
      separate(notes.layers[i].tokens, longer.notes().layers[i].tokens);
    if (notes.head) separate(notes.head->tokens, longer.notes().head->tokens);
    const OperatorGraph second = std::move(longer).finish(kNoTensor);
    if (second.parameters(WeightHome::kGraph) != whole.parameters(WeightHome::kGraph))
      throw Error(ErrorKind::kInput,
                  "weights whose size depends on training.seq_len are not supported; remove "
                  "flatten from the parts that read text");
  }

  /// Returns the number of losses, which are the components whose output no other component reads.
  std::size_t losses() const {
    std::set<std::size_t> read;
    for (const Part& part : composition_.parts) read.insert(part.from.begin(), part.from.end());
    return composition_.parts.size() - read.size();
  }

  /// Sets Part::splits_context for the model components whose tokens context parallelism can shard.
  /// They are found by walking back from the model's only loss, from each component to its input.
  /// The walk ends at an embedding, or at a transformer that concatenates several inputs and keeps
  /// only this rank's shard of the result.
  void settle_context(const std::vector<BuiltPart>& built) {
    std::vector<Part>& parts = composition_.parts;
    std::set<std::size_t> chain;
    bool possible = composition_.tasks.empty() && !forks() && losses() == 1;
    for (std::size_t at = parts.size() - 1; possible; at = parts[at].from.front()) {
      possible = built[at].can_split_context;
      chain.insert(at);
      if (parts[at].from.size() != 1) break;
      if (built[at].follows_tower && !built[parts[at].from.front()].follows_tower) break;
    }
    for (std::size_t i = 0, layer = 0; i < parts.size(); ++i) {
      parts[i].splits_context = possible && chain.contains(i);
      for (; layer < built[i].layers_end; ++layer)
        composition_.layers[layer].splits_context = parts[i].splits_context;
    }
  }

  /// Checks the structure of a vision-language model: the components that process images must feed
  /// the token embedding, and only a text decoder may follow that embedding.
  void check_images() const {
    const std::vector<Part>& parts = composition_.parts;
    const bool embeds = composition_.image_tokens > 0;
    if (!embeds && std::ranges::none_of(parts, &Part::images)) return;
    const auto fits = [](const Part& part) { return (part.images > 0) != part.splits_context; };
    if (!embeds || !composition_.head || !composition_.samples.empty() ||
        !std::ranges::all_of(parts, fits))
      throw Error(ErrorKind::kInput,
                  "parts with \"images\" must lead into an embedding without \"tokens\" that "
                  "names the last of them in \"from\", and only self-attention layers and an "
                  "lm_head may follow it");
  }

  /// Copies the components' MoE settings to the model. Throws Error(kInput) if they differ between
  /// components, because a plan specifies only one expert-parallel layout and one distribution of
  /// tokens over experts.
  void settle_experts() {
    for (const LayerType& layer : composition_.layers) {
      const Experts& experts = layer.model.experts;
      if (!experts.are_used()) continue;
      if (model_.experts.are_used() && model_.experts != experts)
        throw Error(ErrorKind::kInput,
                    "entries of model.parts have different MoE settings; use the same settings in "
                    "all entries with experts");
      model_.experts = experts;
    }
  }

  /// Returns whether the graph of one microbatch forks, so that two components read the same
  /// output.
  bool forks() const {
    const auto forks_among = [&](const std::vector<std::string>& passed) {
      std::vector<int> readers(names_.size());
      for (const Part& part : composition_.parts)
        if (std::ranges::find(passed, part.name) != passed.end())
          for (const std::size_t from : part.from) ++readers[from];
      return std::ranges::max(readers) > 1;
    };
    if (composition_.tasks.empty()) return forks_among(names_);
    return std::ranges::any_of(composition_.tasks, forks_among, &Task::parts);
  }

  /// Sets Composition::tensor_ranks, a number that the tensor-parallel (TP) size must divide. The
  /// number is chosen to divide the output size of every subgraph, because pipeline messages may be
  /// split among the TP ranks.
  ///
  /// If two components read the same output, the number is 1, which rules out TP. A replicated
  /// gradient of that output would otherwise be wrongly all-reduced together with partial
  /// gradients.
  void settle_tensor_ranks(const std::vector<OperatorGraph>& pieces, const GraphNotes& notes) {
    composition_.has_whole_parts = notes.has_whole_parts;
    composition_.tensor_ranks = 1;
    if (notes.tensor_ranks == 0 || forks()) return;
    composition_.tensor_ranks = notes.tensor_ranks;
    for (const OperatorGraph& piece : pieces)
      if (piece.output != kNoTensor)
        composition_.tensor_ranks =
            std::gcd(composition_.tensor_ranks, piece.tensors[piece.output].elements);
  }

  void find_last_pieces(const std::vector<OperatorGraph>& pieces) {
    std::map<std::string, std::int64_t> last;
    for (std::size_t i = 0; i < pieces.size(); ++i)
      for (const Operator& op : pieces[i].operators)
        last[part_of(op)] = static_cast<std::int64_t>(i);
    for (Part& part : composition_.parts) part.last_piece = last[part.name];
  }

  /// Sets the model's vocabulary size and whether its embeddings are tied. `pieces` are the model's
  /// consecutive subgraphs. The embedding weights must be used in a single subgraph, or in the
  /// first and the last, because gradients cannot be summed between any other subgraphs. Throws
  /// Error(kInput) otherwise.
  void settle_words(const std::vector<OperatorGraph>& pieces, std::int64_t words) {
    const auto has_words = [](const OperatorGraph& piece) {
      return piece.parameters(WeightHome::kWordEmbedding) > 0;
    };
    const auto count = std::ranges::count_if(pieces, has_words);
    // In a vision-language model, the token embedding comes after the vision tower. Count it as
    // part of the first subgraph, so that it may be tied to the output head. Such a tie cannot span
    // pipeline stages, however.
    const bool first = has_words(pieces.front()) || composition_.image_tokens > 0;
    const bool last = has_words(pieces.back());
    if (count > 2 || (count == 2 && !(first && last)))
      throw Error(
          ErrorKind::kInput,
          "embedding weights can be tied only between the start and the end of the model; put the "
          "embedding first, or set tied_embeddings of the lm_head to false");
    model_.tied_embeddings = first && last;
    model_.vocab_size = words;
  }

  void sort_by_kind(const std::vector<OperatorGraph>& pieces) {
    for (std::size_t i = 0; i < pieces.size(); ++i) {
      const auto kind = static_cast<std::uint32_t>(
          std::ranges::find_if(
              composition_.first_of_kind,
              [&](std::size_t first) { return are_alike(pieces[first], pieces[i]); }) -
          composition_.first_of_kind.begin());
      if (kind == composition_.first_of_kind.size()) composition_.first_of_kind.push_back(i);
      if (composition_.runs.empty() || composition_.runs.back().kind != kind)
        composition_.runs.push_back({.kind = kind, .count = 0});
      ++composition_.runs.back().count;
    }
  }

  Model& model_;
  Problems& problems_;
  Composition composition_;
  std::vector<std::string> names_;
};

}  // namespace

void read_composition(const JsonValue& parts, Fields& fields, Model& model, Problems& problems) {
  CompositionReader(model, problems).read(parts, fields);
}

void write_tasks(JsonWriter& json, const Composition& composition) {
  if (composition.written_tasks) {
    json.key("tasks");
    copy_json(json, *composition.written_tasks);
  }
  if (composition.task_seed) json.member("task_seed", *composition.task_seed);
}

std::vector<OperatorGraph> pieces_of(const Model& model, const LocalShape& shape) {
  return build_pieces(*model.composition, shape);
}

ModelParts parts_of_composition(const Model& model) {
  ModelParts parts{.kinds = {}, .runs = model.composition->runs};
  for (std::size_t kind = 0; kind < model.composition->first_of_kind.size(); ++kind)
    parts.kinds.emplace_back([&model, kind](const LocalShape& shape) {
      return distinct_pieces(model.composition, shape)[kind];
    });
  return parts;
}

const Composition& composition_of(const Model& model) {
  static const Composition kTransformer{.parts = {{.name = "embedding"},
                                                  {.name = "layers", .from = {0}, .last_piece = -2},
                                                  {.name = "head", .from = {1}, .last_piece = -1}}};
  return model.composition ? *model.composition : kTransformer;
}

std::int64_t last_piece_of(const Model& model, const Part& part) {
  return part.last_piece < 0 ? model.num_layers + 2 + part.last_piece : part.last_piece;
}

bool is_text_decoder(const Model& model) {
  return std::ranges::all_of(composition_of(model).parts, &Part::splits_context) && head_of(model);
}

Model with_text_of_training(const Model& model, Problems& problems) {
  if (!counts_samples(model)) return model;
  const Composition& composition = *model.composition;
  JsonWriter json;
  json.begin_object();
  json.member("name", model.name);
  json.key("parts");
  json.begin_object();
  for (const std::string& name : composition.written->keys()) {
    const JsonValue part = *composition.written->member(name);
    json.key(name);
    json.begin_object();
    for (const std::string& key : part.keys()) {
      if (key == "tokens") continue;
      json.key(key);
      copy_json(json, *part.member(key));
    }
    json.end_object();
  }
  json.end_object();
  write_tasks(json, composition);
  json.end_object();
  const std::string file = composition.written->problem("").file + " (with training.seq_len)";
  return read_model(parse_json(json.text(), file).root(), problems);
}

}  // namespace stepcast

// The "transformer" component: attention and MLP layers on tokens of any modality. It is an
// encoder, a decoder, or a decoder with cross-attention.
#include <algorithm>
#include <array>

#include "sim/model/layers/layers.h"
#include "sim/model/layers/sequences.h"
#include "sim/model/model_fields.h"
#include "sim/model/part_kinds/text.h"

namespace stepcast {
namespace {

/// Returns whether the model uses a feature, such as MLA or a sliding window, that stepcast
/// implements only for self-attention with a packed QKV projection.
bool has_special_attention(const Model& model) {
  const auto is_special = [](const LayerRun& run) {
    return run.window > 0 || run.chunk > 0 || is_recurrent(run.mixer);
  };
  return model.latent_attention.is_used() || model.qk_norm != QkNorm::kNone ||
         model.attention_sinks || model.attention_output_gate ||
         std::ranges::any_of(model.layer_runs, is_special);
}

/// Rejects the options of keys that only attention with a packed QKV projection has.
void check_keys_of_form(Fields& fields, const Model& model, const LayerForm& form) {
  const auto shares_keys = [](const auto& layer) { return layer.num_kv_heads != layer.num_heads; };
  if (form.relative && (form.unbiased_keys || shares_keys(model) ||
                        std::ranges::any_of(model.layer_runs, shares_keys)))
    fields.reject_as_unsupported("position_embedding",
                                 "= \"relative\" is not supported with grouped-query attention or "
                                 "unbiased keys; remove num_kv_heads and key_bias");
  if (!form.has_packed_projection() &&
      std::ranges::any_of(model.layer_runs, &LayerRun::keys_as_values))
    fields.reject_as_unsupported(form.relative ? "position_embedding" : "key_bias",
                                 "is not supported with keys_as_values; remove one of them");
}

/// Selects this context-parallel rank's tokens from `all`. To balance causal attention, rank i
/// holds two chunks of every sequence: the i-th from the start and the i-th from the end. The other
/// tokens get a zero gradient, so that summing over the context-parallel ranks gives the correct
/// gradients for the preceding model components.
TensorId keep_own_tokens(GraphBuilder& graph, TensorId all) {
  const LocalShape& shape = graph.shape();
  const std::int64_t width = graph.model().hidden_size, piece = shape.piece() * width;
  std::vector<Piece> pieces;
  std::int64_t first = 0;
  for (const std::int64_t token : shape.first_tokens()) {
    const Layout from =
        Layout::columns_of(shape.batch, shape.seq_len * width, token * width, piece);
    pieces.push_back({.from = all, .at = from, .to = Layout::dense(shape.batch, piece, first)});
    first += shape.batch * piece;
  }
  return add_selection(graph, "own_tokens", shape.batch * shape.seq_len * width, pieces);
}

/// Appends the model's layers and its final norm.
TensorId add_layers(GraphBuilder& graph, TensorId stream, const LayerForm& form) {
  const Model& model = graph.model();
  std::vector<LayerType> types = layer_types(model);
  const std::vector<std::uint32_t> order = parts_of(model).in_order();
  if (graph.shape().fp32_residual) graph.begin_residual_stream(stream);
  for (std::size_t i = 1; i + 1 < order.size(); ++i) {
    const LayerType& type = types[order[i] - 1];
    const GraphBuilder::Scope scope(graph, type.model, graph.shape());
    graph.set_run(type.kind);
    graph.notes().layer_kind = order[i];
    graph.begin_stretch("layer");
    stream = add_layer(graph, stream, form);
  }
  graph.set_run({});
  graph.notes().layer_kind = 0;
  for (LayerType& type : types) {
    type.tokens = {.texts = graph.shape().seq_len};
    type.attends_to_encoder = form.asks.tensor != kNoTensor;
    // Only a packed self-attention projection can replicate its KV heads. A plan's other limits are
    // checked for each layer type, as in a plain transformer.
    const bool replicates_keys = form.has_packed_projection() && !type.attends_to_encoder;
    share_out(graph, form.relative     ? 1
                     : replicates_keys ? type.model.num_heads
                                       : type.model.num_kv_heads);
    if (type.kind.mlp && !type.model.experts.are_used())
      share_out(graph, type.model.ffn_hidden_size);
    type.frozen = graph.notes().frozen;
    type.scales_products = form.has_packed_projection();
    graph.notes().layers.push_back(std::move(type));
  }
  if (!model.final_norm) return stream;
  graph.begin_stretch("final_norm", false);
  return add_norm(graph, "final_norm", stream);
}

/// Reads the layers' position encoding ("none", "rotary" or "relative") and updates `model`.
/// Returns the relative-position settings for "relative", and nullopt otherwise.
std::optional<RelativePositions> read_positions(Fields& fields, Model& model) {
  constexpr std::array<std::string_view, 3> kPositions = {"none", "rotary", "relative"};
  const std::size_t choice = fields.choice("position_embedding", kPositions, 0);
  const std::int64_t memory = fields.integer("memory", {.min = 0, .max = 100'000'000}, 0);
  model.position_embedding = choice == 1 ? PositionEmbedding::kRotary : PositionEmbedding::kNone;
  if (choice == 2) return RelativePositions{.memory = memory};
  if (memory > 0)
    fields.reject("memory",
                  "= " + std::to_string(memory) +
                      " requires relative positions; set position_embedding to \"relative\"");
  return {};
}

}  // namespace

FieldTable<Model> transformer_part_fields() {
  static const std::vector<FieldRow<Model>> kRows = [] {
    constexpr std::string_view kKeys[] = {
        "num_layers", "hidden_size", "num_heads", "num_kv_heads", "head_dim",    "ffn_hidden_size",
        "activation", "gated_mlp",   "norm",      "norm_bias",    "linear_bias", "qkv_bias",
        "causal",     "final_norm",  "layers",    "blocks"};
    std::vector<FieldRow<Model>> rows;
    for (const FieldRow<Model>& row : model_fields())
      if (std::ranges::count(kKeys, row.spec.key) > 0 ||
          (!row.spec.topic.empty() && row.spec.key != "mtp_num_layers"))
        rows.push_back(row);
    return rows;
  }();
  return kRows;
}

Norm read_norm(Fields& fields) {
  constexpr std::array<std::string_view, 2> kNorms = {"layer_norm", "rms_norm"};
  return static_cast<Norm>(fields.choice("norm", kNorms, 0));
}

Flow join_tokens(GraphBuilder& graph, const std::vector<Flow>& inputs, std::int64_t hidden_size) {
  Flow all{.form = Flow::Form::kTokens, .features = hidden_size, .width = 0};
  for (const Flow& input : inputs) {
    if (input.form != Flow::Form::kTokens || input.is_data())
      throw Error(ErrorKind::kInput,
                  "needs token embeddings as input; add an earlier entry to model.parts that "
                  "produces them (embedding, audio, patches)");
    if (input.features != hidden_size)
      throw Error(ErrorKind::kInput, "has hidden_size = " + std::to_string(hidden_size) +
                                         ", but its input has width " +
                                         std::to_string(input.features) +
                                         " per token; change hidden_size, or insert an entry of "
                                         "kind \"dense\" before it in model.parts");
    if (std::ranges::count(inputs, input.tensor, &Flow::tensor) > 1)
      throw Error(ErrorKind::kInput, "joins an input with itself; name it only once in \"from\"");
    all.width += input.positions();
  }
  if (inputs.empty())
    throw Error(ErrorKind::kInput,
                "needs an input; name an earlier entry of model.parts in \"from\"");
  if (inputs.size() == 1) return inputs.front();
  keep_whole(graph);
  const auto rows = [&](std::int64_t first, std::int64_t count, std::int64_t of) {
    return Layout{.offset = first * hidden_size,
                  .rows = count,
                  .columns = hidden_size,
                  .row_stride = hidden_size,
                  .outer = {.count = graph.shape().batch, .stride = of * hidden_size}};
  };
  std::vector<Piece> pieces;
  std::int64_t first = 0;
  for (const Flow& input : inputs) {
    const std::int64_t count = input.positions();
    pieces.push_back({.from = input.tensor,
                      .at = rows(0, count, count),
                      .to = rows(first, count, all.positions())});
    first += count;
  }
  all.tensor = add_pieces(graph, "joined", graph.shape().batch * all.elements(), pieces);
  return all;
}

PartBuild read_transformer(Fields& fields, Problems& problems) {
  Model model;
  model.final_norm = false;
  const std::size_t before = problems.all().size();
  std::optional<RelativePositions> relative = read_positions(fields, model);
  read_model_fields(transformer_part_fields(), fields, problems, model);
  if (problems.all().size() == before) check_layer_fields(fields, model);
  if (relative) relative->both_directions = !model.causal;
  const bool fp32_residual = fields.boolean("fp32_residual", true);
  const bool asks = fields.boolean("cross_attention", false);
  const bool key_bias = fields.boolean("key_bias", true);
  if (!key_bias && model.position_embedding == PositionEmbedding::kRotary)
    fields.reject("key_bias",
                  "= false is for models without rotary positions; set qkv_bias to "
                  "false, or leave position_embedding out");
  const LayerForm own_form{.unbiased_keys = model.qkv_bias && !key_bias, .relative = relative};
  check_keys_of_form(fields, model, own_form);
  if (has_special_attention(model) && (asks || !own_form.has_packed_projection()))
    fields.reject(asks       ? "cross_attention"
                  : relative ? "position_embedding"
                             : "key_bias",
                  "is not supported with latent attention, QK norms, sinks, windows or chunks, nor "
                  "with gated attention or recurrent mixers; "
                  "remove one of them");
  return [=](GraphBuilder& graph, std::vector<Flow> inputs) {
    LayerForm form = own_form;
    if (asks) {
      if (inputs.size() < 2)
        throw Error(ErrorKind::kInput,
                    "has cross_attention, so \"from\" must end with the entry of model.parts that "
                    "it attends to: "
                    "[\"words\", \"encoder\"]");
      const Flow& asked = inputs.back();
      form.asks = {.tensor = join_tokens(graph, {asked}, asked.features).tensor,
                   .tokens = asked.positions(),
                   .width = asked.features};
      inputs.pop_back();
    }
    Flow flow = join_tokens(graph, inputs, model.hidden_size);
    if (relative)
      graph.notes().timing_only =
          "relative-position attention is only simulated; use another position_embedding";
    LocalShape shape = graph.shape();
    shape.seq_len = flow.positions();
    shape.fp32_residual &= fp32_residual;
    if (form.has_packed_projection()) shape.dtype = graph.notes().product_dtype;
    graph.notes().can_split_context = form.has_packed_projection() && !asks;
    const GraphBuilder::Scope scope(graph, model, shape);
    if (shape.cp > 1 && inputs.size() > 1) flow.tensor = keep_own_tokens(graph, flow.tensor);
    flow.tensor = add_layers(graph, flow.tensor, form);
    return std::vector{flow};
  };
}

}  // namespace stepcast

// Layers of attention and MLP on tokens of any origin: an encoder, a decoder, or a decoder that
// asks an encoder.
#include <array>
#include <memory>

#include "sim/model/layers/layers.h"
#include "sim/model/layers/sequences.h"
#include "sim/model/part_kinds/text.h"

namespace stepcast {
namespace {

constexpr IntegerRange kLayersOfPart = {.min = 1, .max = 100'000};
constexpr IntegerRange kHeadsOfPart = {.min = 1, .max = 100'000};
constexpr IntegerRange kWidthOfPart = {.min = 1, .max = 10'000'000};

void read_sizes(Fields& fields, Model& model) {
  model.num_layers = fields.integer("num_layers", kLayersOfPart);
  model.hidden_size = fields.integer("hidden_size", kWidthOfPart);
  model.num_heads = fields.integer("num_heads", kHeadsOfPart);
  model.num_kv_heads = fields.integer("num_kv_heads", kHeadsOfPart, model.num_heads);
  model.head_dim = fields.integer("head_dim", kWidthOfPart, model.hidden_size / model.num_heads);
  model.ffn_hidden_size = fields.integer("ffn_hidden_size", kWidthOfPart, 4 * model.hidden_size);
  if (!fields.has("head_dim") && model.hidden_size % model.num_heads != 0)
    fields.reject("num_heads", "= " + std::to_string(model.num_heads) +
                                   " must divide hidden_size = " +
                                   std::to_string(model.hidden_size) + "; or give head_dim");
  if (model.num_heads % model.num_kv_heads != 0)
    fields.reject("num_kv_heads",
                  "= " + std::to_string(model.num_kv_heads) +
                      " must divide num_heads = " + std::to_string(model.num_heads));
}

void read_layers(Fields& fields, Model& model) {
  constexpr std::array<std::string_view, 3> kActivations = {"gelu", "relu", "swiglu"};
  model.activation = static_cast<Activation>(fields.choice("activation", kActivations, 0));
  model.gated_mlp = model.activation == Activation::kSwiglu;
  model.norm = read_norm(fields);
  model.norm_bias = model.norm == Norm::kLayerNorm;
  model.linear_bias = fields.boolean("linear_bias", true);
  model.qkv_bias = fields.boolean("qkv_bias", model.linear_bias);
  model.causal = fields.boolean("causal", true);
  model.final_norm = fields.boolean("final_norm", false);
  model.position_embedding = PositionEmbedding::kNone;
}

/// What layers know of positions: nothing, turned queries and keys, or distances.
std::optional<RelativePositions> read_positions(Fields& fields, Model& model) {
  constexpr std::array<std::string_view, 3> kPositions = {"none", "rotary", "relative"};
  const std::size_t choice = fields.choice("position_embedding", kPositions, 0);
  const std::int64_t memory = fields.integer("memory", {.min = 0, .max = 100'000'000}, 0);
  if (choice == 1) model.position_embedding = PositionEmbedding::kRotary;
  if (choice == 2) return RelativePositions{.memory = memory, .both_directions = !model.causal};
  if (memory > 0)
    fields.reject("memory", "= " + std::to_string(memory) +
                                " needs to know how far tokens are apart; set position_embedding "
                                "to \"relative\"");
  return {};
}

}  // namespace

Norm read_norm(Fields& fields) {
  constexpr std::array<std::string_view, 2> kNorms = {"layer_norm", "rms_norm"};
  return static_cast<Norm>(fields.choice("norm", kNorms, 0));
}

Flow join_tokens(GraphBuilder& graph, const std::vector<Flow>& inputs, std::int64_t hidden_size) {
  Flow all{.form = Flow::Form::kTokens, .features = hidden_size, .width = 0};
  for (const Flow& input : inputs) {
    if (input.form != Flow::Form::kTokens || input.is_data())
      throw Error(ErrorKind::kInput,
                  "reads tokens; put a part before it that makes them (embedding, audio, patches)");
    if (input.features != hidden_size)
      throw Error(ErrorKind::kInput, "has hidden_size = " + std::to_string(hidden_size) +
                                         ", but tokens of width " + std::to_string(input.features) +
                                         " come; change it, or put a part \"dense\" between");
    all.width += input.positions();
  }
  if (inputs.empty())
    throw Error(ErrorKind::kInput, "needs something to read; name a part in \"from\"");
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

PartBuild read_transformer(Fields& fields, Problems&) {
  Model model;
  read_sizes(fields, model);
  read_layers(fields, model);
  const std::optional<RelativePositions> relative = read_positions(fields, model);
  const bool asks = fields.boolean("cross_attention", false);
  const bool key_bias = fields.boolean("key_bias", true);
  if (!key_bias && model.position_embedding == PositionEmbedding::kRotary)
    fields.reject("key_bias",
                  "= false is for models without rotary positions; set qkv_bias to "
                  "false, or leave position_embedding out");
  return [=](GraphBuilder& graph, std::vector<Flow> inputs) {
    LayerForm form{.unbiased_keys = model.qkv_bias && !key_bias, .relative = relative};
    if (asks) {
      if (inputs.size() < 2)
        throw Error(ErrorKind::kInput,
                    "has cross_attention, and \"from\" must end in the part that it asks: "
                    "[\"words\", \"encoder\"]");
      const Flow& asked = inputs.back();
      form.asks = {.tensor = join_tokens(graph, {asked}, asked.features).tensor,
                   .tokens = asked.positions(),
                   .width = asked.features};
      inputs.pop_back();
    }
    Flow flow = join_tokens(graph, inputs, model.hidden_size);
    share_out(graph, relative ? 1 : std::gcd(model.num_kv_heads, model.ffn_hidden_size));
    if (relative)
      graph.notes().timing_only =
          "attention by distances is timed only; use another position_embedding";
    LocalShape shape = graph.shape();
    shape.seq_len = flow.positions();
    const GraphBuilder::Scope scope(graph, model, shape);
    for (std::int64_t i = 0; i < model.num_layers; ++i) {
      graph.begin_stretch("layer");
      flow.tensor = add_layer_of_form(graph, flow.tensor, form);
    }
    if (model.final_norm) {
      graph.begin_stretch("final_norm", false);
      flow.tensor = add_norm(graph, "final_norm", flow.tensor);
    }
    return std::vector{flow};
  };
}

}  // namespace stepcast

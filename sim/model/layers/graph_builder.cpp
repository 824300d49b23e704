#include "sim/model/layers/graph_builder.h"

#include <algorithm>
#include <cmath>
#include <string_view>
#include <utility>

#include "sim/base/error.h"

namespace stepcast {
namespace {

constexpr std::string_view kWordEmbedding = "word_embedding.weight";
constexpr std::string_view kOutputMatrix = "head.logits.weight";
/// A model made of parts is built as one graph, several times for each prediction.
constexpr std::size_t kMaxOperators = 30'000;

}  // namespace

GraphBuilder::GraphBuilder(std::string name, const Model& model, const LocalShape& shape,
                           const LayerRun& run)
    : model_(&model), shape_(&shape), run_(run) {
  graph_.name = std::move(name);
}

TensorId GraphBuilder::begin_with_input() {
  graph_.input = activation(
      "input", shape_->residual_elements(model_->hidden_size * model_->residual_streams));
  return graph_.input;
}

void GraphBuilder::begin_residual_stream(TensorId tensor) {
  graph_.tensors[tensor].elements = shape_->residual_elements(model_->hidden_size);
}

TensorId GraphBuilder::take_over(TensorId tensor) {
  graph_.handed_over.push_back(tensor);
  return tensor;
}

TensorId GraphBuilder::tensor(std::string name, std::int64_t elements, Dtype dtype,
                              std::optional<Dtype> gradient_dtype) {
  graph_.tensors.push_back({.name = prefix_ + name,
                            .elements = elements,
                            .dtype = dtype,
                            .gradient_dtype = gradient_dtype});
  return static_cast<TensorId>(graph_.tensors.size() - 1);
}

TensorId GraphBuilder::activation(std::string name, std::int64_t elements) {
  return tensor(std::move(name), elements, shape_->storage());
}

TensorId GraphBuilder::mask(std::string name, std::int64_t elements) {
  return tensor(std::move(name), elements, Dtype::kFp8);
}

WeightId GraphBuilder::weight(Weight weight) {
  const bool is_shared = weight.name == kWordEmbedding || weight.name == kOutputMatrix ||
                         (model_->more_predictions > 0 && weight.name == "head.vocabulary.bias");
  const auto found = is_shared ? std::ranges::find(graph_.weights, weight.name, &Weight::name)
                               : graph_.weights.end();
  // Multi-token prediction shares the output matrix, but each "lm_head" component has its own.
  const bool is_further_head =
      found != graph_.weights.end() && weight.name == kOutputMatrix && !notes().stretches.empty();
  if (!is_shared || is_further_head) {
    weight.name = prefix_ + weight.name;
  } else if (found != graph_.weights.end()) {
    if (found->shape.columns != weight.shape.columns)
      throw Error(ErrorKind::kInput,
                  "shares " + weight.name +
                      " with an earlier entry of model.parts, whose hidden_size is " +
                      std::to_string(found->shape.columns) + " and not " +
                      std::to_string(weight.shape.columns) + "; use the same in both");
    return static_cast<WeightId>(found - graph_.weights.begin());
  }
  weight.of_mtp_layer = in_mtp_layer_;
  graph_.weights.push_back(std::move(weight));
  return static_cast<WeightId>(graph_.weights.size() - 1);
}

std::optional<WeightId> GraphBuilder::find_weight(const std::string& name) const {
  for (std::size_t id = graph_.weights.size(); id-- > 0;)
    if (graph_.weights[id].name == prefix_ + name) return static_cast<WeightId>(id);
  return {};
}

WeightId GraphBuilder::local_vector(std::string name, std::int64_t elements, Initial initial) {
  return weight({.name = std::move(name),
                 .shape = {.columns = elements, .initial = initial},
                 .partial_gradient = shape_->splits_sequence()});
}

std::optional<KernelForm> GraphBuilder::kernel_form(KernelSite site, bool has_frames) const {
  const KernelRule* const rule = kernel_rule(site, {.model = *model_,
                                                    .layer = run_,
                                                    .traits = shape_->traits,
                                                    .seq_len = shape_->seq_len,
                                                    .cp = shape_->cp,
                                                    .has_documents = shape_->document > 0,
                                                    .has_padding = shape_->has_padding,
                                                    .has_frames = has_frames});
  return rule ? std::optional(rule->form) : std::nullopt;
}

void GraphBuilder::begin_stretch(std::string name, bool recomputes) {
  graph_.recomputes = recomputes;
  notes_.stretches.push_back({.name = std::move(name),
                              .first_operator = static_cast<std::uint32_t>(graph_.operators.size()),
                              .recomputes = recomputes,
                              .frozen = notes_.frozen});
}

void GraphBuilder::add(Operator op) {
  op.projection.modules = notes_.modules;
  op.layer_kind = notes_.layer_kind;
  if (graph_.operators.size() == kMaxOperators)
    throw Error(ErrorKind::kInput,
                "brings the model to more than " + std::to_string(kMaxOperators) +
                    " operators, the limit for all parts together; lower its \"repeat\", or the "
                    "\"count\" or \"num_layers\" of its layers");
  op.name = prefix_ + op.name;
  op.in_prediction = in_prediction_;
  graph_.operators.push_back(std::move(op));
}

void GraphBuilder::set_roles(std::size_t first, OperatorRole role) {
  for (std::size_t i = first; i < graph_.operators.size(); ++i)
    if (graph_.operators[i].role < OperatorRole::kMlp) graph_.operators[i].role = role;
}

void GraphBuilder::set_submodule(std::size_t first, Submodule submodule) {
  for (std::size_t i = first; i < graph_.operators.size(); ++i)
    if (graph_.operators[i].submodule == Submodule::kNone)
      graph_.operators[i].submodule = submodule;
}

KernelCall GraphBuilder::streaming(KernelKind kind, std::int64_t first, std::int64_t second,
                                   std::vector<OperandRef> operands,
                                   KernelArguments arguments) const {
  return {.kernel = {.kind = kind, .dtype = shape_->storage(), .dims = {first, second}},
          .operands = std::move(operands),
          .arguments = arguments};
}

KernelCall kernel_call(const GraphBuilder& graph, KernelKind kind, const KernelDims& dims,
                       std::vector<OperandRef> operands) {
  return {.kernel = {.kind = kind, .dtype = graph.shape().storage(), .dims = dims},
          .operands = std::move(operands)};
}

WeightShape weight_shard(WeightShape local, SplitAxis axis, std::int64_t ranks) {
  if (ranks == 1) return local;
  local.split = axis;
  local.sections = {axis == SplitAxis::kRows ? local.rows : local.columns};
  return local;
}

SlotExchange all_reduce_in_place(SlotExchange::When when, const Slot& slot, ReduceOp how,
                                 std::size_t kernels) {
  SlotExchange exchange{
      .when = when, .kind = CollectiveKind::kAllReduce, .from = slot, .to = slot, .reduce = how};
  exchange.begin = exchange.end = static_cast<std::uint32_t>(kernels);
  return exchange;
}

std::vector<SlotExchange> exchanges_around(TensorId local, TensorId full, bool sums_output) {
  using enum SlotExchange::When;
  using enum CollectiveKind;
  const SlotExchange::When summed = sums_output ? kAfterForward : kAfterBackward;
  const Slot part{local, !sums_output};
  if (full == kNoTensor) return {all_reduce_in_place(summed, part)};
  const Slot whole{full, !sums_output}, other_part{local, sums_output}, other{full, sums_output};
  std::vector<SlotExchange> all = {
      {.when = kBeforeBackward, .kind = kAllGather, .from = other_part, .to = other},
      {.when = summed, .kind = kReduceScatter, .from = whole, .to = part}};
  if (!sums_output) {
    all.push_back(all.front());
    all.back().when = kBeforeForward;
  }
  return all;
}

KernelArguments positions_of(const LocalShape& shape) {
  const std::vector<std::int64_t> first = shape.first_tokens();
  KernelArguments arguments{.sequence = shape.piece(), .first_position = first.front()};
  if (first.size() > 1) {
    arguments.second_from = shape.batch * shape.piece();
    arguments.second_position = first.back();
  }
  return arguments;
}

OperandRef GraphBuilder::held(WeightId id) const {
  const WeightShape& shape = graph_.weights[id].shape;
  return {.source = OperandRef::Source::kWeight,
          .id = id,
          .layout = Layout::dense(shape.rows, shape.columns)};
}

OperandRef GraphBuilder::gradient_of_weight(WeightId id) const {
  OperandRef ref = held(id);
  ref.source = OperandRef::Source::kWeightGradient;
  return ref;
}

OperandRef GraphBuilder::take_bias(TensorId tensor) {
  const auto found = biases_to_add_.find(tensor);
  if (found == biases_to_add_.end()) return absent();
  const OperandRef bias = held(found->second);
  biases_to_add_.erase(found);
  return bias;
}

/// Whole sequences (Shoeybi et al. 2019, section 3): weights split by inputs all-reduce the output
/// in the forward pass, weights split by outputs the gradient of the input in the backward pass.
/// Split sequences (Korthikanti et al. 2022, section 4.2.2): a layer split by outputs gathers its
/// input, and scatters the sum of its gradient; one split by inputs scatters the sum of its output,
/// and gathers its gradient. The weight gradient needs the gathered input once more, gathered again
/// unless it was kept.
TensorId GraphBuilder::linear(const Linear& layer) {
  const std::int64_t rows = layer.rows, in = layer.inputs, out = layer.outputs;
  const SplitAxis axis = shape_->tp > 1 ? layer.split : SplitAxis::kWhole;
  const bool by_inputs = axis == SplitAxis::kColumns, by_outputs = axis == SplitAxis::kRows;
  const bool split = shape_->splits_sequence();
  Operator op{.name = layer.name,
              .inputs = {layer.input},
              .saved = {layer.input},
              .submodule = layer.submodule,
              .projection = {.kind = layer.projection,
                             .names = layer.names,
                             .splits_inputs = layer.split == SplitAxis::kColumns}};
  if (layer.projection == Projection::Kind::kNone && !layer.names.empty())
    op.projection.kind = Projection::Kind::kOther;
  for (std::size_t i = 0; i < layer.apart.size(); ++i)
    op.outputs.push_back(activation(layer.apart[i], rows * layer.sections[i]));
  if (layer.apart.empty())
    op.outputs = {activation(layer.name, (by_inputs ? shape_->local_tokens() : rows) * out)};
  if (split && by_outputs) {
    op.full = activation(layer.name + ".gathered", rows * in);
    if (shape_->traits.gathered_inputs_kept) op.saved = {op.full};
  }
  if (split && by_inputs) op.full = activation(layer.name + ".partial", rows * out);
  if (layer.row_maximum)
    op.outputs.push_back(tensor(layer.name + ".row_maximum", rows, Dtype::kFp32));
  if (by_outputs) op.exchanges = exchanges_around(layer.input, op.full, false);
  if (by_inputs) op.exchanges = exchanges_around(op.outputs.front(), op.full, true);
  add_weights(layer, axis, op);
  add_products(layer, axis, op);
  // The logits are none of the layers that frameworks do so.
  if (split && shape_->pipelines_outputs && (by_inputs || by_outputs) && !layer.row_maximum)
    overlap_products(*shape_, by_inputs, op);
  if (!layer.full_precision) scale_products(op);
  if (layer.of_data) {
    op.constants = std::move(op.inputs);
    op.inputs.clear();
    op.backward.clear();
  }
  const TensorId result = op.outputs.front();
  add(std::move(op));
  return result;
}

void GraphBuilder::add_weights(const Linear& layer, SplitAxis split, Operator& op) {
  const bool column = split == SplitAxis::kRows, row = split == SplitAxis::kColumns;
  const bool partial = !column && !row && shape_->splits_sequence();
  std::vector<std::int64_t> sections = layer.sections;
  if (sections.empty()) sections = {row ? layer.inputs : layer.outputs};
  if (!column && !row) sections.clear();
  WeightShape matrix{.rows = layer.outputs, .columns = layer.inputs};
  if (layer.ends_branch) matrix.deviation /= std::sqrt(2 * static_cast<double>(model_->num_layers));
  matrix.split = split;
  matrix.joined = layer.sections;
  matrix.sections = sections;
  const bool named = !layer.weight_name.empty();
  op.weights.push_back(weight({.name = named ? layer.weight_name : layer.name + ".weight",
                               .shape = matrix,
                               .home = layer.home,
                               .partial_gradient = partial}));
  if (!layer.bias) return;
  WeightShape bias{.columns = layer.outputs, .initial = Initial::kZeros};
  if (column) {
    bias.split = SplitAxis::kColumns;
    bias.sections = sections;
  }
  if (layer.unbiased_section < layer.sections.size()) {
    bias.columns -= layer.sections[layer.unbiased_section];
    if (column)
      bias.sections.erase(bias.sections.begin() +
                          static_cast<std::ptrdiff_t>(layer.unbiased_section));
  }
  op.weights.push_back(
      weight({.name = layer.name + ".bias", .shape = bias, .partial_gradient = partial}));
  if (layer.split == SplitAxis::kColumns) biases_to_add_[op.outputs.front()] = op.weights.back();
}

void GraphBuilder::add_products(const Linear& layer, SplitAxis split, Operator& op) const {
  Section section{.count = layer.outputs, .bias = layer.bias};
  if (layer.apart.empty()) return add_product(layer, split, section, op.outputs.front(), op);
  for (std::size_t i = 0; i < layer.apart.size(); ++i) {
    section.count = layer.sections[i];
    section.bias = layer.bias && i != layer.unbiased_section;
    add_product(layer, split, section, op.outputs[i], op);
    section.first += section.count;
    if (section.bias) section.first_bias += section.count;
  }
}

/// The kernels work on whole sequences: on `full` where the input or the output is split.
void GraphBuilder::add_product(const Linear& layer, SplitAxis split, const Section& section,
                               TensorId result, Operator& op) const {
  const std::int64_t rows = layer.rows, in = layer.inputs, count = section.count;
  const bool full = op.full != kNoTensor, row = split == SplitAxis::kColumns;
  const TensorId x = full && !row ? op.full : layer.input;
  const TensorId y = full && row ? op.full : result;
  const Layout inputs = Layout::dense(rows, in), outputs = Layout::dense(rows, count);
  const auto part = [](OperandRef ref, const Layout& layout) {
    ref.layout = layout;
    return ref;
  };
  const Layout matrix = Layout::dense(count, in, section.first * in),
               vector = Layout::dense(1, count, section.first_bias);
  const OperandRef weight = part(held(op.weights.front()), matrix);
  const bool adds_bias = section.bias && layer.split != SplitAxis::kColumns;
  const Dtype dtype = layer.full_precision ? shape_->storage() : product_dtype();
  op.forward.push_back(
      {.kernel = {.kind = KernelKind::kGemmForward, .dtype = dtype, .dims = {rows, count, in, 1}},
       .operands = {
           value(x, inputs), weight, adds_bias ? part(held(op.weights.back()), vector) : absent(),
           value(y, outputs),
           layer.row_maximum ? value(op.outputs.back(), Layout::dense(1, rows)) : absent()}});
  op.backward.push_back(
      {.kernel = {.kind = KernelKind::kGemmDgrad, .dtype = dtype, .dims = {rows, in, count, 1}},
       .operands = {gradient(y, outputs), weight, gradient(x, inputs)}});
  op.wgrad.push_back(
      {.kernel = {.kind = KernelKind::kGemmWgrad, .dtype = dtype, .dims = {in, count, rows, 1}},
       .operands = {
           value(x, inputs), gradient(y, outputs),
           part(gradient_of_weight(op.weights.front()), matrix),
           section.bias ? part(gradient_of_weight(op.weights.back()), vector) : absent()}});
}

OperatorGraph GraphBuilder::finish(TensorId output) && {
  graph_.output = output;
  return std::move(graph_);
}

}  // namespace stepcast

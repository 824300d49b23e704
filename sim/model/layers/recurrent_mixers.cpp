// The recurrent layers that replace attention: Gated DeltaNet, Kimi Delta Attention (KDA) and
// Mamba-2. Each consists of an input projection, a causal convolution, a scan, a gated norm and an
// output projection.
//
// Tensor parallelism shards the heads, as in attention. With context parallelism, an all-to-all
// after the input projection gives each rank complete sequences for a subset of its heads, and the
// rank uses only the weights of those heads. A second all-to-all reverses the exchange before the
// output projection [Megatron-Core, megatron/core/ssm].
#include <algorithm>
#include <cmath>
#include <numeric>
#include <utility>

#include "sim/compute/mixer_work.h"
#include "sim/model/layers/layers.h"

namespace stepcast {
namespace {

class RecurrentMixer {
 public:
  explicit RecurrentMixer(GraphBuilder& graph)
      : graph_(graph),
        shape_(graph.shape()),
        hidden_(graph.model().hidden_size),
        rows_(shape_.batch * shape_.seq_len),
        held_(sizes_on_rank(graph)),
        scan_(held_) {
    scan_.key_heads = std::max<std::int64_t>(1, held_.key_heads / shape_.cp);
    scan_.value_heads /= shape_.cp;
  }

  TensorId add_deltanet(TensorId input) {
    const std::int64_t k = keys(held_), v = values(held_), heads = held_.value_heads;
    const std::vector sections = {k, k, v, v, heads, heads};
    const std::vector<Columns> in =
        to_heads("mixer.to_heads",
                 project(input, sections,
                         "in_proj_qkv:0-2 in_proj_z:3 in_proj_b:4 in_proj_a:5 | in_proj_qkvz:0-3 "
                         "in_proj_ba:4-5 in_proj"),
                 sections);
    const TensorId scanned = delta_rule(convolve(in[0], false), in[5], in[4]);
    return project_back(gated_norm(scanned, in[3], Function::kSilu), "out_proj");
  }

  TensorId add_kda(TensorId input) {
    const std::int64_t k = keys(held_), v = values(held_);
    // Add the low-rank gates before the input projection, so that their backward passes run after
    // it. The projection's backward collective overwrites the input gradient, and would erase the
    // gates' contributions.
    const TensorId decay = low_rank("mixer.decay", input, k, "f");
    std::vector sections = {k, k, v, held_.value_heads};
    TensorId gate = kNoTensor;
    if (graph_.model().delta_rule.full_rank_gate)
      sections.push_back(v);
    else
      gate = low_rank("mixer.gate", input, v, "g");
    const std::vector<Columns> in = to_heads(
        "mixer.to_heads", project(input, sections, "q_proj:0 k_proj:1 v_proj:2 b_proj:3 g_proj:4"),
        sections);
    const Columns decays = to_heads("mixer.decay.to_heads", decay, {k}).front();
    const Columns gates =
        gate == kNoTensor ? in.back() : to_heads("mixer.gate.to_heads", gate, {v}).front();
    const TensorId scanned = delta_rule(convolve(in[0], false), decays, in[3]);
    return project_back(gated_norm(scanned, gates, Function::kSigmoid), "");
  }

  /// Appends a Mamba-2 mixer. Its input projection yields, in order, the gate z, the scan's inputs
  /// C, B and x, and the step size.
  TensorId add_mamba(TensorId input) {
    const std::int64_t k = keys(held_), v = values(held_);
    std::vector sections = {v, k, k, v, held_.value_heads};
    const TensorId projected = repeat_groups(project(input, sections, "in_proj"), sections);
    const std::vector<Columns> in = to_heads("mixer.to_heads", projected, sections);
    const TensorId scanned = mamba_scan(convolve(in[1], true), in[4]);
    return project_back(gated_norm(scanned, in[0], Function::kSilu), "out_proj");
  }

  TensorId add_scan(TensorId input, TensorId gates) {
    const std::int64_t heads = scan_.value_heads, decays = is_mamba() ? 0 : heads * scan_.decays;
    const Columns beta{gates, Layout::columns_of(rows_, heads + decays, 0, heads)};
    if (is_mamba()) return mamba_scan(input, beta);
    return delta_rule(input, {gates, Layout::columns_of(rows_, heads + decays, heads, decays)},
                      beta);
  }

 private:
  using Function = KernelArguments::Function;

  /// A range of columns in a tensor. The tensor has one row for each token of the microbatch,
  /// counted before any sharding along the sequence.
  struct Columns {
    TensorId tensor = kNoTensor;
    Layout at = {};
  };

  /// Returns the scan dimensions for the heads that belong to this tensor-parallel rank.
  static ScanDims sizes_on_rank(const GraphBuilder& graph) {
    const LocalShape& shape = graph.shape();
    const Mamba2& mamba = graph.model().mamba;
    const DeltaRule& rule = graph.model().delta_rule;
    if (graph.run().mixer == Mixer::kMamba2)
      return {shape.batch,
              shape.seq_len,
              mamba.groups / shape.tp,
              mamba.heads / shape.tp,
              mamba.state_dim,
              mamba.head_dim,
              1};
    return {shape.batch,
            shape.seq_len,
            rule.key_heads / shape.tp,
            rule.value_heads / shape.tp,
            rule.key_head_dim,
            rule.value_head_dim,
            graph.run().mixer == Mixer::kKda ? rule.key_head_dim : 1};
  }
  static std::int64_t keys(const ScanDims& d) { return d.key_heads * d.key_dim; }
  static std::int64_t values(const ScanDims& d) { return d.value_heads * d.value_dim; }
  static std::int64_t channels(const ScanDims& d) { return 2 * keys(d) + values(d); }
  bool is_mamba() const { return graph_.run().mixer == Mixer::kMamba2; }

  TensorId project(TensorId input, const std::vector<std::int64_t>& sections, const char* modules) {
    return graph_.linear({.name = "mixer.input",
                          .split = SplitAxis::kRows,
                          .input = input,
                          .rows = shape_.tokens(),
                          .inputs = hidden_,
                          .outputs = std::reduce(sections.begin(), sections.end()),
                          .sections = sections,
                          .names = modules});
  }

  /// Without `modules`, the projection has the names of attention's output projection.
  TensorId project_back(TensorId heads, const char* modules) {
    return graph_.linear(
        {.name = "mixer.output",
         .split = SplitAxis::kColumns,
         .input = add_swap_to_tokens(graph_, "mixer.to_tokens", heads, values(held_)),
         .rows = shape_.tokens(),
         .inputs = values(held_),
         .outputs = hidden_,
         .ends_branch = true,
         .projection =
             *modules == 0 ? Projection::Kind::kAttentionOutput : Projection::Kind::kOther,
         .names = modules});
  }

  /// Adds a low-rank gate of Kimi Delta Attention (KDA): a down-projection to the head size,
  /// followed by an up-projection. The down-projection is replicated on all tensor-parallel ranks.
  TensorId low_rank(const std::string& name, TensorId input, std::int64_t outputs,
                    const std::string& prefix) {
    const TensorId narrow = graph_.linear({.name = name + ".down",
                                           .input = input,
                                           .rows = shape_.local_tokens(),
                                           .inputs = hidden_,
                                           .outputs = held_.value_dim,
                                           .names = prefix + "_a_proj"});
    return graph_.linear({.name = name + ".up",
                          .split = SplitAxis::kRows,
                          .input = narrow,
                          .rows = shape_.tokens(),
                          .inputs = held_.value_dim,
                          .outputs = outputs,
                          .names = prefix + "_b_proj"});
  }

  /// If Mamba has fewer B and C groups than there are context-parallel ranks, replicates the B and
  /// C columns of `projected` so that every rank gets a group. Returns the resulting tensor, and
  /// updates the column widths in `sections` to match.
  TensorId repeat_groups(TensorId projected, std::vector<std::int64_t>& sections) {
    const std::int64_t times = shape_.cp / held_.key_heads, tokens = shape_.tokens();
    if (times <= 1) return projected;
    const std::int64_t width = std::reduce(sections.begin(), sections.end());
    const std::int64_t wider = width + 2 * (times - 1) * keys(held_);
    std::vector<Piece> pieces;
    std::int64_t from = 0, to = 0;
    for (std::size_t i = 0; i < sections.size(); ++i) {
      const std::int64_t count = sections[i], copies = i == 1 || i == 2 ? times : 1;
      Piece& piece =
          pieces.emplace_back(Piece{projected, Layout::columns_of(tokens, width, from, count),
                                    Layout::columns_of(tokens, wider, to, count)});
      piece.at.inner.count = piece.at.repeat = copies;
      piece.to.inner = {.count = copies, .stride = count};
      to += copies * count;
      from += count;
      sections[i] *= copies;
    }
    return add_pieces(graph_, "mixer.repeated", tokens * wider, pieces);
  }

  /// Exchanges `tensor` among the context-parallel ranks, so that this rank has all tokens for its
  /// share of the heads. Returns the result's column range for each of the widths in `sections`.
  std::vector<Columns> to_heads(const std::string& name, TensorId tensor,
                                const std::vector<std::int64_t>& sections) {
    const TensorId swapped = add_swap_to_heads(graph_, name, tensor, sections);
    const std::int64_t width = std::reduce(sections.begin(), sections.end()) / shape_.cp;
    std::vector<Columns> parts;
    std::int64_t first = 0;
    for (const std::int64_t section : sections) {
      parts.push_back({swapped, Layout::columns_of(rows_, width, first, section / shape_.cp)});
      first += section / shape_.cp;
    }
    return parts;
  }

  /// The kernel operands for a one-dimensional weight and for its gradient.
  struct Vector {
    OperandRef value = {}, gradient = {};
  };
  /// Adds a one-dimensional weight to `op`. The weight is a concatenation of segments with the
  /// lengths in `sections`, and tensor parallelism shards each segment separately, by heads. The
  /// returned operands cover only the elements in the layout `used`.
  Vector add_vector(Operator& op, const char* name, std::vector<std::int64_t> sections,
                    const Layout& used, Initial initial, double deviation = 1) {
    WeightShape shape{.columns = std::reduce(sections.begin(), sections.end()),
                      .initial = initial,
                      .deviation = deviation};
    if (shape_.tp > 1) {
      shape.split = SplitAxis::kColumns;
      shape.sections = std::move(sections);
    }
    return use_weight(op, {.name = op.name + name, .shape = std::move(shape)}, used);
  }
  Vector use_weight(Operator& op, Weight weight, const Layout& used) {
    op.weights.push_back(graph_.weight(std::move(weight)));
    Vector refs{graph_.held(op.weights.back()), graph_.gradient_of_weight(op.weights.back())};
    refs.value.layout = refs.gradient.layout = used;
    return refs;
  }
  Vector per_head(Operator& op, const char* name, std::int64_t each, Initial initial) {
    return add_vector(op, name, {held_.value_heads * each},
                      Layout::dense(1, scan_.value_heads * each), initial);
  }

  /// Appends the causal convolution of the queries, keys and values. They are adjacent column
  /// ranges of one tensor, and `first` is the range of the queries.
  TensorId convolve(const Columns& first, bool biased) {
    const Model& model = graph_.model();
    const std::int64_t window = is_mamba() ? model.mamba.conv_window : model.delta_rule.conv_window;
    const std::int64_t width = channels(scan_), k = keys(held_), v = values(held_);
    const Layout x = Layout::columns_of(rows_, first.at.row_stride, first.at.offset, width);
    const Layout y = Layout::dense(rows_, width);
    const TensorId input = first.tensor, output = graph_.activation("mixer.conv", y.elements());
    Operator op{.name = "mixer.conv",
                .inputs = {input},
                .outputs = {output},
                .saved = {input},
                .always_again = is_mamba()};
    // PyTorch initializes these weights uniformly within +-1 / sqrt(window). Use a normal
    // distribution with the same variance.
    const Vector weight = add_vector(op, ".weight", {k * window, k * window, v * window},
                                     Layout::dense(width, window), Initial::kNormal,
                                     1 / std::sqrt(3 * static_cast<double>(window)));
    Vector bias;
    if (biased) bias = add_vector(op, ".bias", {k, k, v}, Layout::dense(1, width), Initial::kZeros);
    const KernelDims dims = to_dims(CausalConvDims{shape_.batch, shape_.seq_len, width, window});
    op.forward = {kernel_call(graph_, KernelKind::kCausalConvForward, dims,
                              {value(input, x), weight.value, bias.value, value(output, y)})};
    op.backward = {kernel_call(graph_, KernelKind::kCausalConvBackward, dims,
                               {value(input, x), weight.value, bias.value, gradient(output, y),
                                gradient(input, x), weight.gradient, bias.gradient})};
    // F.conv1d runs a depthwise kernel between two transposes, and SiLU is another kernel.
    if (graph_.kernel_form(KernelSite::kConvolution))
      add_fallback(op, {.traffic = 144 * width, .temporary = 2 * width, .launches = 4});
    graph_.add(std::move(op));
    return output;
  }

  /// Appends the scan operator and returns its output. Its kernels take `convolved`, `gates` and
  /// `weights` as operands, in this order. `saved` is the number of elements per token that the
  /// scan saves for the backward pass in addition to its inputs.
  TensorId scan(Operator op, TensorId convolved, const std::vector<Columns>& gates,
                const std::vector<Vector>& weights, std::int64_t saved) {
    const std::int64_t k = keys(scan_), width = channels(scan_);
    std::vector<Columns> inputs = {
        {convolved, Layout::columns_of(rows_, width, 0, k)},
        {convolved, Layout::columns_of(rows_, width, k, k)},
        {convolved, Layout::columns_of(rows_, width, 2 * k, values(scan_))}};
    inputs.insert(inputs.end(), gates.begin(), gates.end());
    std::vector<OperandRef> forward, gradients;
    for (const auto& [tensor, at] : inputs) {
      if (std::ranges::count(op.inputs, tensor) == 0) op.inputs.push_back(tensor);
      forward.push_back(value(tensor, at));
      gradients.push_back(gradient(tensor, at));
    }
    for (const Vector& weight : weights) {
      forward.push_back(weight.value);
      gradients.push_back(weight.gradient);
    }
    const Layout out = Layout::dense(rows_, values(scan_));
    const TensorId output = graph_.activation(op.name, out.elements());
    op.outputs = {output};
    op.saved = op.inputs;
    OperandRef kept = absent();
    if (saved > 0) {
      op.outputs.push_back(graph_.activation(op.name + ".saved", rows_ * saved));
      op.saved.push_back(op.outputs.back());
      kept = value(op.outputs.back(), Layout::dense(rows_, saved));
    }
    // Allocate a temporary for the recurrent state at the start of each chunk of tokens. The
    // backward pass recomputes these states instead of saving them.
    const std::int64_t chunk = is_mamba() ? kMambaChunk : kDeltaRuleChunk;
    const Layout states = Layout::dense(shape_.batch * ((shape_.seq_len + chunk - 1) / chunk),
                                        values(scan_) * scan_.key_dim);
    op.inner = {graph_.activation(op.name + ".states", states.elements())};

    std::vector<OperandRef> backward = forward;
    forward.insert(forward.end(), {value(output, out), kept});
    backward.insert(backward.end(), {gradient(output, out), kept});
    backward.insert(backward.end(), gradients.begin(), gradients.end());
    backward.push_back(value(op.inner.front(), states));
    using enum KernelKind;
    op.forward = {kernel_call(graph_, is_mamba() ? kMambaScanForward : kDeltaRuleForward,
                              to_dims(scan_), std::move(forward))};
    op.backward = {kernel_call(graph_, is_mamba() ? kMambaScanBackward : kDeltaRuleBackward,
                               to_dims(scan_), std::move(backward))};
    if (graph_.kernel_form(KernelSite::kScan)) add_fallback(op, scan_fallback());
    graph_.add(std::move(op));
    return output;
  }

  /// What an operator in plain PyTorch needs beyond its fused kernel. Sizes are bytes per token.
  struct Fallback {
    std::int64_t traffic = 0;  ///< of a copy that takes as long as both passes
    std::int64_t saved = 0, temporary = 0;
    std::int64_t launches = 1;  ///< in each pass
  };

  /// Returns the fallback of the scan in Transformers 5.17, which computes in fp32. Sizes are
  /// counted from its operators. Broadcasts run below the memory bandwidth, so the traffic that is
  /// linear in the tokens is fitted to the records of tests/capture/families.
  Fallback scan_fallback() const {
    const std::int64_t k = scan_.key_dim, v = scan_.value_dim, heads = scan_.value_heads;
    if (is_mamba()) {
      // Each of its four GEMMs is a broadcast product and a sum.
      const std::int64_t c = kMambaChunk, largest = std::max({c * k, c * v, k * v});
      return {.traffic = heads * 31 * (c * k + c * v + 2 * k * v),
              .saved = heads * 4 * (3 * k + 4 * v + 3 * c + 2 * k * v / c),
              .temporary = heads * 8 * largest,
              .launches = 100};
    }
    const std::int64_t c = kDeltaRuleChunk, chunks = (shape_.seq_len + c - 1) / c;
    const std::int64_t saved = 38 * k + 26 * v + 14 * c + 8 * k * v / c;
    // KDA has a decay for each channel and each pair of a chunk's tokens.
    const std::int64_t decays = scan_.decays > 1 ? c * k : 0;
    // A Python loop slices its operands by chunk. The gradient of each slice is a tensor of zeros
    // as large as the whole operand, which autograd then adds: four passes for every chunk.
    const std::int64_t sliced = 16 * (3 * k + v + c + decays) + 8 * v;
    return {.traffic = heads * (14 * saved + 170 * decays + chunks * sliced),
            // The fp32 copies replace the 16-bit operands and result of the fused kernel.
            .saved = heads * (saved - 4 * (k + v) + 12 * decays),
            .temporary = heads * 8 * decays,
            .launches = (decays > 0 ? 900 : 100) + 25 * chunks};
  }

  void add_fallback(Operator& op, const Fallback& fallback) {
    const std::int64_t element = size_of(shape_.storage());
    const auto tensor = [&](const char* name, std::int64_t bytes) {
      const std::int64_t elements = std::max<std::int64_t>(rows_ * bytes / element, 1);
      return value(graph_.activation(op.name + name, elements), Layout::dense(1, elements));
    };
    const auto copy = [&](std::int64_t bytes, const OperandRef& to) {
      return graph_.streaming(KernelKind::kCopy, rows_ * bytes / (2 * element), 0, {absent(), to});
    };
    const OperandRef saved = tensor(".fallback", fallback.saved);
    const OperandRef temporary = tensor(".fallback.temporary", fallback.temporary);
    op.outputs.push_back(saved.id);
    op.saved.push_back(saved.id);
    op.inner.push_back(temporary.id);
    op.forward.push_back(copy(fallback.traffic / 4, saved));
    op.backward.insert(op.backward.begin(), copy(fallback.traffic * 3 / 4, temporary));
    op.calls = static_cast<std::uint32_t>(fallback.launches);
  }

  /// Appends the scan operator of delta-rule linear attention (DeltaNet). Like the real GPU
  /// kernels, it saves extra data for the backward pass: the queries and keys, replicated to the
  /// number of value heads, and a triangular matrix for each chunk of tokens (one row per token and
  /// value head).
  TensorId delta_rule(TensorId convolved, const Columns& decay, const Columns& beta) {
    Operator op{.name = "mixer.scan"};
    const Vector a_log = per_head(op, ".a_log", 1, Initial::kZeros);
    const Vector dt_bias = per_head(op, ".dt_bias", scan_.decays, Initial::kNormal);
    const std::int64_t repeated = 2 * (scan_.value_heads - scan_.key_heads) * scan_.key_dim;
    return scan(std::move(op), convolved, {decay, beta}, {a_log, dt_bias},
                repeated + kDeltaRuleChunk * scan_.value_heads);
  }

  TensorId mamba_scan(TensorId convolved, const Columns& step) {
    Operator op{.name = "mixer.scan"};
    const Vector skip = per_head(op, ".skip", 1, Initial::kOnes);
    const Vector a_log = per_head(op, ".a_log", 1, Initial::kZeros);
    const Vector dt_bias = per_head(op, ".dt_bias", 1, Initial::kNormal);
    return scan(std::move(op), convolved, {step}, {skip, a_log, dt_bias}, 0);
  }

  /// Appends the gated norm. Mamba applies the gate first and then normalizes each group of heads,
  /// with a separate weight for every channel. Delta-rule layers normalize each head first and then
  /// apply the gate, and all heads share one weight vector.
  TensorId gated_norm(TensorId input, const Columns& gate, Function function) {
    const std::int64_t width = values(scan_);
    const Layout all = Layout::dense(rows_, width);
    const TensorId output = graph_.activation("mixer.gated_norm", all.elements());
    // Mamba's fused kernel does not save the norm's output; it recomputes the output for the weight
    // gradient of the output projection (`always_again`). This does not apply with FP8, FP4 or
    // context parallelism, where the projection saves a quantized copy or the all-to-all's result
    // instead.
    Operator op{.name = "mixer.gated_norm",
                .inputs = {input, gate.tensor},
                .outputs = {output},
                .saved = {input, gate.tensor},
                .always_again = is_mamba() && shape_.cp == 1 && !shape_.scales_products()};
    const Vector weight =
        is_mamba() ? per_head(op, ".weight", scan_.value_dim, Initial::kOnes)
                   : use_weight(op,
                                {.name = op.name + ".weight",
                                 .shape = {.columns = scan_.value_dim, .initial = Initial::kOnes},
                                 .partial_gradient = shape_.tp > 1},
                                Layout::dense(1, scan_.value_dim));
    const KernelArguments arguments{
        .head_dim = is_mamba() ? width / scan_.key_heads : scan_.value_dim,
        .function = function,
        .gate_first = is_mamba()};
    const OperandRef x = value(input, all), z = value(gate.tensor, gate.at);
    op.forward = {graph_.streaming(KernelKind::kGatedNormForward, rows_, width,
                                   {x, z, weight.value, value(output, all)}, arguments)};
    op.backward = {
        graph_.streaming(KernelKind::kGatedNormBackward, rows_, width,
                         {x, z, weight.value, gradient(output, all), gradient(input, all),
                          gradient(gate.tensor, gate.at), weight.gradient},
                         arguments)};
    graph_.add(std::move(op));
    return output;
  }

  GraphBuilder& graph_;
  const LocalShape& shape_;
  std::int64_t hidden_;
  std::int64_t rows_;  ///< number of tokens in the microbatch, before sharding
  ScanDims held_;      ///< scan sizes for the heads of this tensor-parallel rank
  /// Scan sizes after context parallelism has further divided the heads of `held_`.
  ScanDims scan_;
};

}  // namespace

TensorId add_scan(GraphBuilder& graph, TensorId input, TensorId gates) {
  return RecurrentMixer(graph).add_scan(input, gates);
}

TensorId add_recurrent_mixer(GraphBuilder& graph, TensorId input) {
  RecurrentMixer mixer(graph);
  if (graph.run().mixer == Mixer::kMamba2) return mixer.add_mamba(input);
  return graph.run().mixer == Mixer::kKda ? mixer.add_kda(input) : mixer.add_deltanet(input);
}

}  // namespace stepcast

// The operators of a generic block. Its linear modules and cores are real operators, so adapters,
// quantization and tensor parallelism apply to them. They form a chain, whose last operator stands
// for the remainder. The backward pass of the remainder is taken to cost twice its forward pass.
#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <numeric>
#include <utility>

#include "sim/model/layers/attention_core.h"
#include "sim/model/layers/layers.h"

namespace stepcast {
namespace {

class GenericOperators {
 public:
  GenericOperators(GraphBuilder& graph, const GenericBlock& block)
      : graph_(graph), shape_(graph.shape()), block_(block) {}

  TensorId add(TensorId stream) {
    TensorId last = stream;
    for (std::size_t i = 0; i < block_.steps.size(); ++i) {
      const BlockStep& step = block_.steps[i];
      const std::string name = fmt::format("{}.{}", block_.name, i);
      last = step.kind == BlockStep::Kind::kLinear ? add_linear(name, step, last)
                                                   : add_core(name, step, last);
    }
    if (block_.parameters > 0)
      graph_.local_vector(block_.name + ".parameters", block_.parameters, Initial::kOnes);
    return add_remainder(stream, last);
  }

 private:
  OperandRef whole(TensorId tensor, bool is_gradient = false) const {
    const Layout all = Layout::dense(1, graph_.size_of(tensor).value() / size_of(shape_.storage()));
    return is_gradient ? gradient(tensor, all) : value(tensor, all);
  }

  /// Returns an operator from `inputs` to a new tensor, whose forward pass moves `bytes`.
  Operator link(const std::string& name, std::vector<TensorId> inputs, std::int64_t elements,
                double bytes = 0) {
    const TensorId output = graph_.activation(name, elements);
    const std::int64_t copied = std::max<std::int64_t>(elements_in(bytes) / 2, 1);
    Operator op{.name = name, .inputs = std::move(inputs), .outputs = {output}};
    op.forward = {graph_.streaming(KernelKind::kCopy, copied, 0, {})};
    op.backward = {graph_.streaming(KernelKind::kCopy, 2 * copied, 0, {})};
    for (const TensorId input : op.inputs) {
      op.forward[0].operands.append_range(std::array{whole(input), whole(output)});
      op.backward[0].operands.append_range(std::array{whole(output, true), whole(input, true)});
    }
    return op;
  }
  TensorId add_input(const std::string& name, TensorId last, std::int64_t elements) {
    graph_.add(link(name + ".input", {last}, elements));
    return graph_.last_output();
  }
  std::int64_t elements_in(double bytes) const {
    return std::llround(std::min(bytes, 1e17)) / size_of(shape_.storage());
  }

  TensorId add_linear(const std::string& name, const BlockStep& step, TensorId last) {
    const bool by_inputs = step.split == SplitAxis::kColumns;
    GraphBuilder::Linear layer{.name = name,
                               .split = step.split,
                               .inputs = step.inputs / (by_inputs ? shape_.tp : 1),
                               .bias = step.bias};
    for (std::size_t i = 0; i < step.modules.size(); ++i) {
      layer.sections.push_back(step.outputs[i] / (step.split == SplitAxis::kRows ? shape_.tp : 1));
      layer.names += fmt::format("{}:{} ", step.modules[i], i);
    }
    layer.outputs = std::reduce(layer.sections.begin(), layer.sections.end());
    const auto own = std::max<std::int64_t>(
        std::llround(step.rows_per_token * static_cast<double>(shape_.local_tokens())), 1);
    layer.rows = step.split == SplitAxis::kWhole ? own : shape_.tokens();
    layer.input = add_input(name, last, (by_inputs ? layer.rows : own) * layer.inputs);
    // FP8 GEMMs need sizes that are multiples of 16.
    layer.full_precision = (layer.inputs | layer.outputs) % 16 != 0 || step.rows_per_token != 1;
    if (by_inputs) layer.sections.clear();
    return graph_.linear(layer);
  }

  TensorId add_core(const std::string& name, const BlockStep& step, TensorId last) {
    using enum BlockStep::Kind;
    const Model own{.name = name,
                    .num_heads = step.heads,
                    .num_kv_heads = step.key_heads,
                    .head_dim = step.key_dim,
                    .delta_rule = {step.key_heads, step.heads, step.key_dim, step.value_dim},
                    .mamba = {step.heads, step.value_dim, step.key_heads, step.key_dim},
                    .blocks = graph_.model().blocks};
    const GraphBuilder::Scope scope(graph_, own, shape_);
    const LayerRun outer = graph_.run();
    constexpr Mixer kMixers[] = {Mixer::kNone, Mixer::kAttention, Mixer::kGatedDeltaNet,
                                 Mixer::kKda,  Mixer::kMamba2,    Mixer::kMamba2};
    graph_.set_run({.value_head_dim = step.value_dim,
                    .window = step.window,
                    .mixer = kMixers[std::to_underlying(step.kind)],
                    .blocks = outer.blocks});
    const TensorId output =
        step.kind == kMamba1 ? add_mamba1(name, step, last) : add_heads(name, step, last);
    graph_.set_run(outer);
    return output;
  }

  /// The fused scan is bound by the updates of its states. At 4 bytes per update it is as fast as
  /// FlashAttention-2 at 2K tokens, and 7 times as fast at 32K [Gu and Dao 2023, section 4.5].
  /// Transformers' fallback loops over the tokens, and saves five fp32 values per update.
  TensorId add_mamba1(const std::string& name, const BlockStep& step, TensorId last) {
    const bool is_fused = !graph_.kernel_form(KernelSite::kScan);
    const std::int64_t channels = shape_.tokens() * step.heads * step.value_dim / shape_.tp;
    const auto updates = static_cast<double>(channels * step.key_dim);
    const TensorId input =
        add_input(name, last, 3 * channels + (is_fused ? 0 : elements_in(20 * updates)));
    Operator op = link(name, {input}, channels, (is_fused ? 4 : 3 * 20) * updates);
    op.saved = {input};
    op.calls = static_cast<std::uint32_t>(is_fused ? 1 : 4 * shape_.seq_len);
    graph_.add(std::move(op));
    return graph_.last_output();
  }

  TensorId add_heads(const std::string& name, const BlockStep& step, TensorId last) {
    using enum BlockStep::Kind;
    const std::int64_t keys = step.key_heads * step.key_dim, values = step.heads * step.value_dim;
    const std::int64_t tokens = shape_.tokens();
    const Heads heads(graph_);
    const std::int64_t width =
        step.kind == kAttention ? heads.projection() : (2 * keys + values) / shape_.tp;
    const std::int64_t gates =
        step.kind == kMamba2 ? 1 : 1 + (step.kind == kKda ? step.key_dim : 1);
    const TensorId input = add_input(name, last, tokens * width);
    return step.kind == kAttention
               ? add_attention_core(graph_, packed_core(graph_, input, heads))
               : add_scan(graph_, input,
                          add_input(name + ".gates", input, tokens * heads.query * gates));
  }

  TensorId add_remainder(TensorId stream, TensorId last) {
    const std::int64_t rows = block_.has_split()
                                  ? std::max<std::int64_t>(shape_.tokens() / shape_.tp, 1)
                                  : shape_.local_tokens();
    const auto total = [&](double of_token, double of_pair) {
      return static_cast<double>(rows) * (of_token + of_pair * static_cast<double>(shape_.seq_len));
    };
    Operator op =
        link(block_.name + ".remainder",
             last == stream ? std::vector{stream} : std::vector{stream, last},
             whole(stream).layout.elements(), total(block_.moved_bytes, block_.pair_moved_bytes));
    const auto add_tensor = [&](const char* name, double bytes) {
      const TensorId tensor =
          graph_.activation(op.name + name, std::max<std::int64_t>(elements_in(bytes), 1));
      op.forward[0].operands.append_range(std::array{absent(), whole(tensor)});
      return tensor;
    };
    op.saved = {op.outputs.emplace_back(
        add_tensor(".saved", total(block_.saved_bytes, block_.pair_saved_bytes)))};
    // The gradients of saved scores are as large as the scores.
    op.inner = {add_tensor(".temporary", total(0, block_.pair_saved_bytes))};
    op.calls = static_cast<std::uint32_t>(block_.kernels);
    if (const double flops = total(block_.flops, block_.pair_flops); flops > 0) {
      const std::int64_t side = std::llround(std::sqrt(flops / 2 / static_cast<double>(rows))) + 1;
      const std::vector operands = {absent(), absent(), whole(op.inner[0])};
      op.forward.push_back(
          kernel_call(graph_, KernelKind::kBatchedGemmForward, {rows, side, side, 1}, operands));
      op.backward.push_back(
          kernel_call(graph_, KernelKind::kBatchedGemmBackward, {rows, side, side, 2}, operands));
    }
    const TensorId output = op.outputs.front();
    graph_.add(std::move(op));
    return output;
  }

  GraphBuilder& graph_;
  const LocalShape& shape_;
  const GenericBlock& block_;
};

}  // namespace

TensorId add_generic_block(GraphBuilder& graph, const GenericBlock& block, TensorId stream) {
  return GenericOperators(graph, block).add(stream);
}

}  // namespace stepcast

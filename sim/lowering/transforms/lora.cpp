// A LoRA adapter consists of two operators around the frozen linear operator y = x W':
//
//   lora_A   h = dropout(x) A'
//   lora_B   y += (alpha / rank) h B'
//
// lora_A precedes the frozen operator, so the backward pass adds lora_A's input gradient last.
// lora_B follows the frozen operator and updates y in place.
//
// With tensor parallelism, B is sharded if W is column-parallel, and A is sharded if W is
// row-parallel. The adapter's collectives then operate on the low-rank activation h or on its
// gradient.
#include "sim/lowering/transforms/lora.h"

#include <algorithm>
#include <cmath>
#include <string>
#include <utility>
#include <vector>

#include "sim/lowering/step.h"
#include "sim/model/layers/graph_builder.h"
#include "sim/plan/adapted_model.h"

namespace stepcast {
namespace {

// QLoRA's frozen matrices, which are stored in 4 or 8 bits and dequantized for each GEMM [Dettmers
// et al. 2023].

/// Inserts `kernels` at the start of the forward or backward kernels of `op`. Shifts the kernel
/// indices of the operator's collectives, so that they keep their positions between the GEMMs.
void put_before_gemms(Operator& op, bool forward, const std::vector<KernelCall>& kernels) {
  using enum SlotExchange::When;
  std::vector<KernelCall>& calls = forward ? op.forward : op.backward;
  calls.insert(calls.begin(), kernels.begin(), kernels.end());
  for (SlotExchange& exchange : op.exchanges) {
    if (exchange.when != (forward ? kAmidForward : kAmidBackward)) continue;
    exchange.begin += static_cast<std::uint32_t>(kernels.size());
    exchange.end += static_cast<std::uint32_t>(kernels.size());
  }
}

/// Returns a placeholder kernel that takes as long as copying `elements` 16-bit values. It writes
/// to `scratch`.
KernelCall pass_over(std::int64_t elements, Dtype dtype, const OperandRef& scratch) {
  return {.kernel = {.kind = KernelKind::kCopy, .dtype = dtype, .dims = {elements}},
          .operands = {absent(), scratch}};
}

/// Returns the input of the linear operator `op`, which is a constant if it gets no gradient.
TensorId input_of_linear(const Operator& op) {
  return (op.inputs.empty() ? op.constants : op.inputs).front();
}

/// The number of elements in a linear module's input and output for one microbatch.
struct ModuleActivations {
  std::int64_t inputs = 0, outputs = 0;
};

/// Appends to `forward` and `backward` the auxiliary kernels that bitsandbytes launches around the
/// GEMMs of LLM.int8() [Dettmers et al. 2022]. Each is modeled as a copy kernel.
void add_int8_kernels(const ModuleActivations& sizes, Dtype dtype, const OperandRef& scratch,
                      std::vector<KernelCall>& forward, std::vector<KernelCall>& backward) {
  // The number of kernels that process the entire input: a cast, abs, a comparison, two reductions
  // that find the outliers, and the quantization.
  constexpr std::size_t kOverInputs = 6;
  // The number of kernels that process the entire output: the dequantization of the int32 result,
  // the GEMM that adds the outliers, and a cast.
  constexpr std::size_t kOverOutputs = 3;
  // The number of tiny operations on the outlier columns. Six kernels list these columns, zero
  // them, gather them from both operands and scale them. Two reads by the CPU check whether there
  // are outliers and get their count.
  constexpr std::size_t kOverOutliers = 6 + 2;
  forward.insert(forward.end(), kOverInputs, pass_over(sizes.inputs, dtype, scratch));
  forward.insert(forward.end(), kOverOutputs, pass_over(sizes.outputs, dtype, scratch));
  forward.insert(forward.end(), kOverOutliers, pass_over(1, dtype, scratch));
  // Add four backward kernels. Two cast the output gradient and the input gradient. Two tiny ones
  // account for extra launches: bitsandbytes dequantizes int8 weights in three kernels instead of
  // one.
  for (const std::int64_t elements :
       {sizes.outputs, sizes.inputs, std::int64_t{1}, std::int64_t{1}})
    backward.push_back(pass_over(elements, dtype, scratch));
}

/// Makes `op` save a tensor that only stands for the framework's memory. A tiny kernel writes
/// it, because activation offloading reads every saved tensor.
void save_placeholder(OperatorGraph& graph, Operator& op, const char* suffix, std::int64_t elements,
                      Dtype dtype) {
  graph.tensors.push_back({.name = op.name + suffix, .elements = elements, .dtype = dtype});
  const TensorId tensor = op.outputs.emplace_back(static_cast<TensorId>(graph.tensors.size() - 1));
  op.saved.push_back(tensor);
  op.forward.push_back(pass_over(1, dtype, value(tensor, Layout::dense(1, elements))));
}

/// Makes the gate and up projection `op` save 2 more bytes for each activation that the gated MLP
/// saves. They are in fp32, because a bitsandbytes module returns the dtype of its input. Eager
/// PyTorch saves the gate, the activated gate and the other factor; a fused kernel saves two.
void widen_mlp_activations(const Step& step, OperatorGraph& graph, Operator& op,
                           std::int64_t elements_of_gate) {
  const std::int64_t tensors = step.traits.fused_bias_gelu ? 2 : 3;
  save_placeholder(graph, op, ".fp32_halves", tensors * elements_of_gate, step.shape.storage());
}

/// Makes `op` save `elements` of its dequantized weights. Experts that are one tensor are
/// dequantized together before their grouped GEMM, which saves that tensor for the backward pass.
void save_dequantized_experts(OperatorGraph& graph, Operator& op, std::int64_t elements,
                              Dtype dtype) {
  if (elements > 0) save_placeholder(graph, op, ".dequantized_experts", elements, dtype);
}

/// Quantizes the frozen weight matrix of `op` for QLoRA: stores the matrix as packed bytes, and
/// makes the operator's GEMMs read a temporary dequantized 16-bit copy. Does nothing if
/// `step.adapters` does not quantize this matrix.
void quantize_base(const Step& step, OperatorGraph& graph, Operator& op) {
  const std::vector<LinearModule> modules = quantized_modules(*step.adapters, graph, op);
  if (modules.empty()) return;
  const BaseWeights format = step.adapters->base_weights;
  const WeightId id = op.weights.front();
  Weight& weight = graph.weights[id];
  const WeightShape matrix = weight.shape;
  weight.quantized = true;
  weight.shape = {.columns = quantized_size(format, matrix).value()};

  // Modules and experts are dequantized one at a time into the same buffer, so size the buffer for
  // the largest matrix.
  const std::int64_t largest = std::ranges::max(modules, {}, &LinearModule::count).count;
  const Dtype dtype = step.shape.storage();
  const Layout all = Layout::dense(1, largest * matrix.columns);
  // With an fp32 compute dtype, the fp32 matrix exists together with autocast's 16-bit copy.
  const bool is_nf4 = format == BaseWeights::kNf4 || format == BaseWeights::kNf4Double;
  const std::int64_t copies =
      step.traits.fp32_dequantization && is_nf4 && size_of(dtype) == 2 ? 2 + 1 : 1;
  graph.tensors.push_back(
      {.name = op.name + ".dequantized", .elements = copies * all.elements(), .dtype = dtype});
  const TensorId buffer = op.inner.emplace_back(static_cast<TensorId>(graph.tensors.size() - 1));
  if (op.projection.routed && step.adapters->quantized_experts && !step.adapters->on_experts)
    save_dequantized_experts(graph, op, (matrix.matrices * matrix.rows - largest) * matrix.columns,
                             dtype);
  for (std::vector<KernelCall>* const calls : {&op.forward, &op.backward})
    for (KernelCall& call : *calls)
      for (OperandRef& ref : call.operands)
        if (ref.source == OperandRef::Source::kWeight && ref.id == id) {
          ref = value(buffer, ref.layout);
          ref.layout.row_stride = ref.layout.outer.stride = 0;
        }

  const OperandRef codes{.source = OperandRef::Source::kWeight,
                         .id = id,
                         .layout = Layout::dense(1, weight.shape.columns)};
  const KernelKind kind = format == BaseWeights::kGptqInt4 ? KernelKind::kDequantizeGptq
                                                           : KernelKind::kDequantizeWeights;
  const OperandRef scratch = value(buffer, all);
  const std::int64_t inputs = graph.tensors[input_of_linear(op)].elements;
  // A bitsandbytes module returns the dtype of its input, so an fp32 residual stream needs casts.
  // The exception is the attention output projection, whose input is already in 16 bits.
  const bool casts = step.shape.fp32_residual && format != BaseWeights::kGptqInt4 &&
                     op.projection.kind != Projection::Kind::kAttentionOutput;
  if (casts && op.projection.kind == Projection::Kind::kGateUp && !op.projection.routed)
    widen_mlp_activations(step, graph, op, inputs / matrix.columns * matrix.rows / 2);
  std::vector<KernelCall> forward, backward;
  for (const LinearModule& module : modules) {
    const ModuleActivations sizes{inputs, inputs / matrix.columns * module.count};
    // Model each cast between 16 bits and fp32 as a 16-bit copy of 1.5 times the elements, which
    // moves the same number of bytes.
    if (casts)
      for (std::vector<KernelCall>* const pass : {&forward, &backward})
        for (const std::int64_t elements : {sizes.inputs, sizes.outputs})
          pass->push_back(pass_over(elements * 3 / 2, dtype, scratch));
    backward.push_back({.kernel = {.kind = kind,
                                   .dtype = dtype,
                                   .dims = {matrix.matrices * module.count * matrix.columns}},
                        .operands = {codes, scratch}});
    forward.push_back(backward.back());
    if (format != BaseWeights::kInt8) continue;
    // LLM.int8() dequantizes only the outlier columns in the forward pass, so shrink that kernel to
    // one column. The CPU also waits for the GPU to count these columns.
    forward.back().kernel.dims[0] = module.count;
    add_int8_kernels(sizes, dtype, scratch, forward, backward);
    op.waits_for_counts = true;
  }
  put_before_gemms(op, true, forward);
  if (!op.inputs.empty()) put_before_gemms(op, false, backward);
}

/// Builds the operators of one LoRA adapter.
class AdapterBuilder {
 public:
  AdapterBuilder(const Step& step, OperatorGraph& graph, const Operator& base,
                 const LinearModule& module)
      : step_(step),
        graph_(graph),
        base_(base),
        module_(module),
        matrix_(graph.weights[base.weights.front()]),
        name_(base.name + "." + module.name),
        dtype_(step.shape.storage()),
        rank_(step.adapters->rank),
        low_rank_(tensor(".lora_A", rows_of_low_rank() * batch() * rank_, dtype_)) {}

  Operator make_a() {
    Operator op = begin(".lora_A", input_of_linear(base_), low_rank_);
    const std::int64_t rows = input_rows(), in = matrix_.shape.columns;
    const Layout all = stack(rows, in), low = stack(rows, rank_);
    WeightShape shape{.rows = rank_, .columns = in};
    const bool is_split = matrix_.shape.split == SplitAxis::kColumns;
    // PEFT initializes A uniformly within +-1 / sqrt(input features). Use a normal distribution
    // with the same variance.
    shape.deviation = 1 / std::sqrt(3 * static_cast<double>(in * (is_split ? split_ranks() : 1)));
    if (is_split) {
      shape.split = SplitAxis::kColumns;
      shape.sections = {in};
    }
    const WeightId a = add_weight(op, std::move(shape));
    const TensorId h = is_split ? add_exchanges(op, low_rank_, rows, true) : low_rank_;
    const TensorId x = add_input_kernels(op);
    op.saved.push_back(x);
    const Layout matrix = stack(rank_, in);
    op.forward.push_back(gemm(KernelKind::kGemmForward, {rows, rank_, in},
                              {value(x, all), weight(a, matrix), {}, value(h, low), {}}));
    const bool adds_directly = is_fused() && x == op.inputs.front();
    const OperandRef dx =
        adds_directly ? gradient(x, all) : value(inner(op, ".input.gradient", input_size()), all);
    op.backward = {
        gemm(KernelKind::kGemmDgrad, {rows, in, rank_}, {gradient(h, low), weight(a, matrix), dx})};
    if (!adds_directly) add_input_gradient_kernels(op, dx.id);
    op.wgrad = {gemm(KernelKind::kGemmWgrad, {in, rank_, rows},
                     {value(x, all), gradient(h, low), weight_gradient(a, matrix), {}})};
    if (base_.inputs.empty()) {
      op.constants = std::exchange(op.inputs, {});
      op.backward.clear();
    }
    return op;
  }

  Operator make_b() {
    const TensorId y = base_.outputs.front();
    Operator op = begin(".lora_B", low_rank_, y);
    op.constants = {y};  // lora_B adds to the frozen operator's output.
    const std::int64_t rows = output_rows(), out = module_.count;
    WeightShape shape{.rows = out, .columns = rank_, .initial = Initial::kZeros};
    const bool is_split = matrix_.shape.split == SplitAxis::kRows;
    if (is_split) {
      shape.split = SplitAxis::kRows;
      shape.sections = out == matrix_.shape.rows ? matrix_.shape.sections : std::vector{out};
    }
    const WeightId b = add_weight(op, std::move(shape));
    const TensorId h = is_split ? add_exchanges(op, low_rank_, rows, false) : low_rank_;
    op.saved = {h};
    const Layout low = stack(rows, rank_), matrix = stack(out, rank_), all = stack(rows, out);
    Layout section = stack(rows, matrix_.shape.rows);
    section.offset = module_.first;
    section.columns = out;
    OperandRef result = value(y, section), dy = gradient(y, section);
    result.add = true;
    std::vector<KernelCall> after;
    if (!is_fused()) {
      // Eager PyTorch multiplies by alpha / rank in separate kernels. Here the GEMMs apply that
      // factor, so copy kernels are added to model the cost of those multiplications.
      const OperandRef product = value(inner(op, ".product", all.elements()), all);
      const OperandRef scaled = value(inner(op, ".scaled", all.elements()), all);
      after = {elementwise(KernelKind::kCopy, all.elements(), {product, scaled}),
               elementwise(KernelKind::kAddGradient, all.elements(), {scaled, result})};
      op.backward = {elementwise(KernelKind::kCopy, all.elements(), {dy, scaled})};
      result = product;
      dy = scaled;
    }
    const Adapters& adapters = *step_.adapters;
    const double scale = adapters.alpha > 0 ? adapters.alpha / static_cast<double>(rank_) : 1;
    op.forward = {gemm(KernelKind::kGemmForward, {rows, out, rank_},
                       {value(h, low), weight(b, matrix), {}, result, {}}, scale)};
    op.forward.insert(op.forward.end(), after.begin(), after.end());
    op.backward.push_back(gemm(KernelKind::kGemmDgrad, {rows, rank_, out},
                               {dy, weight(b, matrix), gradient(h, low)}, scale));
    op.wgrad = {gemm(KernelKind::kGemmWgrad, {rank_, out, rows},
                     {value(h, low), dy, weight_gradient(b, matrix), {}}, scale)};
    return op;
  }

 private:
  bool is_fused() const { return step_.traits.fused_adapters; }
  /// Returns whether the adapter's input is cast to fp32. Unfused PEFT casts the input to the dtype
  /// of the adapter weights, and autocast casts it back. The dtype that PEFT sees depends on the
  /// framework:
  /// - FSDP2 presents the adapters in 16 bits, so there is no cast.
  /// - DeepSpeed ZeRO-1 and ZeRO-2 convert the adapters to 16 bits, so there is no cast.
  /// - DeepSpeed ZeRO-3 leaves fp32 adapters unconverted, and does not use autocast.
  /// - FSDP1 with use_orig_params (the default) still exposes the fp32 shard, because it
  ///   all-gathers an adapter only after PEFT has read the dtype.
  bool widens_input() const {
    if (is_fused() || size_of(dtype_) == 4) return false;
    if (step_.runs_under_deepspeed_3()) return step_.adapters->dtype != StateDtype::kBf16;
    if (step_.splits_parameters() && !step_.traits.fsdp_keeps_layer_inputs) return false;
    if (step_.traits.fp32_weights) return step_.casts_weights;
    return !step_.adapters->dtype && step_.traits.fp32_adapters.value_or(false);
  }
  std::int64_t batch() const { return matrix_.shape.matrices; }
  std::int64_t split_ranks() const {
    return base_.projection.routed ? step_.experts.tensor_ranks : step_.plan.tp;
  }
  /// An adapter of a module that runs by head is timed on the module's own input and output.
  bool is_by_head() const { return base_.projection.kind == Projection::Kind::kByHead; }
  std::int64_t input_size() const {
    const std::int64_t all = graph_.tensors[input_of_linear(base_)].elements;
    return is_by_head() ? std::min(all, step_.shape.local_tokens() * matrix_.shape.columns) : all;
  }
  std::int64_t input_rows() const { return input_size() / (batch() * matrix_.shape.columns); }
  std::int64_t output_rows() const {
    if (is_by_head()) return step_.shape.tokens();
    return graph_.tensors[base_.outputs.front()].elements / (batch() * matrix_.shape.rows);
  }
  /// Returns the number of rows (tokens) of LoRA's low-rank activation on this rank. With sequence
  /// parallelism, that activation covers only the rank's own tokens. So does either the layer's
  /// input or its output, whichever has fewer rows.
  std::int64_t rows_of_low_rank() const { return std::min(input_rows(), output_rows()); }

  /// Returns the layout of a `rows` x `columns` matrix. For MoE experts, returns the layout of a
  /// batch with one such matrix per expert.
  Layout stack(std::int64_t rows, std::int64_t columns) const {
    Layout layout = Layout::dense(rows, columns);
    if (batch() > 1) layout.outer = {.count = batch(), .stride = rows * columns};
    return layout;
  }
  static OperandRef weight(WeightId id, const Layout& layout) {
    return {.source = OperandRef::Source::kWeight, .id = id, .layout = layout};
  }
  static OperandRef weight_gradient(WeightId id, const Layout& layout) {
    return {.source = OperandRef::Source::kWeightGradient, .id = id, .layout = layout};
  }

  TensorId tensor(const std::string& suffix, std::int64_t elements, Dtype dtype) {
    graph_.tensors.push_back({.name = name_ + suffix, .elements = elements, .dtype = dtype});
    return static_cast<TensorId>(graph_.tensors.size() - 1);
  }
  TensorId inner(Operator& op, const char* suffix, std::int64_t elements, bool in_fp32 = false) {
    return op.inner.emplace_back(tensor(suffix, elements, in_fp32 ? Dtype::kFp32 : dtype_));
  }

  Operator begin(const char* suffix, TensorId input, TensorId output) const {
    return {.name = name_ + suffix,
            .inputs = {input},
            .outputs = {output},
            .filled = base_.filled,
            .role = base_.role,
            .submodule = base_.submodule,
            .mean_share = base_.mean_share,
            .in_prediction = base_.in_prediction};
  }

  /// Adds an adapter matrix to the graph and returns its ID. A replicated matrix is marked as
  /// needing a gradient all-reduce across tensor-parallel ranks if each rank computes only a
  /// partial gradient. That is the case with sequence parallelism and in tensor-parallel experts.
  WeightId add_weight(Operator& op, WeightShape shape) {
    shape.matrices = batch();
    const bool partial =
        base_.projection.routed ? split_ranks() > 1 : step_.shape.splits_sequence();
    const bool is_whole = shape.split == SplitAxis::kWhole;
    graph_.weights.push_back(
        {.name = op.name + ".weight",
         .shape = std::move(shape),
         .home = matrix_.home == WeightHome::kExperts ? WeightHome::kExperts : WeightHome::kGraph,
         .partial_gradient = is_whole && partial});
    return op.weights.emplace_back(static_cast<WeightId>(graph_.weights.size() - 1));
  }

  /// Adds the collectives of a tensor-parallel GEMM on `rows` rows, and returns the tensor that the
  /// GEMM must read or write instead of `local`. Adds no collectives for MoE experts, because the
  /// MoE layer reduces their outputs itself.
  TensorId add_exchanges(Operator& op, TensorId local, std::int64_t rows, bool sums_output) {
    if (base_.projection.routed) return local;
    if (step_.shape.splits_sequence()) op.full = tensor(".lora_A.full", rows * rank_, dtype_);
    op.exchanges = exchanges_around(local, op.full, sums_output);
    return op.full == kNoTensor ? local : op.full;
  }

  KernelCall gemm(KernelKind kind, KernelDims dims, std::vector<OperandRef> operands,
                  double scale = 1) const {
    dims[3] = batch();
    return {.kernel = {.kind = kind, .dtype = dtype_, .dims = dims},
            .operands = std::move(operands),
            .arguments = {.scale = scale}};
  }
  KernelCall elementwise(KernelKind kind, std::int64_t elements, std::vector<OperandRef> operands,
                         bool in_fp32 = false) const {
    return {.kernel = {.kind = kind, .dtype = in_fp32 ? Dtype::kFp32 : dtype_, .dims = {elements}},
            .operands = std::move(operands)};
  }
  /// Returns an operand for the entire tensor `id`, which has the shape of the adapter's input.
  OperandRef like_input(TensorId id) const {
    return value(id, Layout::dense(batch() * input_rows(), matrix_.shape.columns));
  }
  /// Returns a kernel that models a cast of an input-sized tensor between 16 bits and fp32. It is a
  /// 16-bit copy of 1.5 times the elements, which moves the same number of bytes.
  KernelCall cast(TensorId from, TensorId to) const {
    return elementwise(KernelKind::kCopy, input_size() * 3 / 2, {like_input(from), like_input(to)});
  }

  /// Adds the kernels that cast the adapter's input and apply dropout to it. Returns the resulting
  /// tensor, which is the input of the GEMM with the adapter matrix A.
  TensorId add_input_kernels(Operator& op) {
    const bool drops = step_.adapters->dropout > 0, wide = widens_input();
    TensorId x = op.inputs.front();
    if (!drops && !wide) return x;
    // Without autocast, the framework saves the input in fp32, so allocate twice the 16-bit size.
    // The simulated GEMMs still use 16 bits, and read only the first half of this tensor.
    const bool autocasts = step_.mixed_precision && !step_.runs_under_deepspeed_3();
    const std::int64_t width = wide && !autocasts ? 2 : 1;
    const TensorId copy = op.outputs.emplace_back(tensor(".input", width * input_size(), dtype_));
    if (wide) {
      const TensorId widened = inner(op, ".input.fp32", input_size(), true);
      op.forward.push_back(cast(std::exchange(x, widened), widened));
    }
    if (drops) {
      mask_ = op.outputs.emplace_back(tensor(".mask", input_size(), Dtype::kFp8));
      op.saved.push_back(mask_);
      // Without autocast, `copy` already has the size of the dropout's fp32 result.
      const TensorId dropped = !wide       ? copy
                               : autocasts ? inner(op, ".dropped", input_size(), true)
                                           : x;
      op.forward.push_back(
          elementwise(KernelKind::kResidualDropoutForward, input_size(),
                      {like_input(x), {}, {}, {}, like_input(dropped), like_input(mask_)}, wide));
      x = dropped;
    }
    if (wide) op.forward.push_back(cast(x, copy));
    return copy;
  }

  /// Adds the backward kernels of the input's casts and dropout. They start from the 16-bit
  /// gradient `narrow`, and accumulate into the input's gradient.
  void add_input_gradient_kernels(Operator& op, TensorId narrow) {
    const bool wide = widens_input();
    OperandRef sum = like_input(op.inputs.front());
    sum.source = OperandRef::Source::kGradient;
    TensorId dx = narrow;
    if (wide) {
      dx = inner(op, ".gradient.fp32", input_size(), true);
      op.backward.push_back(cast(narrow, dx));
    }
    if (mask_ != kNoTensor) {
      // Autograd has freed the saved input by now, so the masked gradient needs no further memory.
      const OperandRef masked = is_fused() ? sum : like_input(dx);
      op.backward.push_back(elementwise(KernelKind::kResidualDropoutBackward, input_size(),
                                        {like_input(dx), like_input(mask_), masked, {}, {}}, wide));
      if (is_fused()) return;
    }
    if (wide) op.backward.push_back(cast(std::exchange(dx, narrow), narrow));
    op.backward.push_back(
        elementwise(KernelKind::kAddGradient, input_size(), {like_input(dx), sum}));
  }

  const Step& step_;
  OperatorGraph& graph_;
  const Operator& base_;
  LinearModule module_;
  /// The frozen weight matrix. It is held by value, because adding weights to the graph would
  /// invalidate a reference.
  Weight matrix_;
  std::string name_;
  Dtype dtype_;
  std::int64_t rank_;
  TensorId low_rank_;  ///< the low-rank activation h = dropout(x) A'
  TensorId mask_ = kNoTensor;
};

}  // namespace

void apply_adapters(const Step& step, OperatorGraph& graph) {
  if (!step.adapters) return;
  for (WeightId id = 0; id < graph.weights.size(); ++id)
    graph.weights[id].frozen = !is_also_trained(*step.adapters, step.model, graph, id);
  for (Operator& base : std::exchange(graph.operators, {})) {
    std::vector<Operator> after;
    for (const LinearModule& module : adapted_modules(*step.adapters, graph, base)) {
      if (step.teaches) break;  // The DPO reference model gets no adapters.
      AdapterBuilder adapter(step, graph, base, module);
      graph.operators.push_back(adapter.make_a());
      after.push_back(adapter.make_b());
    }
    quantize_base(step, graph, base);
    graph.operators.push_back(std::move(base));
    std::ranges::move(after, std::back_inserter(graph.operators));
  }
}

}  // namespace stepcast
